package filecopy

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
)

// maxAlternatives limits the number of patterns that brace expansion can produce.
const maxAlternatives = 1024

// isPattern reports whether a shell would expand a name.
func isPattern(name string) bool { return strings.ContainsAny(name, `*?[{\`) }

// matches expands a shell-style pattern to the existing paths that match it.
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

// extend matches one pattern component, part, in each of dirs and returns the paths that exist.
// Each element of dirs must be "" or end with a slash. part may also end with a slash.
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

// matchName reports whether name matches a pattern without braces. As in a shell, wildcards do not
// match a leading dot.
func matchName(pattern, name string) bool {
	if strings.HasPrefix(name, ".") && !strings.HasPrefix(pattern, ".") {
		return false
	}
	ok, _ := path.Match(strings.ReplaceAll(pattern, "[!", "[^"), name) // an invalid pattern matches nothing
	return ok
}

// alternatives performs brace expansion: a.{b,c} becomes a.b and a.c.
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

// braces finds the first outermost brace group that contains a comma. It returns the offsets of the
// opening brace, each comma and the closing brace, or nil if there is no such group.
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

// requested returns a predicate that reports whether a top-level name matches one of the requested
// sources. This stops a malicious sender from creating other files, such as .bashrc.
func requested(sources []string) func(name string) bool {
	literal := map[string]bool{}
	var patterns []string
	for _, source := range sources {
		literal[nameOf(source)] = true
		expanded, _ := alternatives(source) // the other side reports the error
		for _, p := range expanded {
			patterns = append(patterns, nameOf(p))
			if nameOf(p) == "" {
				literal[""] = true
			}
		}
	}
	return func(name string) bool {
		contents := literal[""] // a directory's contents were requested, so any name is valid
		return contents || literal[name] || slices.ContainsFunc(patterns, func(p string) bool { return matchName(p, name) })
	}
}

// Selects reports whether a source of a Pull with Options.Patterns refers to name. Both must be
// clean, slash-separated paths.
func Selects(source, name string) bool {
	patterns, _ := alternatives(source) // Pull reports the error
	parts := strings.Split(name, "/")
	return source == name || slices.ContainsFunc(patterns, func(p string) bool {
		return slices.EqualFunc(strings.Split(p, "/"), parts, matchName)
	})
}
