package faults

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"rcd/internal/defect/slowdisk"
	"rcd/jepsen/e2e"
)

// Slowdowns are the faults that make the controllers' disks or links slow, alone and together with
// the loss of the leader. A majority keeps running, so each one has an Effect.WriteLimit. Slow disks
// require a build with the tag "defect", and each fault reports Evidence.
var Slowdowns = []Fault{
	{"slow-disks", alone(slowDisks)},
	{"slow-disks" + killsLeader, withLostLeader(slowDisks)},
	{"stall-disks", alone(stallDisks)},
	{"stall-disks" + killsLeader, withLostLeader(stallDisks)},
	{"distant-controller", alone(distantController)},
	{"distant-controller" + killsLeader, withLostLeader(distantController)},
}

// killsLeader is the name suffix of the slowdowns that also kill the leader.
const killsLeader = "-kill-leader"

const (
	// rc promises to meet writeLimit up to these maximums. From about 70 ms per sync, an
	// election takes longer than Raft's initial timeout.
	minSync, maxSync           = 70 * time.Millisecond, 250 * time.Millisecond
	minRoundTrip, maxRoundTrip = 100 * time.Millisecond, 300 * time.Millisecond
	// A controller gives up on its disk after 3 s, or after 6 s if it has done so recently.
	minStall, maxStall = 4 * time.Second, 7 * time.Second
	// slowdownLead is how long a slowdown lasts before the leader is killed, so that the kill
	// interrupts slow writes.
	slowdownLead = time.Second
)

// writeLimit returns the time within which a majority with these round trips and syncs must accept
// a write after the loss of its leader.
func writeLimit(roundTrip, sync time.Duration) time.Duration {
	return 5*time.Second + 10*roundTrip + 60*sync
}

// A slowdown is an active fault that delays disks or links.
type slowdown struct {
	Effect
	// stalledUntil is when a disk stall ends. It is zero for other slowdowns.
	stalledUntil time.Time
}

func alone(begin func(*Target) slowdown) func(*Target) Effect {
	return func(t *Target) Effect {
		s := t.countElections(begin)
		time.Sleep(time.Until(s.stalledUntil))
		return s.Effect
	}
}

// withLostLeader returns a fault that starts a slowdown and then kills the leader. For a disk
// stall, the fault returns only after the stall has ended, with the leader still down.
func withLostLeader(begin func(*Target) slowdown) func(*Target) Effect {
	return func(t *Target) Effect {
		began := time.Now()
		s := t.countElections(begin)
		time.Sleep(slowdownLead)
		killed := t.Kill(t.Leader())
		e := s.Effect
		e.On, e.Leader, e.Prepared = killed.On, killed.Leader, time.Since(began)
		e.Heal = func() { s.Heal(); killed.Heal() }
		e.Evidence = func() (string, bool) {
			text, ok := s.Evidence()
			return text, ok && killed.Leader
		}
		time.Sleep(time.Until(s.stalledUntil))
		return e
	}
}

// countElections begins a slowdown, and adds the number of elections to its evidence.
func (t *Target) countElections(begin func(*Target) slowdown) slowdown {
	term := t.raftStatus(t.Leader()).Term
	s := begin(t)
	evidence := s.Evidence
	s.Evidence = func() (string, bool) {
		text, ok := evidence()
		return text + "; " + t.electionsSince(term), ok
	}
	return s
}

// severity returns a random time in a range, or its upper bound for Target.Severe.
func (t *Target) severity(least, most time.Duration) time.Duration {
	if t.Severe {
		return most
	}
	return (least + time.Duration(t.Rand.Int64N(int64(most-least)))).Round(time.Millisecond)
}

// slowDisks delays each sync of all controllers.
func slowDisks(t *Target) slowdown {
	delay := t.severity(minSync, maxSync)
	e := t.delaySyncs(delay, fmt.Sprintf("syncs delayed by %v", delay))
	e.WriteLimit = writeLimit(t.RoundTrip, delay)
	return slowdown{Effect: e}
}

// stallDisks lets no sync of any controller finish for some seconds, like a pause of shared storage.
func stallDisks(t *Target) slowdown {
	length := t.severity(minStall, maxStall)
	e := t.delaySyncs(time.Hour, fmt.Sprintf("syncs held by a stall of %v", length))
	e.WriteLimit = writeLimit(t.RoundTrip, 0)
	time.AfterFunc(length, e.Heal)
	return slowdown{Effect: e, stalledUntil: time.Now().Add(length)}
}

// delaySyncs delays the syncs of all Raft logs until the first call of Heal. The fault counts as
// effective if at least one sync was delayed on a majority of the controllers.
func (t *Target) delaySyncs(delay time.Duration, what string) Effect {
	nodes, header := slices.Clone(t.Nodes), delay.String()+"\n"
	path := func(n *e2e.Node) string { return filepath.Join(n.DataDir, "raft", slowdisk.File) }
	var counts []string
	var affected int
	heal := sync.OnceFunc(func() {
		for _, n := range nodes {
			var syncs int64
			if info, err := os.Stat(path(n)); err == nil {
				syncs = info.Size() - int64(len(header))
			}
			if err := os.Remove(path(n)); err != nil {
				t.T.Errorf("end the delay of syncs: %v", err)
			}
			if syncs > 0 {
				affected++
			}
			counts = append(counts, fmt.Sprintf("%d on %s", syncs, n.ID))
		}
	})
	t.T.Cleanup(heal) // a controller with a stalled disk cannot shut down
	for _, n := range nodes {
		if err := os.WriteFile(path(n), []byte(header), 0o600); err != nil {
			t.T.Fatal(err)
		}
	}
	return Effect{Heal: heal, Evidence: func() (string, bool) {
		return what + ": " + strings.Join(counts, ", "), 2*affected > len(nodes)
	}}
}

// distantController lengthens the round trip between a follower and all other processes. If a
// three-controller cluster then loses its leader, every vote and commit must cross that slow link.
func distantController(t *Target) slowdown {
	far, roundTrip := t.Follower().ID, t.severity(minRoundTrip, maxRoundTrip)
	controllers := map[string]bool{}
	for _, n := range t.Nodes {
		controllers[n.ID] = true
	}
	var sent, received atomic.Int64
	e := t.shape(far, func(from, to string) e2e.Condition {
		switch {
		case from != far && to != far:
			return e2e.Condition{}
		case from == far && controllers[to]:
			sent.Add(1)
		case to == far && controllers[from]:
			received.Add(1)
		}
		return e2e.Condition{Latency: (roundTrip - t.RoundTrip) / 2}
	})
	e.WriteLimit = writeLimit(roundTrip, 0)
	e.Evidence = func() (string, bool) {
		return fmt.Sprintf("round trip of %v: about %d delayed messages from %s to other controllers, %d back",
			roundTrip, sent.Load(), far, received.Load()), sent.Load() > 0 && received.Load() > 0
	}
	return slowdown{Effect: e}
}
