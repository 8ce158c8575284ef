package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rcd/jepsen/faults"
	"rcd/jepsen/history"
)

func TestAFullRunFailsIfItHasExercisedTooLittle(t *testing.T) {
	for lost, want := range map[int]int{leastLost - 1: 2, leastLost: 1} {
		rare := []history.Count{{What: history.LostAttempts, N: lost}, {What: "drains", N: 1}, {What: "calls of rc save"}}
		if open := (options{Time: fullTime, Faults: faults.All}).needs(nil, rare); len(open) != want {
			t.Errorf("with %d lost attempts: %v, want %d needs", lost, open, want)
		}
	}
}

func TestOtherRunsNeedOnlyTheCommonFeatures(t *testing.T) {
	common := []history.Count{{What: "requeues", N: leastCommon}, {What: "preemptions", N: leastCommon - 1}}
	rare := []history.Count{{What: "drains"}}
	for _, o := range []options{{Time: time.Minute, Faults: faults.All}, {Time: fullTime, Faults: faults.All[:1]}} {
		if open := o.needs(common, rare); len(open) != 1 || open[0].What != "preemptions" {
			t.Errorf("%v with %d kinds of faults: %v, want only preemptions", o.Time, len(o.Faults), open)
		}
	}
}

func TestFaultsContinueUntilEnoughIsExercised(t *testing.T) {
	o := options{Time: time.Minute, Overtime: 2 * time.Minute, Log: t.Logf}
	requeues := []need{{history.Count{What: "requeues"}, 1}}
	for name, c := range map[string]struct {
		elapsed time.Duration
		open    []need
		err     error
		want    bool
	}{
		"enough, before the time":  {elapsed: time.Second, want: true},
		"enough, at the time":      {elapsed: time.Minute},
		"too little, at the time":  {elapsed: time.Minute, open: requeues, want: true},
		"too little, at the bound": {elapsed: 3 * time.Minute, open: requeues},
		"the count fails":          {elapsed: time.Minute, err: os.ErrDeadlineExceeded, want: true},
		"only a drill is missing":  {elapsed: time.Minute, open: []need{{history.Count{What: history.RestoredAttempts}, 1}}},
	} {
		if got := o.continues(c.elapsed, func() ([]need, error) { return c.open, c.err }); got != c.want {
			t.Errorf("%s: continues is %v, want %v", name, got, c.want)
		}
	}
}

func TestARunThatHasExercisedTooLittleIsVoid(t *testing.T) {
	report := filepath.Join(t.TempDir(), "report.html")
	h := &history.History{Length: time.Minute, Rate: 1000}
	h.Lacks = options{Time: time.Minute}.lacks(h)
	if code := conclude(h, nil, report); code != 2 {
		t.Errorf("a fast run without jobs exits with %d, want 2", code)
	}
	if page, err := os.ReadFile(report); err != nil || !strings.Contains(string(page), "preemptions: 0 of") {
		t.Errorf("the report does not name what is missing; error %v", err)
	}
	if code := conclude(h, []history.Violation{{Law: 1}}, report); code != 1 {
		t.Errorf("with a broken law, it exits with %d, want 1", code)
	}
	h.Lacks, h.Rate = nil, 1
	if code := conclude(h, nil, report); code != 0 {
		t.Errorf("a slow run that lacks nothing exits with %d, want 0", code)
	}
}
