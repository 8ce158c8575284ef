package fsm

import (
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func TestAJobKeepsOnlyBoundedConditions(t *testing.T) {
	l := sets(t)
	for name, c := range map[string]struct {
		reported []model.GPUConditions
		kept     int
	}{
		"one GPU":   {[]model.GPUConditions{{Name: "g0", HeatS: 3}}, 1},
		"too many":  {make([]model.GPUConditions, 2), 0},
		"long text": {[]model.GPUConditions{{Outsider: strings.Repeat("x", maxConditionText+1)}}, 0},
	} {
		j := l.running(l.queued(pinned("a:g0")))
		b := exited(j, "i1", 0)
		b.Used = &model.Resources{PeakGPUBytes: 1, GPUs: &c.reported}
		l.ok(b)
		if got := l.job(j.Number).Used; len(got.Conditions()) != c.kept || got.PeakGPUBytes != 1 {
			t.Errorf("%s: %+v, want %d entries", name, got, c.kept)
		}
		command.Lower(b, command.LevelResults-1)
		if b.Used.GPUs != nil || b.Used.PeakGPUBytes != 1 {
			t.Errorf("%s, at level 3: %+v", name, b.Used)
		}
	}
}
