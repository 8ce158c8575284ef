package raftnode

import (
	"sync/atomic"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/jepsen/bubble"
)

func TestANewLeaderKnowsWhatEndedThePreviousOne(t *testing.T) {
	for observed, end := range map[command.Observation]func(r *rig){
		command.ObservedTransfer: func(r *rig) { r.stop("c1") },
		command.ObservedRefused:  func(r *rig) { r.kill("c1") },
		command.ObservedSilence:  func(r *rig) { r.net.(*bubble.Network).Limit("c1", 0) },
		command.ObservedStepDown: func(r *rig) {
			if err := r.hosts["c1"].node.Campaign(r.t.Context()); err != nil {
				r.t.Fatal(err)
			}
		},
		command.ObservedStart: func(r *rig) {
			for _, id := range []string{"c2", "c3", "c1"} {
				r.kill(id)
			}
			for _, id := range three {
				r.stop(id)
			}
			r.startAll()
		},
	} {
		t.Run(string(observed), func(t *testing.T) {
			virtual(t, nil, three, func(t *testing.T, r *rig) {
				type begin struct {
					command.Failover
					at time.Time
				}
				var last atomic.Pointer[begin]
				var ended time.Time
				r.config = func(c *Config, d *Deps) {
					encode, h := d.EpochBegin, r.hosts[c.NodeID]
					d.EpochBegin = func(term uint64, at time.Time) []byte {
						last.Store(&begin{h.node.Failover(), at})
						return encode(term, at)
					}
					ended = time.Now() // runs at each node start, from which a restarted node measures the outage
				}
				r.startAll()
				r.settled()
				ended = time.Now()
				end(r)
				r.settled()
				got, previous := last.Load(), "c1"
				if observed == command.ObservedStart {
					previous = ""
				}
				const heartbeatMS = 120 // the longest interval between heartbeats
				outage := got.at.Sub(ended).Milliseconds()
				if got.Observed != observed || got.Previous != previous || max(got.LeaderlessMS-outage, outage-got.LeaderlessMS) > heartbeatMS {
					t.Errorf("got %+v, want %s after %q and %d ms", got.Failover, observed, previous, outage)
				}
			})
		})
	}
}
