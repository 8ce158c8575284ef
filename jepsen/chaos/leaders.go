package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"rcd/client"
	"rcd/jepsen/e2e"
	"rcd/jepsen/faults"
	"rcd/jepsen/history"
)

// The few random faults of a short run can all miss the leader. So a run first loses a leader in each
// way. Two clients measure the waits, because the others mostly wait for jobs, or know only one controller.

const (
	// probePause is the time between a probe's requests. It is shorter than the medians under
	// "Failover time" in docs/performance.md, so that nearly every failover delays a request.
	probePause = 50 * time.Millisecond
	// successorTime is how long the next leader works before the former one returns.
	successorTime = time.Second
	// maxLeaderFaults includes the faults that an election turns into those of a follower, which are rare.
	maxLeaderFaults = 12
)

// leaderFaults returns the faults with which a run begins.
func (o options) leaderFaults() []faults.Fault {
	return o.chosen(faults.KillLeader, faults.StopLeader, faults.CutLeader)
}

// chosen filters kinds down to the faults that are enabled for this run. It returns nil for fewer
// than three controllers, where losing one controller also loses the quorum.
func (o options) chosen(kinds ...faults.Fault) []faults.Fault {
	if o.Controllers < 3 {
		return nil // the others are no majority
	}
	return slices.DeleteFunc(kinds, func(f faults.Fault) bool {
		return !slices.ContainsFunc(o.Faults, func(chosen faults.Fault) bool { return chosen.Name == f.Name })
	})
}

// loseLeaders injects each fault until another leader has served both probes.
func (l *load) loseLeaders(t *faults.Target, next []faults.Fault) {
	for tries := 0; len(next) > 0 && l.ctx.Err() == nil; tries++ {
		if tries == maxLeaderFaults {
			l.problem("leaders changed so often that " + next[0].Name + " never hit one")
			return
		}
		heal := l.begin(t, next[0])
		begun := l.now()
		served := func() (ok bool) {
			l.record(func(h *history.History) {
				ok = h.WriteProbes.SucceededSince(begun) && h.ReadProbes.SucceededSince(begun)
			})
			return ok || l.ctx.Err() != nil
		}
		l.until(served)
		if !served() {
			l.problem("no other leader served the clients during " + next[0].Name)
		}
		l.pause(successorTime)
		heal()
		l.awaitControllers()
		l.clearSuspects()
		l.record(func(h *history.History) {
			if h.Faults[len(h.Faults)-1].Leader { // otherwise an election came first, and it hit a follower
				next = next[1:]
			}
		})
	}
}

// startProbes starts a client that writes all the time, and one that reads. The write goes through the
// log, but sets a quota to the value that it has.
func (l *load) startProbes() error {
	quota := int64(l.h.Quotas[limited])
	err := l.startProbe("write", &l.h.WriteProbes, func(api *client.Client) error { return api.SetQuota(l.ctx, limited, &quota) })
	if err != nil {
		return err
	}
	return l.startProbe("read", &l.h.ReadProbes, func(api *client.Client) error {
		_, err := api.Quotas(l.ctx)
		return err
	})
}

// startProbe repeats a request until the clients stop, and appends its times to a list of l.h.
func (l *load) startProbe(name string, list *history.Probes, request func(*client.Client) error) error {
	api, err := l.client(rand.New(rand.NewPCG(l.h.Seed, 0)), e2e.AdminToken)
	if err != nil {
		return err
	}
	l.wait.Go(func() {
		defer api.Close()
		for ; !l.stopped(); l.pause(probePause) {
			call := l.now()
			err := l.persist(func() error { return request(api) })
			p := history.Probe{Call: call, Return: l.now(), Failed: err != nil}
			l.record(func(*history.History) { *list = append(*list, p) })
			if err != nil {
				l.unlessEnded(name+" of a probe", err)
			}
		}
	})
	return nil
}

// waitRow is a row of the table of waits, in the summary and in the report.
type waitRow struct{ At, Fault, Write, Read string }

// waitRows returns a row for each loss of a leader, and a last one to compare them with. It returns nil
// if no leader was lost or nothing was measured.
func waitRows(h *history.History) (rows []waitRow) {
	for _, f := range h.Faults {
		if f.Leader {
			rows = append(rows, waitsDuring(h, f))
		}
	}
	if len(rows) == 0 || len(h.WriteProbes) == 0 {
		return nil
	}
	return append(rows, waitRow{
		Fault: "none (median)",
		Write: describeWait(h.WriteProbes.MedianBefore(h.Faults[0].Start)),
		Read:  describeWait(h.ReadProbes.MedianBefore(h.Faults[0].Start)),
	})
}

func waitsDuring(h *history.History, f history.Fault) waitRow {
	f.Start += f.Prepared
	return waitRow{
		At:    fmt.Sprintf("%.1f s", f.Start.Seconds()),
		Fault: f.Name,
		Write: describeWait(h.WriteProbes.Slowest(f)),
		Read:  describeWait(h.ReadProbes.Slowest(f)),
	}
}

func describeWait(p history.Probe, measured bool) string {
	switch {
	case !measured:
		return "-"
	case p.Failed:
		return fmt.Sprintf("over %.2f s", p.Wait().Seconds())
	}
	return fmt.Sprintf("%.2f s", p.Wait().Seconds())
}

// printWaits prints the table of waitRows.
func printWaits(h *history.History, log func(string, ...any)) {
	rows := waitRows(h)
	if rows == nil {
		return
	}
	log("")
	log("longest wait of clients, each time the leader was lost:")
	for _, r := range slices.Insert(rows, 0, waitRow{"at", "fault", "write", "read"}) {
		log("%8s  %-30s %12s %12s", r.At, r.Fault, r.Write, r.Read)
	}
	log("")
}
