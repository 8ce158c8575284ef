package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/scheduler"
)

func TestAnExpectedStartIncludesTheDefaultGraceTime(t *testing.T) {
	l := yielding(t, 1)
	l.advanceMS(hourMS)
	s := filler(1, 0)
	s.Env = nil
	l.running(l.queued(s))
	l.advanceMS(4 * minuteMS)
	l.ok(&command.Sweep{})
	v := l.m.View()
	want := v.NowMS() + 6*minuteMS + 30_000 + scheduler.EndAllowanceMS
	if e, _ := v.Explain(gpus(1, 0, 3600), v.NowMS()); e.Start.AtMS != want {
		t.Errorf("expected start at %d, want %d", e.Start.AtMS, want)
	}
}
