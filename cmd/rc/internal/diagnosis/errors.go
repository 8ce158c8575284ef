package diagnosis

import (
	"slices"
	"strings"

	"rcd/wire"
)

const (
	// recentLines is how many trailing log lines are searched for errors other than a GPU's. torchrun
	// prints about 40 lines after the Python error.
	recentLines = 100

	readOnlyError = "read-only file system"
)

// missingWords are the lowercase phrases with which common programs report a missing file. No exit
// code identifies that error.
var missingWords = []string{"no such file", "not found", "cannot open", "can't open", "cannot find", "not exist", "unable to find", "no module named"}

// errorLines returns the lines of a job's status message and logs that may explain its failure.
func errorLines(j *wire.Job, log string) []string {
	lines := slices.Collect(strings.Lines(log))
	return append([]string{j.Message + "\n"}, lines[max(len(lines)-recentLines, 0):]...)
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
