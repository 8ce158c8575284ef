package raftnode

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rcd/internal/net/mux"
	poll "rcd/internal/testing/await"
)

// faultyDisk is a disk that a test can break.
type faultyDisk struct {
	mu   sync.Mutex
	err  error         // of each access
	hung chan struct{} // closed when the disk responds again; nil: it responds
}

func (d *faultyDisk) access(op func() error) error {
	d.mu.Lock()
	err, hung := d.err, d.hung
	d.mu.Unlock()
	if hung != nil {
		<-hung
	}
	if err != nil {
		return err
	}
	return op()
}

// hang makes the disk hang until heal.
func (d *faultyDisk) hang() { d.set(nil, make(chan struct{})) }

// fail makes each access fail until heal.
func (d *faultyDisk) fail(err error) { d.set(err, nil) }
func (d *faultyDisk) heal()          { d.set(nil, nil) }

func (d *faultyDisk) set(err error, hung chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.hung != nil {
		close(d.hung)
	}
	d.err, d.hung = err, hung
}

// withDisks runs a test in a bubble with three nodes whose disks can fail.
func withDisks(t *testing.T, test func(t *testing.T, r *rig, disks map[string]*faultyDisk)) {
	t.Helper()
	disks := map[string]*faultyDisk{}
	for _, id := range three {
		disks[id] = &faultyDisk{}
	}
	virtual(t, func(c *Config, d *Deps) { d.Disk = disks[c.NodeID].access }, three, func(t *testing.T, r *rig) {
		defer func() {
			for _, d := range disks {
				d.heal()
			}
		}()
		r.startAll()
		r.leader()
		test(t, r, disks)
	})
}

// accepts proposes text at any node until one accepts it, and returns how long that took.
func (r *rig) accepts(text string) time.Duration {
	r.t.Helper()
	start := time.Now()
	poll.True(r.t, "an accepted proposal", func() bool {
		for _, h := range r.hosts {
			ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
			_, _, err := h.node.Propose(ctx, []byte(text))
			cancel()
			if err == nil {
				return true
			}
		}
		return false
	})
	return time.Since(start)
}

// agree waits until all nodes have applied what the leader has.
func (r *rig) agree() {
	r.t.Helper()
	r.accepts("last")
	poll.True(r.t, "the same state on all nodes", func() bool {
		last := r.leader().state
		for _, h := range r.hosts {
			if h.state.Index() != last.Index() || h.state.total() != last.total() {
				return false
			}
		}
		return true
	})
}

// moveTo transfers leadership until a host has it.
func (r *rig) moveTo(h *host) {
	r.t.Helper()
	poll.True(r.t, "leadership of "+h.id, func() bool {
		time.Sleep(time.Second) // a former leader may not know yet that it is one
		leader := r.leader()
		if leader != h {
			_ = leader.node.TransferLeadership(context.Background())
		}
		return leader == h
	})
}

func (h *host) term() uint64 { return h.node.Stats().Term }

var diskFaults = map[string]func(*faultyDisk){
	"hangs":     (*faultyDisk).hang,
	"full":      func(d *faultyDisk) { d.fail(syscall.ENOSPC) },
	"read-only": func(d *faultyDisk) { d.fail(syscall.EROFS) },
}

func TestALeaderWhoseDiskFailsIsReplacedAndReturns(t *testing.T) {
	for name, fault := range diskFaults {
		t.Run(name, func(t *testing.T) {
			withDisks(t, func(t *testing.T, r *rig, disks map[string]*faultyDisk) {
				old := r.leader()
				old.propose(t, "before")
				fault(disks[old.id])
				if took := r.accepts("during"); took > 6*time.Second {
					t.Errorf("the next write took %v", took)
				}
				if old.leads() {
					t.Error("the old leader still has an epoch")
				}
				h := old.node.Health()
				if h.Disk == nil || !h.Paused || h.GivenUp.Reason == "" {
					t.Errorf("health %+v", h)
				}
				term := r.leader().term()
				time.Sleep(time.Minute)
				disks[old.id].heal()
				r.agree()
				if h := old.node.Health(); h.Disk != nil || h.Paused {
					t.Errorf("after the repair: %+v", h)
				}
				if now := r.leader().term(); now != term {
					t.Errorf("the return moved leadership from term %d to %d", term, now)
				}
			})
		})
	}
}

