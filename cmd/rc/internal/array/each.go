package array

import (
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

	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/failure"
	"rcd/internal/nearest"
	"rcd/internal/textfmt"
	"rcd/model"
	"rcd/wire"
)

// Each is the result of the flags --each.
type Each struct {
	Axes      []wire.Axis
	Warnings  []string // about values that the user probably does not mean
	ReadStdin bool     // an axis is @-
}

// ParseEach reads the flags --each, each of which is NAME=VALUES. It reads stdin only for @-. The error is a
// *failure.Usage, or that a file does not exist.
func ParseEach(flags []string, stdin io.Reader) (*Each, error) {
	e, size := &Each{}, 1
	for _, flag := range flags {
		name, text, ok := strings.Cut(flag, "=")
		if name = strings.TrimSpace(name); !ok || name == "" {
			return nil, usage("--each %.60q has no name; write NAME=VALUES, such as seed=0-9", flag)
		}
		if e.axis(name) != nil {
			return nil, usage("--each %s is given twice; put all values into one list, such as %[1]s=1,2,3 or %[1]s=0-9", name)
		}
		values, err := e.values(name, strings.TrimSpace(text), stdin)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, failure.NotFound(fmt.Sprintf("--each %s: no such file: %s", name, strings.TrimSpace(text)[1:]))
		} else if err != nil {
			return nil, usage("--each %s: %v", name, err)
		}
		if size *= len(values); size > model.MaxMembers {
			return nil, usage("with --each %s there are %d combinations, and an array has at most %d; divide the values among several arrays", name, size, model.MaxMembers)
		}
		e.Axes = append(e.Axes, wire.Axis{Name: name, Values: values})
		e.checkRepeats(name, values)
	}
	if _, err := model.CheckAxes(e.modelAxes()); err != nil {
		return nil, usage("--each: %v", err)
	}
	return e, nil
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

// values returns the values of one flag.
func (e *Each) values(name, text string, stdin io.Reader) ([]string, error) {
	path, isFile := strings.CutPrefix(text, "@")
	if !isFile {
		values, err := ListValues(text)
		if len(values) == 1 && strings.ContainsAny(values[0], " ;*[{") {
			e.warn("--each %s has only one value, %.60q; separate values by commas", name, values[0])
		}
		return values, err
	}
	file := stdin
	switch path {
	case "":
		return nil, errors.New("@ needs the name of a file, or - for stdin")
	case "-", "/dev/stdin":
		if e.ReadStdin {
			return nil, errors.New("only one --each can read stdin")
		}
		path, e.ReadStdin = "stdin", true
	default:
		f, err := os.Open(inHome(path))
		if err != nil {
			return nil, err
		}
		defer func() { _ = f.Close() }()
		file = f
	}
	values, comments, err := fileValues(file)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if comments > 0 {
		e.warn(`--each %s leaves out %s of %s with # at the start; for such a value, write \#`, name, textfmt.Count(comments, "line"), path)
	}
	if len(values) == 1 && strings.ContainsAny(values[0], ",;") {
		e.warn("--each %s has only one value, %.60q; write one in each line of %s", name, values[0], path)
	}
	return values, nil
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
			e.warn("--each %s has the value %.60q more than once, and each gets a job", name, value)
			return
		}
		seen[value] = true
	}
}

// Size returns the number of combinations.
func (e *Each) Size() int {
	size := 1
	for _, a := range e.Axes {
		size *= len(a.Values)
	}
	return size
}

// braces matches {name}, also with a $ before it, with spaces, or with a format as in Python.
var braces = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(\$?)\{( *([A-Za-z_][A-Za-z0-9_-]*) *(?:[:!][^{} ]*)?)\}`)
})

// CheckBraces adds a warning for each {name} in the arguments or variables of a job that was probably meant
// for an axis, and does not become its value.
func (e *Each) CheckBraces(texts []string) {
	lower := make([]string, len(e.Axes))
	for i, a := range e.Axes {
		lower[i] = strings.ToLower(a.Name)
	}
	for _, text := range texts {
		for _, m := range braces().FindAllStringSubmatch(text, -1) {
			found, ofShell, exact, word := m[0], m[1] != "", e.axis(m[2]) != nil, strings.ToLower(m[3])
			at := slices.Index(lower, word)
			if at < 0 {
				at = slices.Index(lower, nearest.Word(word, lower))
			}
			switch {
			case ofShell && exact:
				e.warn("%s becomes $ and the value; write {%s} without $", found, m[2])
			case !ofShell && !exact && at >= 0:
				e.warn("%s is not replaced; did you mean {%s}?", found, e.Axes[at].Name)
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
