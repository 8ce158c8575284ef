package main

import (
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rcd/internal/testing/exe"
	"rcd/jepsen/e2e"
	"rcd/jepsen/faults"
	"rcd/jepsen/history"
)

// scenario makes a build with a broken law show it.
type scenario struct {
	defect   string // see package internal/defect
	law      int    // that is broken
	text     string // that a violation contains, if several checks report that law
	task     string // the only one that has clients, unless ""
	settings map[string]int64
	inject   func(*load, *faults.Target)
	drill    drill // replaces the clients and inject, unless nil
}

// scenarios contains at least one for each law. The defect "epoch" needs the simulator: see
// TestTheSimulatorFindsASkippedEpochCheck.
var scenarios = []scenario{
	{defect: "requests", law: 3, inject: work},
	{defect: "reads", law: 2, inject: func(l *load, t *faults.Target) { l.inject(t, faults.IsolateFollower, 5*time.Second) }},
	{defect: "twice", law: 1, inject: work},
	{defect: "output", law: 8, inject: work},
	{defect: "digest", law: 5, inject: func(l *load, t *faults.Target) {
		work(l, t)
		close(l.stop)
		l.waitCommonIndex()
	}},
	{defect: "earlier", law: 8, drill: missAttempt},
	{defect: "attempt", law: 9, drill: restoreAttempts},
	{defect: "member", law: 3, text: "ran to its end", inject: rounds("array", 1)},
	{defect: "after", law: 6, text: "before its parent", inject: rounds("array", 2)},
	{defect: "from", law: 2, text: "its source", inject: rounds("pipeline", 2)},
	{defect: "own", law: 2, text: "an earlier attempt had", inject: func(l *load, _ *faults.Target) {
		l.until(func() bool { // until a job has moved to another host
			counters, _ := l.counters() // final reports the error
			return slices.ContainsFunc(counters, func(c history.Counter) bool { return c.Attempt > 1 && c.What == history.Found && c.Value == 0 })
		})
	}},
	{defect: "secret", law: 8, text: "the secret", inject: work},
	{defect: "queue", law: 6, inject: work},
	{defect: "group", law: 6, text: "belongs to a group", task: "outsider", inject: rounds("outsider", 4)},
	{defect: "max", law: 6, text: "has a hard limit", task: "member", inject: rounds("member", 2)},
	{defect: "exit", law: 9, inject: work},
	{defect: "rejected", law: 10, task: "hold", inject: func(l *load, _ *faults.Target) {
		l.until(func() (enough bool) {
			l.record(func(h *history.History) { enough = len(h.Rejected) >= 20 }) // some are rejected correctly
			return enough
		})
	}},
	{defect: "silence", law: 7, inject: func(l *load, t *faults.Target) {
		l.inject(t, faults.KillAgent, 12*time.Second)
	}},
	{
		// The host is silent for longer than it takes to judge it, but not since the last change of leadership.
		defect: "holdoff", law: 4, settings: map[string]int64{"holdoff_ms": 60_000, "write_off_after_ms": 10_000, "unknown_silence_ms": 5_000},
		inject: func(l *load, t *faults.Target) {
			agent := l.begin(t, faults.KillAgent)
			l.inject(t, faults.KillLeader, 25*time.Second)
			agent()
		},
	},
}

// defects returns the names of all defects.
func defects() string {
	var names []string
	for _, s := range scenarios {
		names = append(names, s.defect)
	}
	return strings.Join(names, " ")
}

// scenarioOf returns the scenario of a defect, or nil.
func scenarioOf(defect string) *scenario {
	for i := range scenarios {
		if scenarios[i].defect == defect {
			return &scenarios[i]
		}
	}
	return nil
}

// build returns the programs with the defect in rcd, in dir. Those in bin have been built with the tag "defect".
func (s *scenario) build(bin e2e.Binaries, dir string) (e2e.Binaries, error) {
	built := bin.RCD
	bin.RCD = filepath.Join(dir, "rcd-"+s.defect)
	return bin, exe.Copy(built, bin.RCD)
}

// work lets the clients work without a fault. On a busy machine, it takes longer until they have done enough.
func work(l *load, _ *faults.Target) {
	l.pause(3 * time.Second)
	l.until(func() bool { return l.changes() >= 30 })
}

// rounds lets the clients work until those of a task have completed n operations.
func rounds(name string, n int64) func(*load, *faults.Target) {
	return func(l *load, _ *faults.Target) {
		i := slices.IndexFunc(tasks, func(t task) bool { return t.name == name })
		l.until(func() bool { return l.done[i].Load() >= n })
	}
}

// until waits for a condition, at most a minute.
func (l *load) until(done func() bool) {
	for begun := time.Now(); !done() && time.Since(begun) < time.Minute; {
		l.pause(100 * time.Millisecond)
	}
}

// begin injects a fault and returns the function that ends it. If the fault has a WriteLimit, begin
// also measures how long a write takes before it returns.
func (l *load) begin(t *faults.Target, fault faults.Fault) (end func()) {
	f := history.Fault{Name: fault.Name, Start: l.now()}
	effect := fault.Begin(t)
	f.DiskFull, f.Drain, f.Prepared = effect.DiskFull, effect.Drain, effect.Prepared
	f.Target, f.Silent, f.Leader, f.Ends, f.PowerOff = effect.On, effect.Silent, effect.Leader, effect.Ends, effect.PowerOff
	l.log("%6.1f s  %s %s", f.Start.Seconds(), f.Name, f.Target)
	var i int // the history needs the fault also if the run fails before its end
	l.record(func(h *history.History) { i, h.Faults = len(h.Faults), append(h.Faults, f) })
	if effect.WriteLimit > 0 {
		write := l.timeWrite(effect.WriteLimit)
		if l.ctx.Err() == nil {
			l.record(func(h *history.History) { h.Faults[i].WriteLimit, h.Faults[i].Write = effect.WriteLimit, write })
		}
	}
	return func() {
		l.record(func(h *history.History) { h.Faults[i].End = l.now() })
		effect.Heal()
		if effect.Evidence != nil {
			text, ok := effect.Evidence()
			l.log("%6.1f s  end of %s: %s", l.now().Seconds(), f.Name, text)
			l.record(func(h *history.History) { h.Faults[i].Evidence, h.Faults[i].Missed = text, !ok })
		}
	}
}

// inject injects a fault for some time.
func (l *load) inject(t *faults.Target, fault faults.Fault, d time.Duration) {
	end := l.begin(t, fault)
	l.pause(d)
	end()
}