// Without requests, only the node's own check finds the fault.
func TestAnIdleLeaderWhoseDiskHangsIsReplaced(t *testing.T) {
	withDisks(t, func(t *testing.T, r *rig, disks map[string]*faultyDisk) {
		for range 2 { // at different times since its last write
			old := r.leader()
			time.Sleep(time.Minute)
			disks[old.id].hang()
			start := time.Now()
			r.leader(old.id)
			if took := time.Since(start); took > 10*time.Second {
				t.Errorf("leadership moved after %v", took)
			}
			disks[old.id].heal()
			r.agree()
		}
	})
}

func TestAFollowerWhoseDiskFailsDoesNotDisturbTheOthers(t *testing.T) {
	for name, fault := range diskFaults {
		t.Run(name, func(t *testing.T) {
			withDisks(t, func(t *testing.T, r *rig, disks map[string]*faultyDisk) {
				leader := r.leader()
				term := leader.term()
				var follower *host
				for _, h := range r.hosts {
					if h != leader {
						follower = h
					}
				}
				fault(disks[follower.id])
				for range 20 {
					if took := r.accepts("x"); took > time.Second {
						t.Errorf("a write took %v", took)
					}
					time.Sleep(time.Second)
				}
				if h := follower.node.Health(); h.Disk == nil || !h.Paused {
					t.Errorf("health %+v", h)
				}
				disks[follower.id].heal()
				r.agree()
				if now := r.leader(); now != leader || now.term() != term {
					t.Errorf("leadership moved to %s in term %d", now.id, now.term())
				}
			})
		})
	}
}

// If nodes fell silent here, the pause of a shared disk would become an outage of the cluster.
func TestNodesContinueTogetherAfterAllDisksHang(t *testing.T) {
	withDisks(t, func(t *testing.T, r *rig, disks map[string]*faultyDisk) {
		leader := r.leader()
		term := leader.term()
		for _, d := range disks {
			d.hang()
		}
		answer := make(chan error, 1)
		go func() {
			_, _, err := leader.node.Propose(context.Background(), []byte("waits"))
			answer <- err
		}()
		time.Sleep(30 * time.Second)
		for id, d := range disks {
			if r.hosts[id].node.Health().Paused {
				t.Errorf("%s does not take part", id)
			}
			d.heal()
		}
		if err := <-answer; err != nil {
			t.Errorf("the proposal: %v", err)
		}
		if now := r.leader(); now != leader || now.term() != term {
			t.Errorf("leadership moved to %s in term %d", now.id, now.term())
		}
	})
}

// A node whose disk hung recently tolerates a pause that made it give up leadership before.
func TestASlowDiskMovesLeadershipOnce(t *testing.T) {
	withDisks(t, func(t *testing.T, r *rig, disks map[string]*faultyDisk) {
		slow := r.leader()
		pause := func() {
			disks[slow.id].hang()
			time.Sleep(diskTimeout + 2*time.Second)
			disks[slow.id].heal()
			r.agree()
		}
		time.Sleep(time.Minute)
		pause()
		other := r.leader()
		if other == slow {
			t.Fatal("leadership did not move")
		}
		r.moveTo(slow)
		for range 5 {
			time.Sleep(10 * time.Second)
			pause()
		}
		if now := r.leader(); now != slow {
			t.Errorf("leadership moved to %s", now.id)
		}
	})
}

func TestANodeWithAFullDiskCanBeClosed(t *testing.T) {
	withDisks(t, func(t *testing.T, r *rig, disks map[string]*faultyDisk) {
		old := r.leader()
		disks[old.id].fail(syscall.ENOSPC)
		r.accepts("x")
		start := time.Now()
		r.stop(old.id)
		if took := time.Since(start); took > 10*time.Second {
			t.Errorf("it took %v", took)
		}
	})
}

// smallPackets is a connection that loses large packets and all that follows, as with a wrong MTU.
type smallPackets struct {
	net.Conn
	active *atomic.Bool
	lost   atomic.Bool
}

