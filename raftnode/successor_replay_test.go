package raftnode

import (
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"rcd/fsm/command"
	poll "rcd/internal/testing/await"
)

func TestAReplayingVoterIsAWorseSuccessorThanAnyOther(t *testing.T) {
	// declines and misses are numbers of entries for c2 to replay. With declines, c2 refuses to
	// lead. With misses, it tries to catch up first, and so does not tell the leader in time
	// whether it is ready.
	const declines, misses = 2 * replayBacklog, replayBacklog - 50
	const late, tooLate = successorTimeout + 50*time.Millisecond, slowSuccessorTimeout + 50*time.Millisecond
	for name, tt := range map[string]struct {
		entries    int
		tieBreaker bool          // whether c3 avoids leading
		delay      time.Duration // how long c3 takes to say that it is ready to lead
	}{
		"declined, tie-breaker":             {declines, true, 0},
		"declined, unconfirmed tie-breaker": {declines, true, tooLate},
		"declined, unconfirmed voter":       {declines, false, tooLate},
		"no answer, tie-breaker":            {misses, true, 0},
		"no answer, late tie-breaker":       {misses, true, late},
		"no answer, late voter":             {misses, false, late},
	} {
		t.Run(name, func(t *testing.T) {
			var replays, slow atomic.Bool
			virtual(t, func(c *Config, d *Deps) {
				// The test expects c3 to lead. Left to itself, raft would choose c2, the first
				// follower with a complete log.
				c.TieBreaker = tt.tieBreaker && c.NodeID == "c3"
				d.Disk = func(op func() error) error {
					if slow.Load() && c.NodeID == "c3" {
						time.Sleep(tt.delay)
					}
					return op()
				}
				if replays.Load() {
					d.OnApply = func(uint64, uint64, []command.Event) { time.Sleep(20 * time.Millisecond) }
				}
			}, three, func(t *testing.T, r *rig) {
				r.startAll()
				r.restartWithReplay("c2", tt.entries, &replays)
				slow.Store(true)
				time.AfterFunc(successorTimeout/2, func() { slow.Store(false) })
				r.stop("c1")
				if next := r.leader("c1"); next.id != "c3" {
					t.Errorf("%s became the leader during its replay, want c3", next.id)
				}
			})
		})
	}
}

// restartWithReplay makes c1 the leader, appends entries and restarts the follower id. While the
// follower is down, it sets the replays flag, which the test uses to slow down the restarted node.
// It returns once the follower has begun to replay its log.
func (r *rig) restartWithReplay(id string, entries int, replays *atomic.Bool) {
	r.t.Helper()
	if r.settled().id != "c1" {
		r.transferTo("c1")
	}
	leader := r.leader()
	for i := range entries {
		leader.propose(r.t, strconv.Itoa(i))
	}
	r.stop(id)
	replays.Store(true)
	state := r.start(id).state
	poll.True(r.t, id+" to begin its replay", func() bool { return state.Index() > 50 })
}

func TestAVoterThatDeclinedIsABetterSuccessorThanOneThatIsDown(t *testing.T) {
	var replays atomic.Bool
	virtual(t, func(_ *Config, d *Deps) {
		if replays.Load() {
			d.OnApply = func(uint64, uint64, []command.Event) { time.Sleep(20 * time.Millisecond) }
		}
	}, three, func(t *testing.T, r *rig) {
		r.startAll()
		r.restartWithReplay("c3", 2*replayBacklog, &replays)
		r.kill("c2") // left to itself, raft would choose c2 even though it is down
		if err := r.hosts["c1"].node.TransferLeadership(t.Context()); err != nil {
			t.Fatal(err)
		}
		if next := r.leader("c1"); next.id != "c3" {
			t.Errorf("%s became the leader, want c3", next.id)
		}
	})
}
