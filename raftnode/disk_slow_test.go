package raftnode

import (
	"sync/atomic"
	"testing"
	"time"

	poll "rcd/internal/testing/await"
)

func TestADiskCountsAsSlowOnlyWhileConsecutiveWritesAreSlow(t *testing.T) {
	var s slowSeries
	now := time.Now()
	for i, write := range []struct{ tookMS, wantMS int64 }{{2500, 0}, {5, 0}, {1400, 0}, {700, 0}, {1400, 700}, {900, 700}, {20, 0}} {
		now = now.Add(idleTouch)
		s.add(now, now.Add(time.Duration(write.tookMS)*time.Millisecond))
		if got := s.delay().Milliseconds(); got != write.wantMS {
			t.Errorf("after write %d: %d ms, want %d", i, got, write.wantMS)
		}
	}
}

func TestAFollowerReportsItsSlowDiskUntilItRecovers(t *testing.T) {
	slow := map[string]*atomic.Bool{}
	for _, id := range three {
		slow[id] = new(atomic.Bool)
	}
	virtual(t, func(c *Config, d *Deps) {
		d.Disk = func(op func() error) error {
			if slow[c.NodeID].Load() {
				time.Sleep(2 * slowWrite)
			}
			return op()
		}
	}, three, func(t *testing.T, r *rig) {
		r.startAll()
		r.agree()
		leader := r.leader()
		for _, want := range []bool{true, false} {
			for id := range slow {
				slow[id].Store(want && id != leader.id)
			}
			for _, h := range r.hosts {
				poll.True(t, "the disk report of "+h.id, func() bool {
					time.Sleep(time.Second)
					return (h.node.Health().SlowWrite > 0) == slow[h.id].Load()
				})
			}
		}
	})
}
