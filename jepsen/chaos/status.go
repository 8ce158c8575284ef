package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"rcd/jepsen/history"
	"rcd/wire"
)

// statusLimit is how long the status may need to follow a fault or its repair, on a busy machine.
// Some alarms stay for 30 s after their cause, and the measurement of a clock counts for a minute.
const statusLimit = 2 * time.Minute

// namedAs has the faults that the status must name, by the codes of the problems that can do so. The other faults
// leave nothing broken, or only make the cluster slow.
var namedAs = map[string][]string{
	wire.ProblemUnreachable: {"kill-leader", "kill-follower", "stop-leader", "stop-follower", "cut-leader", "cut-follower", "isolate-follower",
		"cut-from-leader", "cut-to-leader", "kill-in-replay"},
	wire.ProblemLink:       {"cut-link"},
	wire.ProblemHostSilent: {"kill-agent", "stop-agent", "cut-host"},
	wire.ProblemRackSilent: {"kill-rack", "cut-rack"},
	wire.ProblemOverloaded: {"flood-leader"},
	wire.AlarmClocks:       {"clock"},
	wire.AlarmDisk:         {"disk-frozen", "disk-read-only", "disk-full"},
	wire.AlarmDiskFull:     {"disk-full"},
}

// names reports whether a problem is about a fault and its target, which can be a link such as c1-c2.
func names(p wire.Problem, f history.Fault) bool {
	missing := func(name string) bool { return !strings.Contains(p.Message, name) }
	return slices.Contains(namedAs[p.Code], f.Name) && !slices.ContainsFunc(strings.Split(f.Target, "-"), missing)
}

// awaitNamed lets the last fault continue until the status names it.
func (l *load) awaitNamed() {
	f, expected := l.lastFault(), false
	for _, faults := range namedAs {
		expected = expected || slices.Contains(faults, f.Name)
	}
	if expected && len(l.c.Nodes) >= 3 { // otherwise there may be no status
		l.awaitStatus("names "+f.Name+" "+f.Target, func(s *wire.Status) bool {
			return s.Health != wire.Healthy && slices.ContainsFunc(s.Problems, func(p wire.Problem) bool { return names(p, f) })
		})
	}
}

// outlastRepair lists the problems that can remain after a fault has been repaired. The test's
// clients can keep a service queued, or overload a controller on a small machine. Repeated
// elections are reported for ten minutes.
var outlastRepair = []string{wire.ProblemServiceWaits, wire.ProblemOverloaded, wire.ProblemElections}

// awaitHealthy waits until the status reports only minor problems and those in outlastRepair.
func (l *load) awaitHealthy() {
	l.awaitStatus("is healthy after the repair of "+l.lastFault().Name, func(s *wire.Status) bool {
		l.clearSuspects()
		return !slices.ContainsFunc(s.Problems, func(p wire.Problem) bool {
			return !p.Minor() && !slices.Contains(outlastRepair, p.Code)
		})
	})
}

func (l *load) lastFault() (f history.Fault) {
	l.record(func(h *history.History) { f = h.Faults[len(h.Faults)-1] })
	return f
}

// awaitStatus records a violation unless rc status is right within statusLimit.
func (l *load) awaitStatus(claim string, right func(*wire.Status) bool) {
	for began := time.Now(); l.ctx.Err() == nil; l.pause(500 * time.Millisecond) {
		var s wire.Status
		cmd, stdout, stderr := l.c.RC(l.ctx, "status", "-o", "json")
		_ = cmd.Run() // it fails unless the cluster is healthy
		if json.Unmarshal(stdout.Bytes(), &s) == nil && right(&s) {
			l.log("%6.1f s  rc status %s (waited %.1f s)", l.now().Seconds(), claim, time.Since(began).Seconds())
			return
		}
		if time.Since(began) > statusLimit {
			l.problem(fmt.Sprintf("timed out after %v waiting until rc status %s: %+v %s", statusLimit, claim, s.Problems, stderr))
			return
		}
	}
}
