package raftnode

import (
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"rcd/fsm/command"
	poll "rcd/internal/await"
)

func TestAReplayingVoterIsAWorseSuccessorThanAnyOther(t *testing.T) {
	for name, c3 := range map[string]struct{ tieBreaker, slow bool }{
		"tie-breaker":      {tieBreaker: true},
		"slow tie-breaker": {tieBreaker: true, slow: true},
		"slow voter":       {slow: true},
	} {
		t.Run(name, func(t *testing.T) {
			var replays, slow atomic.Bool
			virtual(t, func(c *Config, d *Deps) {
				// Raft alone would choose c2, the first follower with a complete log.
				c.TieBreaker = c3.tieBreaker && c.NodeID == "c3"
				d.Disk = func(op func() error) error {
					if slow.Load() && c.NodeID == "c3" {
						time.Sleep(successorTimeout + 50*time.Millisecond)
					}
					return op()
				}
				if replays.Load() {
					d.OnApply = func(uint64, uint64, []command.Event) { time.Sleep(20 * time.Millisecond) }
				}
			}, three, func(t *testing.T, r *rig) {
				r.startAll()
				if r.settled().id != "c1" {
					r.transferTo("c1")
				}
				leader := r.leader()
				for i := range 2 * replayBacklog {
					leader.propose(t, strconv.Itoa(i))
				}
				r.stop("c2")
				replays.Store(true)
				state := r.start("c2").state
				poll.True(t, "c2 to begin its replay", func() bool { return state.Index() > 50 })

				slow.Store(c3.slow)
				time.AfterFunc(successorTimeout/2, func() { slow.Store(false) })
				r.stop("c1")
				if next := r.leader("c1"); next.id != "c3" {
					t.Errorf("%s became the leader during its replay, want c3", next.id)
				}
			})
		})
	}
}
