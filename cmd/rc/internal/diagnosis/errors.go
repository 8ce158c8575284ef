package diagnosis

import (
	"slices"
	"strings"

	"rcd/model"
	"rcd/wire"
)

// This file decides which error ended a job. Programs also log errors that they survive, and a hint
// about one of those would send the user in the wrong direction.

const (
	// setupLines is how many trailing lines of a failed setup are searched. Installers print a long
	// report after the cause.
	setupLines = 100
	// trailingLines is how many unrecognized lines may follow a traceback that ended the program: the
	// rest of its message, and the output of exit handlers and wrapper scripts.
	trailingLines = 20

	readOnlyError = "read-only file system"
)

// missingWords are the lowercase phrases with which common programs report a missing file. No exit
// code identifies that error.
var missingWords = []string{"no such file", "not found", "cannot open", "can't open", "cannot find", "not exist", "unable to find", "no module named"}

// fatalErrors returns the lines of a job's logs that report the error with which it ended.
func fatalErrors(j *wire.Job, log string) []string {
	lines := plainLines(log)
	if j.SetupFailed {
		return failedSetupStep(lines)
	}
	if j.ProgramMissing || j.Code == model.EndOutOfMemory.String() {
		return nil // the status message has the cause
	}
	if failures, found := pytestFailures(lines); found {
		return failures
	}
	entries := parseEntries(lines)
	// A program may print an error before it aborts. Any other signal kills it without warning, so
	// an error in its logs is not the cause.
	interrupted := j.Code == model.EndSignaled.String() && j.Signal != "SIGABRT"
	for i, e := range slices.Backward(entries) {
		if e.trace == nil {
			continue
		}
		after := entries[i+1:]
		if e.trace.rank != "" && !slices.ContainsFunc(after, entry.hasSymptom) {
			return rankErrors(entries)
		}
		if !interrupted && !survived(j, e.trace, after) {
			return e.lines
		}
		break
	}
	if len(entries) == 0 || interrupted {
		return nil
	}
	last := entries[len(entries)-1].lines[0]
	if patterns().recovery.MatchString(last) || patterns().info.MatchString(last) {
		return nil
	}
	return []string{last}
}

// survived reports whether a program went on after a traceback, judging by the entries that follow.
func survived(j *wire.Job, t *traceback, after []entry) bool {
	after = slices.DeleteFunc(slices.Clone(after), func(e entry) bool { return isIndented(e.lines[0]) && !e.hasSymptom() })
	// Python exits with 1 after an uncaught exception.
	mayBeUncaught := t.fromTop && j.ExitCode != nil && *j.ExitCode == 1
	if !mayBeUncaught {
		return len(after) > 0
	}
	return len(after) > trailingLines || slices.ContainsFunc(after, entry.showsActivity)
}

// rankErrors returns the last uncaught exception of each rank. When one rank fails, the others
// continue for a while and then often fail with errors of their own.
func rankErrors(entries []entry) (lines []string) {
	seen := map[string]bool{}
	for _, e := range slices.Backward(entries) {
		if e.trace != nil && e.trace.rank != "" && !seen[e.trace.rank] {
			seen[e.trace.rank] = true
			lines = slices.Concat(e.lines, lines)
		}
	}
	return lines
}

// pytestFailures returns the errors of the failed tests, if the logs end with a pytest report. It
// ignores the captured output in the report, because errors logged there did not fail the tests.
func pytestFailures(lines []string) (failures []string, found bool) {
	at := lastIndex(lines, patterns().pytestSummary.MatchString)
	if at < 0 || slices.ContainsFunc(parseEntries(lines[at+1:]), entry.showsActivity) {
		return nil, false
	}
	for _, line := range lines[:at] {
		if m := patterns().pytestError.FindStringSubmatch(line); m != nil {
			failures = append(failures, m[1])
		}
	}
	return failures, true
}

// failedSetupStep returns the end of a setup's logs, after the last successful installation.
func failedSetupStep(lines []string) []string {
	lines = lines[max(len(lines)-setupLines, 0):]
	return lines[lastIndex(lines, patterns().installed.MatchString)+1:]
}

func lastIndex(lines []string, matches func(string) bool) int {
	for i, line := range slices.Backward(lines) {
		if matches(line) {
			return i
		}
	}
	return -1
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
