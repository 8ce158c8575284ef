package array

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/text/nearest"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// Each is the result of the flags --each.
type Each struct {
	Axes      []wire.Axis
	Warnings  []string // about values that the user probably does not mean
	ReadStdin bool     // an axis or a table is @-

	headers []header
}

// header is the first row of a table.
type header struct {
	source   string // the path of the file
	line     int
	names    []string
	headings []string // the names as they are written
}

// ParseEach reads the flags --each, each of which is NAME=VALUES, or @FILE for a table. It reads stdin only
// for @-. The error is a *failure.Usage, or that a file does not exist.
func ParseEach(flags []string, stdin io.Reader) (*Each, error) {
	e := &Each{}
	for _, flag := range flags {
		name, text, ok := strings.Cut(flag, "=")
		name, text = strings.TrimSpace(name), strings.TrimSpace(text)
		var err error
		switch {
		case strings.HasPrefix(name, "@"):
			name = strings.TrimSpace(flag)
			text = name
			err = e.addTableFile(text[1:], stdin)
		case !ok || name == "":
			return nil, usage("--each %.60q has no name; write NAME=VALUES, such as seed=0-9, or @FILE for a table", flag)
		case e.axis(name) != nil:
			return nil, usage("--each %s is given twice; put all values into one list, such as %[1]s=1,2,3 or %[1]s=0-9", name)
		case strings.HasPrefix(text, "@"):
			err = e.addLines(name, text[1:], stdin)
		default:
			err = e.AddList(name, text)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil, failure.NotFound(fmt.Sprintf("--each %s: no such file: %s", name, text[1:]))
		} else if err != nil {
			return nil, usage("--each %s: %v", name, err)
		}
		if size := e.Size(); size > model.MaxMembers {
			return nil, usage("with --each %s there are %d combinations, but an array allows at most %d; divide the values among several arrays", name, size, model.MaxMembers)
		}
	}
	if err := e.CheckAxes(); err != nil {
		return nil, usage("--each: %v", err)
	}
	return e, nil
}

// CheckAxes returns why the controllers would refuse the names or the size, or nil.
func (e *Each) CheckAxes() error {
	_, err := model.CheckAxes(e.modelAxes())
	return err
}

func usage(format string, args ...any) error {
	return &failure.Usage{Text: fmt.Sprintf(format, args...)}
}

func (e *Each) warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(e.Warnings, text) {
		e.Warnings = append(e.Warnings, text)
	}
}

// axis returns the axis with a name, or nil.
func (e *Each) axis(name string) *wire.Axis {
	if at := slices.IndexFunc(e.Axes, func(a wire.Axis) bool { return a.Name == name }); at >= 0 {
		return &e.Axes[at]
	}
	return nil
}

// add adds an axis. It sets OmitEmpty only where that has an effect, because older clusters refuse it.
func (e *Each) add(name string, values []string, table uint32) {
	e.Axes = append(e.Axes, wire.Axis{Name: name, Values: values, Table: table, OmitEmpty: slices.Contains(values, "")})
}

// AddList adds an axis with the values of a list whose items can be ranges, such as 1-3,7. It reads no file.
func (e *Each) AddList(name, list string) error {
	values, err := listValues(list)
	if err != nil {
		return err
	}
	e.checkList(name, list, values)
	e.checkRepeats(name, values)
	e.add(name, values, 0)
	return nil
}

