package array

import (
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode"

	"rcd/internal/text/textfile"
	"rcd/model"
)

// separators are those that a table can have without a line sep=. A tab is last, because it can also pad
// the other two.
const separators = ",;\t"

// cell is a value of a table. Without quotes, it has lost the space around it.
type cell struct {
	text   string
	quoted bool
}

func (c cell) blank() bool { return trim(c.text) == "" }

func (c cell) filled() bool { return !c.blank() }

func trim(text string) string { return strings.TrimFunc(text, textfile.Blank) }

// row is a record of a table, with the line at which it starts.
type row struct {
	line  int
	cells []cell
}

// values returns the text of the cells that are not empty.
func (r row) values() (values []string) {
	for _, c := range r.cells {
		if c.filled() {
			values = append(values, c.text)
		}
	}
	return values
}

// label returns the first value, or "".
func (r row) label() string {
	if at := slices.IndexFunc(r.cells, cell.filled); at >= 0 {
		return r.cells[at].text
	}
	return ""
}

// sheet is the table of --each @FILE. Each row has a cell for each name.
type sheet struct {
	header   int // the line of the names
	names    []string
	headings []string // the names as they are written
	indexed  bool     // a first column with the numbers of the rows is left out
	rows     []row
	bytes    int      // of the cells in rows
	emptyRow int      // the line of the first row below the header that has cells and no value, or 0
	warnings []string // each begins with its line

	separator    string
	quotedHeader bool // a heading is in quotes
}

func lineError(line int, format string, args ...any) error {
	return &textfile.Error{Line: line, What: fmt.Sprintf(format, args...)}
}

// readSheet reads the result of fileText as CSV or TSV. The error is a *textfile.Error, unless the text is empty.
func readSheet(text string) (*sheet, error) {
	text, separator, err := cutSeparatorLine(text)
	if err != nil {
		return nil, err
	}
	s, err := readTable(text, separator)
	if err == nil {
		return s, nil
	}
	if below, err := readBelowTitle(text, separator); below != nil {
		return below, err
	}
	return s, err
}

// readTable reads a table that starts with its header. It detects the separator if that is "". With
// an error, it returns the rows that it has read so far.
func readTable(text, separator string) (*sheet, error) {
	s := &sheet{separator: cmp.Or(separator, separatorOf(text))}
	r := newRowReader(text, s.separator)
	var header row
	for {
		next, err := r.read()
		switch {
		case errors.Is(err, io.EOF):
			return s, s.checkCells()
		case err != nil:
		case !slices.ContainsFunc(next.cells, cell.filled):
			if s.names != nil && (len(next.cells) > 1 || next.cells[0].quoted) {
				s.emptyRow = cmp.Or(s.emptyRow, next.line)
			}
		case s.names == nil:
			header = next
			err = s.setNames(header)
		default:
			err = s.addRow(header, next)
		}
		if err != nil {
			return s, err
		}
	}
}

// readColumn reads the lines of a spreadsheet without a header as the values of name. Each of lines
// has its whole text in one cell. If every line is a single cell, the rules for tables apply.
// Otherwise the lines stay unchanged, except that one which is a quoted cell loses its quotes.
func readColumn(name string, lines []row) (*sheet, error) {
	s := &sheet{names: []string{name}, headings: []string{name}}
	var wholeLines []row
	oneColumn, namesSeparator := true, false
	for _, line := range lines {
		text := line.label()
		if separatorLine().MatchString(text) {
			namesSeparator = true
			continue
		}
		r, err := newRowReader(text, separatorOf(text)).read()
		width := len(r.cells)
		cells := slices.DeleteFunc(r.cells, cell.blank)
		switch {
		case err != nil || len(cells) > 1:
			oneColumn = false
		case len(cells) == 0:
			continue
		case width == 1:
			line.cells = cells
			s.rows = append(s.rows, line)
		case !namesSeparator && mayBeStatement(text, cells[0]):
			oneColumn = false
		default:
			if s.warnings == nil {
				s.warn(line.line, "%.60q is passed as %.60q, without its empty cells; to keep separators, put the value in double quotes", text, cells[0].text)
			}
			s.rows = append(s.rows, row{line.line, cells})
		}
		wholeLines = append(wholeLines, line)
	}
	if wholeLines == nil {
		return nil, errNoValues
	}
	if !oneColumn {
		s.rows, s.warnings = wholeLines, nil
		s.warnOfRepeats()
		return s, nil
	}
	return s, s.checkCells()
}

// mayBeStatement reports whether a line is its only cell and a semicolon that can belong to the
// value, as in SQL.
func mayBeStatement(line string, only cell) bool {
	rest, found := strings.CutSuffix(line, ";")
	return found && trim(rest) == only.text && !isNumber(only.text)
}