func (c *smallPackets) Write(p []byte) (int, error) {
	if c.active.Load() && len(p) > 8<<10 {
		c.lost.Store(true)
	}
	if c.lost.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func TestALeaderWhoseEntriesDoNotArriveIsReplaced(t *testing.T) {
	broken := map[string]*atomic.Bool{}
	for _, id := range three {
		broken[id] = &atomic.Bool{}
	}
	change := func(c *Config, d *Deps) {
		dial, id := d.Dialer.DialContext, c.NodeID
		d.Dialer = &mux.Dialer{Self: d.Dialer.Self, Check: d.Dialer.Check, TLS: d.Dialer.TLS,
			DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := dial(ctx, network, addr)
				if err != nil {
					return nil, err
				}
				return &smallPackets{Conn: conn, active: broken[id]}, nil
			}}
	}
	virtual(t, change, three, func(t *testing.T, r *rig) {
		r.startAll()
		old := r.leader()
		broken[old.id].Store(true)
		answer := make(chan error, 1)
		go func() {
			_, _, err := old.node.Propose(context.Background(), []byte(strings.Repeat("x", 60<<10)))
			answer <- err
		}()
		start := time.Now()
		r.leader(old.id)
		if took := time.Since(start); took > 15*time.Second {
			t.Errorf("leadership moved after %v", took)
		}
		if err := <-answer; !errors.Is(err, ErrOutcomeUnknown) {
			t.Errorf("the proposal: %v", err)
		}
		if h := old.node.Health(); !strings.Contains(h.GivenUp.Reason, "could not commit") {
			t.Errorf("health %+v", h)
		}
		r.agree()
	})
}

func TestALeaderThatCannotBeginItsEpochIsReplaced(t *testing.T) {
	virtual(t, nil, three, func(t *testing.T, r *rig) {
		r.startAll()
		old := r.leader()
		lead := old.node.running().lead
		lead.update(func() { lead.combiner, lead.refused = nil, true }) // as if raft had rejected epoch.begin
		start := time.Now()
		r.leader(old.id)
		if took := time.Since(start); took < stuckAfter || took > 15*time.Second {
			t.Errorf("leadership moved after %v", took)
		}
		r.agree()
	})
}

// lagging returns a leader whose log no longer contains what a stopped follower needs.
func lagging(t *testing.T, r *rig) (leader, follower *host) {
	t.Helper()
	r.startAll()
	leader = r.leader()
	for _, h := range r.hosts {
		if h != leader {
			follower = h
		}
	}
	r.stop(follower.id)
	for range 2 * 64 {
		leader.propose(t, "x")
	}
	if err := leader.node.Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	return leader, follower
}

func fewLogs(c *Config, _ *Deps) { c.TrailingLogs = 1 }

func TestALeaderReplacesASnapshotThatItCannotRead(t *testing.T) {
	virtual(t, fewLogs, three, func(t *testing.T, r *rig) {
		leader, follower := lagging(t, r)
		files, err := filepath.Glob(filepath.Join(raftDir(leader.dir), "snapshots", "*", "state.bin"))
		if err != nil || len(files) == 0 {
			t.Fatalf("%v, %v", files, err)
		}
		for _, file := range files {
			if err := os.WriteFile(file, []byte("damaged"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		r.start(follower.id)
		poll.True(t, "a follower that is up to date", func() bool { return follower.state.count("x") == 2*64 })
		if now := r.leader(); now != leader {
			t.Errorf("leadership moved to %s", now.id)
		}
	})
}

func TestALeaderThatCannotReadAnySnapshotTransfersLeadershipOnce(t *testing.T) {
	virtual(t, nil, three, func(t *testing.T, r *rig) {
		r.startAll()
		old := r.leader()
		start := time.Now()
		for old.leads() && time.Since(start) < waitTimeout {
			old.node.snaps.record(errBroken, time.Now()) // as if raft had tried
			time.Sleep(time.Second)
		}
		if took := time.Since(start); took < unreadableAfter || took > unreadableAfter+2*snapshotCheckInterval {
			t.Errorf("leadership moved after %v", took)
		}
		if h := old.node.Health(); !strings.Contains(h.GivenUp.Reason, errBroken.Error()) {
			t.Errorf("health %+v", h)
		}
		r.moveTo(old)
		for range 2 * unreadableAfter / time.Second {
			old.node.snaps.record(errBroken, time.Now())
			time.Sleep(time.Second)
		}
		if !old.leads() {
			t.Error("leadership moved again")
		}
	})
}
