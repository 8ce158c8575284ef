package array

import (
	"path"
	"slices"
	"strings"

	"rcd/model"
)

// The headings of a table are written for people or for other programs, so they can differ from the
// names that a job can use.

var (
	// headingForm begins with a word, an option such as --lr, or an override of Hydra such as +lr.
	headingForm = lazyPattern(`^[-+]{0,2}[A-Za-z_][-–\w\s\pZ./:@%()\[\]]*$`)
	nameWord    = lazyPattern(`\w+`)
	// rowNumber is a cell of the index that pandas and R save as a first column without a name.
	rowNumber  = lazyPattern(`^\d{1,18}$`)
	fileEnding = lazyPattern(`^\.[A-Za-z]\w*$`)
)

func isName(text string) bool {
	_, err := model.CheckAxes([]model.Axis{{Name: text, Values: []string{""}}})
	return err == nil
}

// nameOf returns the words of a heading with _ between them, or "" if the text is no heading.
func nameOf(heading string) string {
	if len(heading) > model.MaxAxisName || !headingForm().MatchString(heading) {
		return ""
	}
	return strings.Join(nameWord().FindAllString(heading, -1), "_")
}

// setNames takes the names from the first row.
func (s *sheet) setNames(header row) error {
	s.header, s.quotedHeader = header.line, slices.ContainsFunc(header.cells, func(c cell) bool { return c.quoted })
	for _, c := range header.cells {
		heading := trim(c.text)
		switch name := nameOf(heading); {
		case heading == "":
		case name == "":
			return s.notAName(heading)
		case slices.ContainsFunc(s.names, func(other string) bool { return strings.EqualFold(other, name) }):
			return lineError(s.header, "two columns have the name %q; rename one", name)
		case len(s.names) == model.MaxAxes:
			return lineError(s.header, "the table has more than %d columns, the limit for an array; remove some", model.MaxAxes)
		default:
			s.names = append(s.names, name)
			s.headings = append(s.headings, heading)
		}
	}
	return nil
}

func (s *sheet) notAName(heading string) error {
	return lineError(s.header, "%.60q is not a valid column name; start the table with a header row of names such as learning_rate, not a title", heading)
}

// checkNames shows the names to use, if they differ from the first row. It refuses a heading that the
// other rows show to be a title, or the first of a list of files.
func (s *sheet) checkNames() error {
	for i, heading := range s.headings {
		mayBeTitle := len(s.names) == 1 || strings.Contains(heading, " ")
		if heading == s.names[i] {
			continue
		}
		isTitle := mayBeTitle && s.namesInFirstRow()
		if isTitle || sameFileType(heading, s.column(i)) {
			return s.notAName(heading)
		}
	}
	use := "{" + strings.Join(s.names, "}, {") + "}"
	if s.indexed {
		s.warn(s.header, "the first column has numbers and no name, and is skipped as an index; use the others as %s", use)
	} else if !slices.Equal(s.names, s.headings) {
		s.warn(s.header, "column names can contain only letters, digits and _; use the columns as %s", use)
	}
	return nil
}

// namesInFirstRow reports whether the row below the header has only names, also above all numbers.
func (s *sheet) namesInFirstRow() bool {
	isValue := func(c cell) bool { return nameOf(c.text) == "" || keyword().MatchString(c.text) }
	markedAsJob := s.rows[0].cells[0].quoted && !s.quotedHeader
	return !markedAsJob && !slices.ContainsFunc(s.rows[0].cells, isValue) && s.textAboveNumbers()
}

func sameFileType(heading string, values []string) bool {
	ending := path.Ext(heading)
	return fileEnding().MatchString(ending) && !slices.ContainsFunc(values, func(v string) bool { return path.Ext(v) != ending })
}
