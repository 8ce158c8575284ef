package diagnosis

import (
	"slices"
	"strings"
)

const readOnlyError = "read-only file system"

// missingWords are the lowercase phrases with which common programs report a missing file. No exit
// code identifies that error.
var missingWords = []string{"no such file", "not found", "cannot open", "can't open", "cannot find", "not exist", "unable to find", "no module named"}

// hasSymptom reports whether a line contains an error that rc may have a hint for.
func hasSymptom(line string) bool {
	return mentions(line, missingWords...) || mentions(line, readOnlyError, "permission denied") || findCardError([]string{line}).exists()
}

// mentions reports whether a line contains one of the lowercase phrases, ignoring case.
func mentions(line string, phrases ...string) bool {
	lower := strings.ToLower(line)
	return slices.ContainsFunc(phrases, func(phrase string) bool { return strings.Contains(lower, phrase) })
}

// errorsWith returns the error lines that contain one of the lowercase phrases.
func (q *inquiry) errorsWith(phrases ...string) []string {
	return slices.DeleteFunc(slices.Clone(q.errors), func(line string) bool { return !mentions(line, phrases...) })
}
