package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"rcd/jepsen/faults"
	"rcd/jepsen/history"
)

// The overload faults come last in each round of faults, so a short run never reaches them. An
// overload can also fail to take effect. Every run therefore ends by injecting each kind of
// overload that has not yet taken effect.

const (
	// overloadTime is the length of the first try. It exceeds the time for which a controller queues
	// a read, and several election timeouts. Later tries are longer, for a slow machine.
	overloadTime = 3 * time.Second
	// overloadTries is how often each kind is tried before the run counts as inconclusive.
	overloadTries = 3
)

// overloads returns the chosen faults that must take effect in each run.
func (o options) overloads() []faults.Fault {
	return o.chosen(faults.FloodLeader, faults.StarveLeader, faults.KillInReplay)
}

// round returns each enabled fault once. The slowdowns and overloads come last, after the other
// faults in random order, so that a short run spends its time on those others. Every run ends with
// the overloads anyway, and the slowdowns have their own test.
func (o options) round(r *rand.Rand) []faults.Fault {
	last := slices.Concat(o.slowdowns(), o.overloads())
	others := slices.DeleteFunc(slices.Clone(o.Faults), func(f faults.Fault) bool {
		return slices.ContainsFunc(last, func(late faults.Fault) bool { return late.Name == f.Name })
	})
	var round []faults.Fault
	for _, i := range r.Perm(len(others)) {
		round = append(round, others[i])
	}
	return append(round, last...)
}

// overload injects each fault until it has taken effect once in the run.
func (l *load) overload(t *faults.Target, kinds []faults.Fault) {
	for _, kind := range kinds {
		for try := 1; try <= overloadTries && l.ctx.Err() == nil; try++ {
			var done bool
			l.record(func(h *history.History) { done = tookEffect(h, kind) })
			if done {
				break
			}
			l.inject(t, kind, time.Duration(try)*overloadTime)
			l.awaitControllers()
			l.clearSuspects()
		}
	}
}

// tookEffect reports whether the history contains evidence that a fault of this kind had its
// intended effect.
func tookEffect(h *history.History, kind faults.Fault) bool {
	return slices.ContainsFunc(h.Faults, func(f history.Fault) bool {
		return f.Name == kind.Name && f.Evidence != "" && !f.Missed
	})
}

// missedOverloads returns an entry for History.Lacks for each overload that never took effect.
func (o options) missedOverloads(h *history.History) (texts []string) {
	for _, kind := range o.overloads() {
		if !tookEffect(h, kind) {
			texts = append(texts, kind.Name+" never took effect")
		}
	}
	return texts
}

// overloadRow is a row of the table of overloads and slowdowns, in the summary and in the report.
type overloadRow struct {
	waitRow
	Evidence string
}

func overloadRows(h *history.History) (rows []overloadRow) {
	for _, f := range h.Faults {
		if f.Evidence == "" {
			continue
		}
		row := overloadRow{waitsDuring(h, f), f.Evidence}
		if f.Missed {
			row.Evidence = fmt.Sprintf("MISSED (%s)", f.Evidence)
		}
		if f.WriteLimit > 0 {
			row.Evidence += fmt.Sprintf("; first write: %s (limit %v)", describeWait(f.Write, true), f.WriteLimit)
		}
		rows = append(rows, row)
	}
	return rows
}

// printOverloads prints the table of overloadRows.
func printOverloads(h *history.History, log func(string, ...any)) {
	rows := overloadRows(h)
	if rows == nil {
		return
	}
	log("longest wait of clients during each overload or slowdown:")
	for _, r := range slices.Insert(rows, 0, overloadRow{waitRow{"at", "fault", "write", "read"}, "evidence"}) {
		log("%8s  %-30s %12s %12s  %s", r.At, r.Fault, r.Write, r.Read, r.Evidence)
	}
	log("")
}
