package diagnosis

import (
	"cmp"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/model"
)

// ignoredPath finds a missing file that exists in the local project, but is ignored.
func (q *inquiry) ignoredPath() Diagnosis {
	if q.Job.Bundle == nil || q.Root == "" {
		return Diagnosis{}
	}
	for _, line := range q.errorsWith(slices.Concat(missingWords, emptyWords)...) {
		quoted, all := wordsOf(line)
		for _, word := range all {
			if !strings.ContainsAny(word, "./") && !slices.Contains(quoted, word) {
				continue // a word such as "data" can match by chance
			}
			name := cmp.Or(q.inProject(word), q.inProject(searchedDir(word)))
			if name == "" || !q.isIgnored(filepath.Join(q.Root, name)) {
				continue
			}
			environment := q.environmentOf(name)
			if environment == "" {
				return Diagnosis{Cause: IgnoredPath, Path: name}
			}
			// A job with a setup has its own .venv, so it does not need the local one.
			if q.Job.Setup == "" || path.Base(environment) != ".venv" {
				return Diagnosis{Cause: LocalEnvironment, Path: environment}
			}
		}
	}
	return Diagnosis{}
}

// emptyWords are the lowercase phrases with which data loaders report a directory without data.
var emptyWords = []string{"filenotfounderror", "couldn't find", "could not find", "found no ", "found 0 ", "no files", "no images", "is empty", "any data files"}

// searchedDir returns the directory that a word from an error message refers to. For a pattern such
// as data/*.jpg, that is the directory before the wildcard. Otherwise, it is the word without
// trailing punctuation.
func searchedDir(word string) string {
	if before, _, isPattern := strings.Cut(word, "*"); isPattern {
		return path.Dir(before)
	}
	return strings.TrimRight(word, ".,")
}

// environmentOf is like worktree.EnvironmentOf, but uses the facts instead of the disk. It skips a
// directory that also contains the user's code.
func (q *inquiry) environmentOf(name string) string {
	for ; name != "."; name = path.Dir(name) {
		dir := filepath.Join(q.Root, name)
		isVirtual := q.file(filepath.Join(dir, "pyvenv.cfg")).Exists && !q.hasPython(dir)
		if isVirtual || q.file(filepath.Join(dir, "conda-meta")).Exists {
			return name
		}
	}
	return ""
}

// wordsOf splits an error line into possible paths: at its quotes, and also at its spaces.
func wordsOf(line string) (quoted, all []string) {
	quoted = strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(`'"‘’`, r) })
	return quoted, slices.Concat(quoted, strings.Fields(strings.ReplaceAll(line, ": ", " ")))
}

// inProject interprets a word from a job's logs as a path. It returns the path relative to the
// project if it exists there, or "".
func (q *inquiry) inProject(word string) string {
	name := filepath.Join(q.Job.Cwd, word)
	if strings.HasPrefix(word, "/") {
		name = filepath.Clean(strings.TrimPrefix(strings.TrimPrefix(word, q.Job.Directory+"/"), model.HostPath(q.Root)+"/"))
	}
	if !filepath.IsLocal(name) || !q.file(filepath.Join(q.Root, name)).Exists {
		return ""
	}
	return filepath.ToSlash(name)
}