// addRow adds the cells of a row that are below a name. The others must be empty.
func (s *sheet) addRow(header, r row) error {
	named := row{line: r.line}
	for i, c := range r.cells {
		switch {
		case i < len(header.cells) && !header.cells[i].blank():
			named.cells = append(named.cells, c)
			s.bytes += len(c.text)
		case c.blank():
		case i == 0 && rowNumber().MatchString(c.text):
			s.indexed = true
		case len(s.rows) == 0 && len(s.names) == 1:
			return lineError(s.header, "%q is the only column name, but line %d has a value in column %d; remove a title, name each column, or quote values that contain a separator", s.headings[0], r.line, i+1)
		default:
			return lineError(r.line, "column %d has a value but no header in line %d; name or remove the column, or quote values that contain a separator", i+1, s.header)
		}
	}
	switch {
	case len(named.cells) < len(s.names):
		return lineError(r.line, "the row ends before the column %q of line %d; add a separator for each empty cell, or remove the row if %.40q is not a job", s.headings[len(named.cells)], s.header, r.label())
	case len(r.cells) > len(header.cells) && s.separator != "\t": // a separator in a value may have moved an empty cell there
		return lineError(r.line, "the row has %d cells, and line %d has %d; quote values that contain a separator, or remove the separator at the end", len(r.cells), s.header, len(header.cells))
	case slices.EqualFunc(named.cells, s.headings, func(c cell, name string) bool { return c.text == name }):
		return lineError(r.line, "the row repeats the header in line %d; remove it", s.header)
	case s.bytes > model.MaxValuesBytes:
		return lineError(r.line, "%v", errTooLong)
	case len(s.rows) == model.MaxMembers:
		return lineError(r.line, "the table has more than %d rows, the limit for an array; divide it among several arrays", model.MaxMembers)
	}
	s.rows = append(s.rows, named)
	return nil
}

// column returns the values below a name.
func (s *sheet) column(i int) (values []string) {
	for _, r := range s.rows {
		values = append(values, r.cells[i].text)
	}
	return values
}

// rowReader is a csv.Reader that also reports which cells have quotes.
type rowReader struct {
	csv   *csv.Reader
	text  string
	line  int // that of the last cell
	start int // the offset of that line in text
}

// separatorLine is the first line with which a file names its separator for Excel.
var separatorLine = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^\s*"?(?i:sep)=([^"\n]?)"?[,;\t ]*(?:\n|$)`)
})

// cutSeparatorLine returns the separator that a text names, or "", and the text with that line left empty.
func cutSeparatorLine(text string) (rest, separator string, err error) {
	m := separatorLine().FindStringSubmatch(text)
	if m == nil {
		return text, "", nil
	}
	lines := strings.Count(m[0], "\n")
	if separator = m[1]; separator == "" || !strings.Contains(separators+"|", separator) {
		return "", "", lineError(max(lines, 1), "sep= names the separator %q; use a comma, a semicolon, a tab or |", separator)
	}
	return strings.Repeat("\n", lines) + text[len(m[0]):], separator, nil
}

func newRowReader(text, separator string) *rowReader {
	r := &rowReader{csv: csv.NewReader(strings.NewReader(text)), text: text, line: 1}
	r.csv.Comma = rune(separator[0])
	r.csv.FieldsPerRecord = -1
	r.csv.LazyQuotes = true                    // for a quote inside a cell, as in a command; read checks the others
	r.csv.TrimLeadingSpace = separator != "\t" // it would skip empty cells
	return r
}

// separatorOf returns the separator in the first line that has one outside of quotes. That is the header,
// unless the table has one column.
func separatorOf(text string) string {
	quoted := false
	for line := range strings.Lines(text) {
		found := ""
		for _, c := range line {
			if c == '"' {
				quoted = !quoted
			} else if !quoted && strings.ContainsRune(separators, c) && !strings.ContainsRune(found, c) {
				found += string(c)
			}
		}
		if at := strings.IndexAny(separators, found); at >= 0 && trim(line) != "" {
			return separators[at : at+1]
		}
	}
	return ","
}

// maxCells limits a row with its empty cells. It is the number of columns in Excel.
const maxCells = 16_384

// checkWidth refuses the next row if it has more than maxCells. A csv.Reader has no such limit, and
// needs 40 bytes for each cell. The rules for quotes are those of its option LazyQuotes.
func (r *rowReader) checkWidth() error {
	const (
		beforeCell = iota
		inCell
		inQuotes
		afterQuote
	)
	rest := strings.TrimLeft(r.text[r.csv.InputOffset():], "\n")
	state, cells := beforeCell, 1
	for _, c := range rest {
		switch {
		case state == inQuotes:
			if c == '"' {
				state = afterQuote
			}
		case c == '\n':
			return nil
		case c == r.csv.Comma && cells == maxCells:
			line := 1 + strings.Count(r.text[:len(r.text)-len(rest)], "\n")
			return lineError(line, "the row has more than %d cells; use a table with at most %d columns, and a line for each job", maxCells, model.MaxAxes)
		case c == r.csv.Comma:
			state = beforeCell
			cells++
		case state == afterQuote, state == beforeCell && c == '"':
			state = inQuotes
		case !r.csv.TrimLeadingSpace || !unicode.IsSpace(c):
			state = inCell
		}
	}
	return nil
}

// read returns the next row, which has at least one cell, or io.EOF.
func (r *rowReader) read() (row, error) {
	if err := r.checkWidth(); err != nil {
		return row{}, err
	}
	record, err := r.csv.Read()
	if err != nil {
		return row{}, err
	}
	next := row{cells: make([]cell, 0, len(record))}
	next.line, _ = r.csv.FieldPos(0)
	for i, text := range record {
		line, column := r.csv.FieldPos(i)
		for ; r.line < line; r.line++ {
			r.start += strings.IndexByte(r.text[r.start:], '\n') + 1
		}
		written := r.text[r.start+column-1:]
		switch {
		case i == 0 && strings.HasPrefix(written, "#"):
			return row{}, lineError(line, "# can begin a comment or a value; remove the line, or put the value in quotes")
		case !strings.HasPrefix(written, `"`):
			next.cells = append(next.cells, cell{text: trim(text)})
		case strings.HasPrefix(written[1:], strings.ReplaceAll(text, `"`, `""`)+`"`):
			next.cells = append(next.cells, cell{text: text, quoted: true})
		default:
			return row{}, lineError(line, `column %d has mismatched quotes; close the quote before the separator, and write "" for a quote inside`, i+1)
		}
	}
	return next, nil
}
