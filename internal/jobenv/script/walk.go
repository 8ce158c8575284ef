package script

import (
	"iter"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
)

// maxWalked limits the paths that Walk tries. Most are guesses, such as the modules that a script imports.
const maxWalked = 2000

var (
	scriptName = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`[\w./-]*\.(?:sh|bash|sbatch|slurm|py|env)\b`)
	})
	// imports matches an import statement, or the option -m. Its groups are the package and the list of names.
	imports = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(?m)(?:^\s*(?:from +([\w.]+) +)?import| -m)\b *(\([^)]*\)|[^\n;#]*)`)
	})
)

// Walk yields the path and text of the scripts and Python modules that a command names, and of those
// that they name in turn, nearest first. The command starts in the directory cwd. read returns the
// text of a path, or "" if there is none.
func Walk(command []string, cwd string, read func(path string) string) iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		w := walk{cwd: cwd, seen: map[string]bool{}}
		w.addCalls(Calls(command))
		w.addNamed(strings.Join(command, " "), cwd)
		for i := 0; i < len(w.paths); i++ { // the list grows
			file := w.paths[i]
			text := read(file)
			if text == "" || strings.Contains(text, "\x00") {
				continue
			}
			if !yield(file, text) {
				return
			}
			code := WithoutComments(text)
			if filepath.Ext(file) != ".py" {
				w.addCalls(callsOfLine(code))
			}
			w.addNamed(code, filepath.Dir(file))
		}
	}
}

// WithoutComments returns a script without the lines that begin with #.
func WithoutComments(text string) string {
	var code strings.Builder
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(strings.TrimSpace(line), "#") {
			code.WriteString(line)
		}
	}
	return code.String()
}

type walk struct {
	cwd   string
	paths []string
	seen  map[string]bool
}

func (w *walk) add(file string) {
	if !w.seen[file] && len(w.paths) < maxWalked {
		w.seen[file] = true
		w.paths = append(w.paths, file)
	}
}

func (w *walk) addCalls(calls []Call) {
	for _, call := range calls {
		if call.ByShell || strings.Contains(call.File, "/") { // others are found in PATH
			w.add(call.Path(w.cwd))
		}
		for _, name := range scriptName().FindAllString(strings.Join(call.Args, " "), -1) {
			w.add(Call{File: name, Dir: call.Dir}.Path(w.cwd))
		}
	}
}

// addNamed adds the files that code names. It also looks in dir, the code's own directory, which
// scripts reach with expressions such as "$(dirname "$0")/env.sh".
func (w *walk) addNamed(code, dir string) {
	for _, name := range scriptName().FindAllString(code, -1) {
		w.add(Call{File: name}.Path(w.cwd))
		w.add(filepath.Join(dir, path.Base(name)))
	}
	for _, m := range imports().FindAllStringSubmatch(strings.ReplaceAll(code, "\\\n", " "), -1) {
		w.addModule(m[1], dir)
		for item := range strings.SplitSeq(strings.Trim(m[2], "()"), ",") {
			words := strings.Fields(item)
			if len(words) == 0 {
				continue
			}
			name := strings.Trim(words[0], `"'`)
			w.addModule(m[1]+"."+name, dir)
			if strings.HasPrefix(m[0], " -m") {
				w.addModule(name+".__main__", w.cwd)
			}
		}
	}
}

// addModule adds the files that a Python module may be in, when code in dir imports it.
func (w *walk) addModule(name, dir string) {
	module := strings.ReplaceAll(strings.Trim(name, "."), ".", "/")
	if module == "" {
		return
	}
	for _, top := range []string{dir, w.cwd} {
		w.add(filepath.Join(top, module+".py"))
		w.add(filepath.Join(top, module, "__init__.py"))
	}
}