// addLines adds an axis with the lines of a file.
func (e *Each) addLines(name, path string, stdin io.Reader) error {
	file, source, err := e.open(path, stdin)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	lines, comments, err := fileValues(file)
	if err != nil {
		return fmt.Errorf("%s: %w", source, err)
	}
	values := (&sheet{rows: lines}).column(0)
	hasHeader, table := startsWithHeader(name, values), textfmt.ShellWord("@"+path)
	const headerAdvice = "%s starts with the header %.60q, which would become a job; remove that line, or read the file as a table with --each %s"
	switch {
	case numbersBelowName(name, values):
		return fmt.Errorf(headerAdvice, source, values[0], table)
	case hasHeader && isSpreadsheet(path):
		return fmt.Errorf(headerAdvice+"; if the line is a value, rename the file to .txt", source, values[0], table)
	}
	var column *sheet
	if isSpreadsheet(path) {
		column, err = readColumn(name, lines)
		if err != nil {
			return fmt.Errorf("%s: %w", source, err)
		}
		values = column.column(0)
	}
	if comments > 0 {
		e.warn(`--each %s skips %s of %s starting with #; for a literal #, write \#`, name, textfmt.Count(comments, "line"), source)
	}
	if len(values) == 1 && strings.ContainsAny(values[0], ",;") {
		e.warn("--each %s has only one value, %.60q; write one per line of %s", name, values[0], source)
	}
	if hasHeader || looksLikeTable(path, values) {
		e.warn("--each %s creates one job per line of %s, including %.60q; to read it as a table with a name for each column, write --each %s",
			name, source, values[0], table)
	}
	if column != nil {
		e.addSheet(source, column, 0)
		return nil
	}
	e.checkRepeats(name, values)
	e.add(name, values, 0)
	return nil
}

func (e *Each) addTableFile(path string, stdin io.Reader) error {
	file, source, err := e.open(path, stdin)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	return e.AddTable(source, file)
}

// AddTable adds an axis for each column of a table in CSV or TSV. source names it in warnings.
func (e *Each) AddTable(source string, file io.Reader) error {
	text, err := fileText(file)
	if err != nil {
		return err
	}
	s, err := readSheet(text)
	if err != nil {
		return err
	}
	e.headers = append(e.headers, header{source, s.header, s.names, s.headings})
	table := uint32(len(e.headers))
	if len(s.names) == 1 {
		table = 0 // the same jobs, also on an older cluster
	}
	for _, name := range s.names {
		if e.axis(name) != nil {
			return lineError(s.header, "%q already has other values; remove those, or rename the column", name)
		}
	}
	e.addSheet(source, s, table)
	return nil
}

func (e *Each) addSheet(source string, s *sheet, table uint32) {
	for i, name := range s.names {
		e.add(name, s.column(i), table)
	}
	for _, text := range s.warnings {
		e.warn("%s: %s", source, text)
	}
}

// open opens the file after an @, and returns its name for messages.
func (e *Each) open(path string, stdin io.Reader) (file io.ReadCloser, source string, err error) {
	switch path {
	case "":
		return nil, "", errors.New("@ requires a file name, or - for stdin")
	case "-", "/dev/stdin":
		if e.ReadStdin {
			return nil, "", errors.New("only one --each can read stdin")
		}
		e.ReadStdin = true
		return io.NopCloser(stdin), "stdin", nil
	}
	file, err = os.Open(inHome(path))
	return file, path, err
}

// inHome replaces ~ at the start of a path, which no shell does after @.
func inHome(path string) string {
	rest, ok := strings.CutPrefix(path, "~/")
	if home, err := os.UserHomeDir(); ok && err == nil {
		return filepath.Join(home, rest)
	}
	return path
}

// checkRepeats warns of two jobs that would write the same files.
func (e *Each) checkRepeats(name string, values []string) {
	seen := make(map[string]bool, len(values))
	for _, value := range values {
		if seen[value] {
			e.warn("--each %s has the value %.60q more than once, which creates duplicate jobs", name, value)
			return
		}
		seen[value] = true
	}
}

// Size returns the number of combinations.
func (e *Each) Size() int {
	size := 1
	for _, axes := range model.Dimensions(e.modelAxes()) {
		size *= len(axes[0].Values)
	}
	return size
}

