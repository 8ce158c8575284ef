package filecopy

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
)

// maxAlternatives limits the patterns that the braces of one pattern stand for.
const maxAlternatives = 1024

// isPattern reports whether a shell would expand a name.
func isPattern(name string) bool { return strings.ContainsAny(name, `*?[{\`) }

// matches returns the existing paths that match a pattern, as a shell finds them.
func matches(files fileSystem, pattern string) ([]string, error) {
	patterns, err := alternatives(pattern)
	var all []string
	for _, p := range patterns {
		found := []string{""}
		for part := range strings.SplitAfterSeq(p, "/") {
			found = extend(files, found, part)
		}
		all = append(all, found...)
	}
	return all, err
}

// extend returns the existing paths that consist of one of dirs and a match of part. All of these
// directories are empty or end with a slash, and part can end with one.
func extend(files fileSystem, dirs []string, part string) []string {
	pattern := strings.TrimSuffix(part, "/")
	var found []string
	for _, dir := range dirs {
		names := []string{pattern}
		if isPattern(pattern) {
			names = nil
			entries, _ := files.readDir(cmp.Or(dir, ".")) // a shell also skips what it cannot read
			for _, e := range entries {
				if matchName(pattern, e.Name()) {
					names = append(names, e.Name())
				}
			}
		}
		for _, name := range names {
			name = dir + name + part[len(pattern):]
			if _, err := files.lstat(name); err == nil {
				found = append(found, name)
			}
		}
	}
	return found
}

// matchName reports whether a name matches a pattern without braces. Only a dot matches a dot at
// the start.
func matchName(pattern, name string) bool {
	if strings.HasPrefix(name, ".") && !strings.HasPrefix(pattern, ".") {
		return false
	}
	ok, _ := path.Match(strings.ReplaceAll(pattern, "[!", "[^"), name) // an invalid pattern matches nothing
	return ok
}

// alternatives expands the braces of a pattern: a.{b,c} is a.b and a.c.
func alternatives(pattern string) ([]string, error) {
	var done []string
	for todo := []string{pattern}; len(todo) > 0; {
		p := todo[0]
		todo = todo[1:]
		marks := braces(p)
		if marks == nil {
			done = append(done, p)
			continue
		}
		for i := range len(marks) - 1 {
			todo = append(todo, p[:marks[0]]+p[marks[i]+1:marks[i+1]]+p[marks[len(marks)-1]+1:])
		}
		if len(done)+len(todo) > maxAlternatives {
			return nil, fmt.Errorf("the braces of %q have more than %d alternatives; use * instead", pattern, maxAlternatives)
		}
	}
	return done, nil
}

// braces returns the positions of the first outer pair of braces with commas, and of these commas
// between them. It returns nil without such a pair.
func braces(pattern string) []int {
	var open [][]int
	var first []int
	for i := 0; i < len(pattern); i++ {
		last := len(open) - 1
		switch c := pattern[i]; {
		case c == '\\':
			i++
		case c == '{':
			open = append(open, []int{i})
		case c == ',' && last >= 0:
			open[last] = append(open[last], i)
		case c == '}' && last >= 0:
			if len(open[last]) > 1 && (first == nil || open[last][0] < first[0]) {
				first = append(open[last], i)
			}
			open = open[:last]
		}
	}
	return first
}

// requested returns a function that reports whether one of the sources of a Pull can have a name.
// The other side must not choose other names, such as that of a startup file.
func requested(sources []string) func(name string) bool {
	literal := map[string]bool{}
	var patterns []string
	for _, source := range sources {
		literal[nameOf(source)] = true
		expanded, _ := alternatives(source) // the other side reports the error
		for _, p := range expanded {
			if patterns = append(patterns, nameOf(p)); nameOf(p) == "" {
				literal[""] = true
			}
		}
	}
	return func(name string) bool {
		contents := literal[""] // of a directory, with any names
		return contents || literal[name] || slices.ContainsFunc(patterns, func(p string) bool { return matchName(p, name) })
	}
}
