package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/jepsen/history"
)

// A failed test keeps all logs in a directory. That directory is lost with a CI machine, so the test also
// prints the lines that are most likely to explain the failure.

const (
	// excerptLines limits each of the two kinds of lines that excerpt selects from a log.
	excerptLines = 60
	// excerptAfter is how long after a violation the excerpt ends.
	excerptAfter = 2 * time.Second
)

var jobNumber = regexp.MustCompile(`\b(?:j-|job=)(\d+)\b`)

// jobsIn returns the numbers of the jobs that a message or a log line mentions.
func jobsIn(text string) (numbers []string) {
	for _, match := range jobNumber.FindAllStringSubmatch(text, -1) {
		numbers = append(numbers, match[1])
	}
	return numbers
}

// keepIfFailed returns a directory for keepLogs, which is removed if the test passes. If the test
// fails, the cleanup prints excerpts of the logs, and writes an HTML report of *h to the directory
// unless *h is nil.
func keepIfFailed(t *testing.T, h **history.History) (dir string) {
	dir, err := os.MkdirTemp("", "rc-chaos-failed-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if !t.Failed() {
			if err := os.RemoveAll(dir); err != nil {
				t.Error(err)
			}
			return
		}
		var found []history.Violation
		var began time.Time
		if h := *h; h != nil {
			found, began = h.Check(), h.Began
			if err := writeReport(filepath.Join(dir, "chaos.html"), h, found); err != nil {
				t.Error(err)
			}
		}
		logs, _ := filepath.Glob(filepath.Join(dir, "*.log")) // the pattern is valid
		for _, path := range logs {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Error(err)
			}
			t.Logf("--- excerpt of %s\n%s", filepath.Base(path), excerpt(string(text), began, found))
		}
		if !began.IsZero() {
			t.Logf("the run began at %s", began.Format(time.RFC3339Nano))
		}
		t.Logf("the complete logs, the history and the report are in %s", dir)
	})
	return dir
}

// excerpt selects two kinds of lines from a log, and returns them in their original order: the last
// lines that mention the jobs of the first violation, and the last non-debug lines up to
// excerptAfter past that violation. If there is no violation, or it has no time, the non-debug
// lines come from the end of the log.
func excerpt(log string, began time.Time, found []history.Violation) string {
	var jobs []string
	var end time.Duration
	if len(found) > 0 {
		jobs = jobsIn(found[0].Text)
		for _, s := range found[0].Steps {
			end = max(end, s.From+excerptAfter, s.To+excerptAfter)
		}
	}
	lines := slices.Collect(strings.Lines(log))
	var ofJobs, others []int
	for i, line := range lines {
		first, _, _ := strings.Cut(line, " ")
		at, err := time.Parse(time.RFC3339, strings.TrimPrefix(first, "time="))
		late := err == nil && end > 0 && at.Sub(began) > end // lines of a panic have no timestamp
		switch {
		case slices.ContainsFunc(jobsIn(line), func(id string) bool { return slices.Contains(jobs, id) }):
			ofJobs = append(ofJobs, i)
		case !late && !strings.Contains(line, " level=DEBUG "):
			others = append(others, i)
		}
	}
	last := func(all []int) []int { return all[max(len(all)-excerptLines, 0):] }
	var text strings.Builder
	for _, i := range slices.Sorted(slices.Values(slices.Concat(last(ofJobs), last(others)))) {
		text.WriteString(lines[i])
	}
	return text.String()
}

func TestAnExcerptShowsTheJobAndTheTimeOfAViolation(t *testing.T) {
	began := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	line := func(second int, text string) string {
		return fmt.Sprintf("time=%s level=%s\n", began.Add(time.Duration(second)*time.Second).Format(time.RFC3339), text)
	}
	job, election, crash := line(1, "DEBUG msg=started job=7"), line(9, "WARN msg=election"), "panic: boom\n"
	log := job + line(2, "DEBUG msg=started job=70") + election + crash + strings.Repeat(line(50, "INFO msg=stopping"), 2*excerptLines)
	found := []history.Violation{{Text: "j-7 ran twice", Steps: []history.Step{{From: 10 * time.Second}}}}
	if got, want := excerpt(log, began, found), job+election+crash; got != want {
		t.Errorf("the excerpt is:\n%swant:\n%s", got, want)
	}
	if got, want := excerpt(log, began, nil), strings.Repeat(line(50, "INFO msg=stopping"), excerptLines); got != want {
		t.Errorf("without a violation, the excerpt is:\n%swant the end of the log", got)
	}
}

func TestKeptLogsIncludeThoseOfEachDrill(t *testing.T) {
	dir := t.TempDir()
	p := newProgram(t.Output())
	writeLog := func(p *program) {
		if err := os.WriteFile(filepath.Join(p.TempDir(), "c1.log"), nil, 0o600); err != nil {
			t.Error(err)
		}
	}
	p.run(func() {
		writeLog(p)
		p.part(writeLog)
		p.part(writeLog)
		p.keepLogs(dir, nil)
	})
	if logs, err := filepath.Glob(filepath.Join(dir, "*c1.log")); len(logs) != 3 {
		t.Errorf("kept %q, want the logs of three clusters; error %v", logs, err)
	}
}