// braces matches {name}, also with a $ before it, with spaces, or with a format as in Python.
var braces = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(\$?)\{( *([A-Za-z_][A-Za-z0-9_-]*) *(?:[:!][^{} ]*)?)\}`)
})

// CheckDollars refuses ${name} in the arguments or variables of a job, if name is a parameter. rc
// would replace only the braces, and a shell would then read $0.1 or $1 as one of its own arguments.
// After a backslash, the dollar sign is literal text for a shell.
func CheckDollars(axes []wire.Axis, texts []string) error {
	for _, axis := range axes {
		written := "${" + axis.Name + "}"
		hasDollar := func(text string) bool { return strings.Count(text, written) > strings.Count(text, `\`+written) }
		if slices.ContainsFunc(texts, hasDollar) {
			return &failure.Usage{Text: fmt.Sprintf("%s would become $ followed by the value; write {%s} without $, or give the parameter another name", written, axis.Name)}
		}
	}
	return nil
}

// CheckBraces adds a warning for each {name} in the arguments or variables of a job that was probably meant
// for an axis, and does not become its value.
func (e *Each) CheckBraces(texts []string) {
	lower := make([]string, len(e.Axes))
	for i, a := range e.Axes {
		lower[i] = strings.ToLower(a.Name)
	}
	e.checkHeadings(texts)
	unknown := ""
	for _, text := range texts {
		for _, m := range braces().FindAllStringSubmatch(text, -1) {
			found, ofShell, exact, word := m[0], m[1] != "", e.axis(m[2]) != nil, strings.ToLower(m[3])
			at := slices.Index(lower, word)
			if at < 0 {
				at = slices.Index(lower, nearest.Word(word, lower))
			}
			switch {
			case !ofShell && !exact && at >= 0:
				e.warn("%s is not replaced; did you mean {%s}?", found, e.Axes[at].Name)
			case !ofShell && !exact:
				unknown = cmp.Or(unknown, found)
			}
		}
	}
	if unknown == "" {
		return
	}
	for _, h := range e.headers { // a column may be missing, or the row of names
		e.warn("%s is not replaced; line %d of %s names the columns %s", unknown, h.line, h.source, strings.Join(h.names, ", "))
	}
}

// checkHeadings warns of a heading in braces that is not the name of its column, such as {optim.lr}.
func (e *Each) checkHeadings(texts []string) {
	for _, h := range e.headers {
		for i, heading := range h.headings {
			written := "{" + heading + "}"
			if heading != h.names[i] && slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(text, written) }) {
				e.warn("%s is not replaced; did you mean {%s}?", written, h.names[i])
			}
		}
	}
}

// SpellColumns gives each column of a table the capitals that its {name} has in the arguments or variables of
// a job, because people and spreadsheets capitalise headings. A name that the job uses stays.
func (e *Each) SpellColumns(texts []string) {
	var used []string
	for _, text := range texts {
		for _, m := range braces().FindAllStringSubmatch(text, -1) {
			if m[1] == "" && m[2] == m[3] {
				used = append(used, m[2])
			}
		}
	}
	for _, h := range e.headers {
		for _, name := range h.names {
			at := slices.IndexFunc(used, func(word string) bool { return strings.EqualFold(word, name) })
			if axis := e.axis(name); axis != nil && at >= 0 && !slices.Contains(used, name) {
				axis.Name = used[at]
			}
		}
	}
}

// CheckUnreplaced returns an error if the value of a flag, in which nothing is replaced, contains an axis.
func (e *Each) CheckUnreplaced(flag string, values ...string) error {
	for _, a := range e.Axes {
		if slices.ContainsFunc(values, func(v string) bool { return strings.Contains(v, "{"+a.Name+"}") }) {
			return usage("{%s} is replaced only in the command and in the values of --env, not in %s", a.Name, flag)
		}
	}
	return nil
}

// explained is the number of commands in a plan.
const explained = 5

// Plan returns the size of the array and its first commands. It is nil if e is.
func (e *Each) Plan(command []string, atOnce, maxFails int) *describe.ArrayPlan {
	if e == nil {
		return nil
	}
	plan := &describe.ArrayPlan{Size: e.Size(), Each: e.Axes, AtOnce: atOnce, MaxFails: maxFails, Commands: [][]string{}}
	member := model.Job{JobSpec: model.JobSpec{Command: command}, Template: &model.Template{Each: e.modelAxes()}}
	for i := 0; i < min(plan.Size, explained) && len(command) > 0; i++ {
		member.Combination = uint32(i)
		plan.Commands = append(plan.Commands, member.ExpandedCommand())
	}
	return plan
}

func (e *Each) modelAxes() (axes []model.Axis) {
	for _, a := range e.Axes {
		axes = append(axes, model.Axis(a))
	}
	return axes
}
