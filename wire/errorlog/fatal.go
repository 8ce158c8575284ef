package errorlog

import (
	"slices"

	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

const (
	// setupLines is how many trailing lines of a failed setup are searched. Installers print a long
	// report after the cause.
	setupLines = 100
	// trailingLines is how many unrecognized lines may follow a traceback that ended the program: the
	// rest of its message, and the output of exit handlers and wrapper scripts.
	trailingLines = 20
)

// Fatal returns the lines of a job's logs that report the error with which it ended. A line for which
// isSymptom returns true counts as an error, even if it resembles what follows one.
func Fatal(j *wire.Job, log string, isSymptom func(line string) bool) []string {
	return fatalEntry(j, log, isSymptom).lines
}

// Exception returns the line of the exception with which a job has failed, as textfmt.Line does, or "".
// Of several ranks, it is that of the first to fail.
func Exception(j *wire.Job, log string) string {
	if j.State != model.JobFailed.String() {
		return ""
	}
	e := fatalEntry(j, log, func(string) bool { return false })
	if e.trace == nil {
		return ""
	}
	return textfmt.Line(e.lines[0])
}

// fatalEntry returns the lines of Fatal. They have a traceback if they begin with an exception.
func fatalEntry(j *wire.Job, log string, isSymptom func(string) bool) entry {
	lines := PlainLines(log)
	if j.SetupFailed {
		return entry{lines: failedSetupStep(lines)}
	}
	if j.ProgramMissing || j.Code == model.EndOutOfMemory.String() {
		return entry{} // the status message has the cause
	}
	if failures, found := pytestFailures(lines, isSymptom); found {
		return entry{lines: failures}
	}
	entries := parseEntries(lines, isSymptom)
	// A program may print an error before it aborts. Any other signal kills it without warning, so
	// an error in its logs is not the cause.
	interrupted := j.Code == model.EndSignaled.String() && j.Signal != "SIGABRT"
	for i, e := range slices.Backward(entries) {
		if e.trace == nil {
			continue
		}
		after := entries[i+1:]
		if e.trace.rank != "" && !slices.ContainsFunc(after, entry.hasSymptom) {
			return entry{lines: rankErrors(entries), trace: e.trace}
		}
		if !interrupted && !survived(j, e.trace, after) {
			return e
		}
		break
	}
	if len(entries) == 0 || interrupted {
		return entry{}
	}
	last := entries[len(entries)-1].lines[0]
	if patterns().recovery.MatchString(last) || patterns().info.MatchString(last) {
		return entry{}
	}
	return entry{lines: []string{last}}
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
func pytestFailures(lines []string, isSymptom func(string) bool) (failures []string, found bool) {
	at := lastIndex(lines, patterns().pytestSummary.MatchString)
	if at < 0 || slices.ContainsFunc(parseEntries(lines[at+1:], isSymptom), entry.showsActivity) {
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
