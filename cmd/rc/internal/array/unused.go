package array

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rcd/internal/script"
	"rcd/model"
)

// maxSearched limits the source files and directories that are read before a submission.
const maxSearched = 2000

var (
	sourceExtensions = strings.Fields(".py .ipynb .sh .bash .sbatch .yaml .yml .toml .jl .R .c .cc .cpp .cu .go .rs .mk")
	// anyAxis matches code that can depend on every axis: it uses the index, or computes a variable name.
	anyAxis = lazyPattern(model.ArrayIndexEnv + `|` + model.EachEnv("") + `\W`)
)

// UnusedWarnings returns a warning for each list or table whose values never reach the program. texts are
// the arguments, environment values and setup of the job. dir is the directory that is sent, or "".
func (e *Each) UnusedWarnings(texts []string, dir string) (warnings []string) {
	all := strings.Join(texts, "\n")
	unused := slices.DeleteFunc(model.Dimensions(e.modelAxes()), func(axes []model.Axis) bool {
		substituted := slices.ContainsFunc(axes, func(a model.Axis) bool { return strings.Contains(all, "{"+a.Name+"}") })
		return substituted || len(axes[0].Values) < 2
	})
	search := func(code string) (more bool) {
		unused = slices.DeleteFunc(unused, func(axes []model.Axis) bool { return readsAxis(code, axes) })
		return len(unused) > 0
	}
	if !search(all) {
		return nil
	}
	for word := range strings.FieldsSeq(all) {
		search(script.Call{File: word}.Head(".", nil))
	}
	searchSources(dir, search)
	for _, axes := range unused {
		name := axes[0].Name
		warnings = append(warnings, fmt.Sprintf("every value of %s runs the same command; add {%[1]s} to the command, or read %s in your program", name, model.EachEnv(name)))
	}
	return warnings
}

func readsAxis(code string, axes []model.Axis) bool {
	return anyAxis().MatchString(code) || slices.ContainsFunc(axes, func(a model.Axis) bool { return strings.Contains(code, model.EachEnv(a.Name)) })
}

// searchSources passes the source files below root to search until it returns false. The order is
// breadth-first, so that a data set cannot use up the limit before the code is read.
func searchSources(root string, search func(code string) bool) {
	queue := []string{root}
	for budget := maxSearched; len(queue) > 0 && budget > 0; budget-- {
		dir := queue[0]
		queue = queue[1:]
		for _, entry := range firstEntries(dir) {
			switch name := entry.Name(); {
			case strings.HasPrefix(name, "."):
			case entry.IsDir():
				queue = append(queue, filepath.Join(dir, name))
			case name == "Makefile", slices.Contains(sourceExtensions, filepath.Ext(name)):
				budget--
				if !search(script.Call{File: name}.Head(dir, nil)) {
					return
				}
			}
		}
	}
}

func firstEntries(dir string) []fs.DirEntry {
	f, err := os.Open(dir)
	if err != nil {
		return nil // the upload reports it
	}
	defer func() { _ = f.Close() }()
	entries, _ := f.ReadDir(maxSearched)
	return entries
}
