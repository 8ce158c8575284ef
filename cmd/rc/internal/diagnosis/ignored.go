package diagnosis

import (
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
	for _, line := range q.errorsWith(missingWords...) {
		quoted, all := wordsOf(line)
		for _, word := range all {
			if !strings.ContainsAny(word, "./") && !slices.Contains(quoted, word) {
				continue // a word such as "data" can match by chance
			}
			if name := q.inProject(word); name != "" && q.isIgnored(filepath.Join(q.Root, name)) {
				return Diagnosis{Cause: IgnoredPath, Path: name}
			}
		}
	}
	return Diagnosis{}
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
