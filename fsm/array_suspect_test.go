package fsm

import (
	"testing"

	"rcd/model"
)

// runningOn starts the job that has a device, unless it runs already.
func (l *log) runningOn(device string) *model.Job {
	l.tb.Helper()
	j := l.job(l.m.View().Lease(l.device(device).Lease).Jobs[0])
	return l.ok(started(j, "i1")).Jobs[0]
}

func TestMembersCountSeparatelyOnlyIfTheirArrayWorksElsewhere(t *testing.T) {
	const other, bad = "box:gpu0", "box:gpu1"
	for name, c := range map[string]struct {
		before  func(l *log)
		suspect bool
	}{
		"another has just started":  {func(l *log) { l.advanceMS(20 * secondMS) }, false},
		"another runs for long":     {func(l *log) { l.advanceMS(quickFailureMS) }, true},
		"another has succeeded":     {func(l *log) { l.ok(exited(l.runningOn(other), "i1", 0)) }, true},
		"one has succeeded here":    {func(l *log) { l.ok(exited(l.runningOn(bad), "i1", 0)) }, false},
		"another has failed early":  {func(l *log) { l.ok(exited(l.runningOn(other), "i1", 1)) }, false},
		"another may fail as late":  {func(l *log) { failsAfter(l, other, minuteMS); l.advanceMS(50 * secondMS) }, false},
		"another outlasts a failed": {func(l *log) { failsAfter(l, other, minuteMS); l.advanceMS(2 * minuteMS) }, true},
	} {
		l := arrayLog(t, 2)
		l.ok(seeds(10))
		l.runningOn(other)
		c.before(l)
		for range suspectAfter {
			failsAfter(l, bad, secondMS)
		}
		if got := l.device(bad).Suspect; (got != "") != c.suspect || l.device(other).Suspect != "" {
			t.Errorf("%s: suspect as %q, and the other device as %q", name, got, l.device(other).Suspect)
		}
	}
}

// failsAfter lets the job on a device fail after some more time, and starts the next one there.
func failsAfter(l *log, device string, ms int64) {
	l.tb.Helper()
	j := l.runningOn(device)
	l.advanceMS(ms)
	l.ok(exited(j, "i1", 1))
	if l.device(device).Lease != 0 {
		l.runningOn(device)
	}
}

func TestAllMembersCountAsOneSubmitBelowTheLevel(t *testing.T) {
	l := beganAt(t, levelMembers-1)
	l.addGPUs("box", 2)
	job := selecting("vram")
	l.ok(submit(job, job, job, job, job, job))
	l.ok(exited(l.runningOn("box:g0"), "i1", 0))
	for range suspectAfter {
		failsAfter(l, "box:g1", secondMS)
	}
	if got := l.device("box:g1").Suspect; got != "" {
		t.Errorf("suspect as %q", got)
	}
}
