package array

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/jobenv/script"
	"rcd/internal/text/suggest"
	"rcd/model"
)

// maxSearched limits the source files and directories that are read before a submission.
const maxSearched = 2000

var (
	sourceExtensions = strings.Fields(".py .ipynb .sh .bash .sbatch .yaml .yml .toml .jl .R .c .cc .cpp .cu .go .rs .mk .js .ts .lua .m .pl .java .slurm")
	// anyAxis matches code that can depend on every axis: it uses the index, or computes a variable name.
	anyAxis = lazyPattern(model.ArrayIndexEnv + `|` + model.EachEnv("") + `\W`)
	// specialVariable matches the environment variables that rc, shells or common libraries interpret.
	specialVariable = lazyPattern(`^(PATH|HOME|USER|SHELL|PWD|LANG|LANGUAGE|TERM|TZ|ENV|IFS|TE?MP|TMPDIR|CC|CXX|DEBUG|PORT|NNODES|WORLD_SIZE|(\w+_)?RANK)$` +
		`|^(RCD?|CUDA|NCCL|OMP|LD|LC|HF|MASTER|SLURM)_|^PYTHON`)
)

// FindUnused returns the parameters that seem to have no effect, or nil: some jobs differ only in
// values that the program never receives. A table can therefore have a column that only labels
// its rows. texts are the arguments, environment values and setup of the job. dir is the directory
// that is sent, or "".
func (e *Each) FindUnused(texts []string, dir string) *Unused {
	all := strings.Join(texts, "\n")
	used := map[string]bool{}
	for _, axis := range e.Axes {
		used[axis.Name] = strings.Contains(all, "{"+axis.Name+"}")
	}
	dimensions := model.Dimensions(e.modelAxes())
	unused := firstUnused(dimensions, used)
	search := func(code string) (more bool) {
		readsAll := anyAxis().MatchString(code)
		for name, known := range used {
			if !known && (readsAll || strings.Contains(code, model.EachEnv(name))) {
				used[name] = true
				unused = firstUnused(dimensions, used)
			}
		}
		return unused != nil
	}
	if unused == nil || !search(all) {
		return nil
	}
	for word := range strings.FieldsSeq(all) {
		search(script.Call{File: word}.Head(cmp.Or(dir, "."), nil))
		search(script.Call{File: word}.Head(".", nil)) // rc may run in a subdirectory of dir
	}
	searchSources(dir, search)
	return unused
}

// firstUnused returns the parameters in which two rows of a list or table differ, although they agree
// in all used parameters. It returns nil if there is none.
func firstUnused(dimensions [][]model.Axis, used map[string]bool) *Unused {
	for _, columns := range dimensions {
		rows := map[string]int{} // by their used values
		for row := range columns[0].Values {
			key := ""
			for _, column := range columns {
				if used[column.Name] {
					key += strconv.Quote(column.Values[row])
				}
			}
			twin, found := rows[key]
			if !found {
				rows[key] = row
				continue
			}
			var differing []string
			for _, column := range columns {
				if column.Values[row] != column.Values[twin] {
					differing = append(differing, column.Name)
				}
			}
			if differing != nil {
				return &Unused{Names: differing}
			}
		}
	}
	return nil
}

// Unused lists the unused parameters in which two jobs differ: one list, or columns of one table.
type Unused struct{ Names []string }

// Refusal returns the error for a submission. The search can miss a use, and repetitions need none,
// so the error ends with a way to submit anyway. setEnv formats the argument that sets a variable.
func (u *Unused) Refusal(setEnv func(name, value string) string) error {
	name := u.Names[len(u.Names)-1] // a column of labels usually comes first
	placeholder := "{" + name + "}"
	return failure.Misuse(suggest.Textf("jobs that differ only in %s would run the same command; add %s to the command, or read %s in your program",
		strings.Join(u.Names, " and "), placeholder, model.EachEnv(name)).
		With(suggest.Advice("If your program reads it, or to repeat the run, add: " + setEnv(variableFor(name), placeholder))))
}

// variableFor returns the name of an environment variable that can be set to a parameter's values
// without changing the behavior of other programs.
func variableFor(parameter string) string {
	name := strings.ToUpper(parameter)
	_, isSet := os.LookupEnv(name)
	if isSet || specialVariable().MatchString(name) {
		return "SWEEP_" + name
	}
	return name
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
