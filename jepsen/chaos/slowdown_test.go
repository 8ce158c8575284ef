package main

import (
	"slices"
	"testing"

	"rcd/internal/testing/seed"
	"rcd/jepsen/faults"
	"rcd/jepsen/history"
)

// Each slowdown uses its longest delays. Only one kind of client runs, so that write latency
// depends on the fault rather than on the available CPU time.
func TestWritesSucceedInTimeDuringSlowdowns(t *testing.T) {
	o := options{Seed: seed.Of(t), Controllers: 3, Faults: faults.Slowdowns, Log: t.Logf}
	o.Scenario = &scenario{task: "job", inject: func(l *load, target *faults.Target) {
		if err := l.startProbes(); err != nil {
			target.T.Fatal(err)
		}
		target.Severe = true
		for _, kind := range o.Faults {
			l.inject(target, kind, successorTime)
			l.awaitControllers()
		}
	}}
	h := runIn(t, build(t, "-tags", "defect"), o)
	found := h.Check()
	printOverloads(h, t.Logf)
	for _, v := range found {
		t.Errorf("law %d: %s", v.Law, v.Text)
	}
	for _, kind := range o.Faults {
		timed := slices.ContainsFunc(h.Faults, func(f history.Fault) bool { return f.Name == kind.Name && f.WriteLimit > 0 })
		if !timed || !tookEffect(h, kind) {
			t.Errorf("%s timed no write or did not take effect", kind.Name)
		}
	}
	if len(h.Outputs) == 0 {
		t.Error("no job has finished")
	}
}

func TestARunIsVoidIfAnInjectedSlowdownNeverTookEffect(t *testing.T) {
	h := &history.History{Faults: []history.Fault{
		{Name: "slow-disks", Evidence: "no syncs", Missed: true},
		{Name: "stall-disks", Evidence: "no syncs", Missed: true},
		{Name: "stall-disks", Evidence: "3 syncs"},
	}}
	lacks := options{Controllers: 3, Faults: faults.Slowdowns}.lacks(h)
	for _, kind := range faults.Slowdowns {
		if got, want := slices.Contains(lacks, kind.Name+" never took effect"), kind.Name == "slow-disks"; got != want {
			t.Errorf("%s makes the run void: %v, want %v", kind.Name, got, want)
		}
	}
}
