package raftnode

import (
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"rcd/fsm/command"
	poll "rcd/internal/testing/await"
)

func TestOneNodeIsAWholeCluster(t *testing.T) {
	r := newRig(t, single, "c1")
	r.start("c1")
	h := r.leader()
	index := h.propose(t, "a")
	ctx := context.Background()
	if got, err := h.node.Read(ctx, Linearizable); err != nil || got.Index < index {
		t.Errorf("read %+v, %v after index %d", got, err, index)
	}
	if err := h.node.Snapshot(ctx); err != nil {
		t.Fatal(err)
	}
	h.propose(t, "b")
	first := h.node.identity.Self()

	r.stop("c1")
	r.start("c1")
	h = r.leader()
	if got := h.node.identity.Self(); got != first {
		t.Errorf("identity changed from %+v to %+v", first, got)
	}
	if h.state.count("a") != 1 || h.state.count("b") != 1 {
		t.Errorf("after restart: %v", h.state.Count)
	}
	if h.node.Stats().SnapshotIndex != index {
		t.Errorf("snapshot at %d, want %d", h.node.Stats().SnapshotIndex, index)
	}
}

func TestThreeNodesFormOneClusterAndAgree(t *testing.T) {
	r := newRig(t, func(c *Config, _ *Deps) { c.Multiplier = 10 }, "c1", "c2", "c3") // a busy machine must not cause an election
	r.startAll()
	leader := r.leader()
	var wait sync.WaitGroup
	const writers, each = 20, 20
	for w := range writers {
		wait.Add(1)
		go func() {
			defer wait.Done()
			for i := range each {
				if _, _, err := leader.node.Propose(context.Background(), fmt.Appendf(nil, "%d/%d", w, i)); err != nil {
					t.Error(err)
					return
				}
			}
		}()
	}
	wait.Wait()
	last := leader.propose(t, "last")
	cluster := leader.node.identity.Self().ClusterID
	for id, h := range r.hosts {
		ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
		got, err := h.node.Read(ctx, Linearizable)
		cancel()
		if err != nil || got.Index < last {
			t.Errorf("%s reads %+v, %v; the last write is %d", id, got, err, last)
		}
		if n := h.state.total(); n != writers*each+1 {
			t.Errorf("%s has %d commands", id, n)
		}
		if c := h.node.identity.Self().ClusterID; c == "" || c != cluster {
			t.Errorf("%s is in cluster %q, the leader in %q", id, c, cluster)
		}
		if got := h.node.Leader(); got.ID != leader.id || got.Addr != leader.addr {
			t.Errorf("%s has the leader %+v", id, got)
		}
		if h != leader {
			if _, _, err := h.node.Propose(context.Background(), []byte("x")); !errors.Is(err, ErrNotLeader) {
				t.Errorf("follower %s returned %v", id, err)
			}
		}
	}
	if n := len(leader.node.Members()); n != 3 {
		t.Errorf("%d members", n)
	}
	stats := leader.node.Stats()
	if entries := stats.LastIndex; entries >= writers*each {
		t.Errorf("%d commands needed %d entries, so none were combined", writers*each, entries)
	}
}

func TestPreVoteIsOnInTheRunningNode(t *testing.T) {
	virtual(t, single, []string{"c1"}, func(t *testing.T, r *rig) {
		r.start("c1")
		node := r.leader().node
		running := reflect.ValueOf(node.running().raft).Elem()
		if off := running.FieldByName("preVoteDisabled"); off.Bool() {
			t.Error("raft runs without pre-vote: the transport does not offer it")
		}
		if conf := node.running().raft.ReloadableConfig(); conf.SnapshotThreshold != snapshotThreshold {
			t.Errorf("raft got %+v", conf)
		}
	})
}

func TestEveryRaftOptionIsNamed(t *testing.T) {
	source, err := os.ReadFile("config.go")
	if err != nil {
		t.Fatal(err)
	}
	options := reflect.TypeOf(*Config{}.raftConfig(nil, discard))
	for i := range options.NumField() {
		if f := options.Field(i); f.IsExported() && !strings.Contains(string(source), "\t"+f.Name+":") {
			t.Errorf("raft option %s is not set", f.Name)
		}
	}
}

func TestConfigurationsThatCannotBecomeAClusterAreRefused(t *testing.T) {
	list := []Peer{{"c1", "h1:1"}, {"c2", "h2:1"}, {"c3", "h3:1"}}
	good := Config{NodeID: "c2", Dir: "d", BootstrapExpect: 3, Join: list}
	if err := good.Check(); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		name   string
		change func(*Config)
		says   string
	}{
		{"expect differs", func(c *Config) { c.BootstrapExpect = 2 }, "must be equal"},
		{"no list", func(c *Config) { c.Join = nil }, "join list"},
		{"not on the list", func(c *Config) { c.NodeID = "c4" }, "does not contain this node"},
		{"an ID twice", func(c *Config) { c.Join = []Peer{list[0], list[1], {"c1", "h9:1"}} }, "twice"},
		{"an address twice", func(c *Config) { c.Join = []Peer{list[0], list[1], {"c3", "h1:1"}} }, "h1:1"},
		{"an empty address", func(c *Config) { c.Join = []Peer{list[0], list[1], {"c3", ""}} }, "ID=HOST:PORT"},
		{"no ID", func(c *Config) { c.NodeID = "" }, "node ID"},
		{"no directory", func(c *Config) { c.Dir = "" }, "directory"},
		{"too fast", func(c *Config) { c.Multiplier = 0.39 }, "at least 200ms"},
		{"negative", func(c *Config) { c.Multiplier = -1 }, "at least 200ms"},
	} {
		c := good
		test.change(&c)
		if err := c.Check(); !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), test.says) {
			t.Errorf("%s: %v", test.name, err)
		}
	}
}

func TestHaltedNodeServesNothing(t *testing.T) {
	virtual(t, single, []string{"c1"}, func(t *testing.T, r *rig) {
		r.start("c1")
		h := r.leader()
		h.propose(t, "before")
		_, _, err := h.node.Propose(context.Background(), []byte("poison"))
		if !errors.Is(err, ErrOutcomeUnknown) || !errors.Is(err, ErrHalted) {
			t.Errorf("the poison entry returned %v", err)
		}
		select {
		case err := <-h.node.Halted():
			if !errors.Is(err, errPoison) {
				t.Errorf("halted by %v", err)
			}
		case <-time.After(waitTimeout):
			t.Fatal("not halted")
		}
		if _, _, err := h.node.Propose(context.Background(), []byte("after")); !errors.Is(err, ErrHalted) || !errors.Is(err, ErrNotLeader) {
			t.Errorf("propose: %v", err)
		}
		for _, level := range []Level{Stale, Linearizable} {
			if _, err := h.node.Read(context.Background(), level); !errors.Is(err, ErrHalted) {
				t.Errorf("read at level %d: %v", level, err)
			}
		}
		if err := h.node.Snapshot(context.Background()); !errors.Is(err, ErrHalted) {
			t.Errorf("snapshot: %v", err)
		}
		if s := h.node.Status(); s.State != Halted {
			t.Errorf("status %+v", s)
		}
		if h.state.count("after") != 0 {
			t.Error("something was applied after the halt")
		}
	})
}

func TestLeadershipMovesOnRequestAndOnClose(t *testing.T) {
	var mu sync.Mutex
	leaders := map[string]string{} // as reported by each node
	watch := func(c *Config, d *Deps) {
		d.OnLeader = func(l Leader) {
			mu.Lock()
			defer mu.Unlock()
			leaders[c.NodeID] = l.ID
		}
	}
	reported := func(node, leader string) func() bool {
		return func() bool {
			mu.Lock()
			defer mu.Unlock()
			return leaders[node] == leader
		}
	}
	virtual(t, watch, three, func(t *testing.T, r *rig) {
		r.startAll()
		first := r.leader()
		first.propose(t, "a")
		poll.True(t, "a report of the first leader", reported(first.id, first.id))
		ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
		defer cancel()
		if err := first.node.TransferLeadership(ctx); err != nil {
			t.Fatal(err)
		}
		second := r.leader(first.id)
		second.propose(t, "b")
		poll.True(t, "a report of the second leader", reported(first.id, second.id))
		start := time.Now()
		r.stop(second.id)
		third := r.leader(second.id)
		third.propose(t, "c")
		t.Logf("closing the leader cost %v", time.Since(start))
		if got := third.state.count("a") + third.state.count("b") + third.state.count("c"); got != 3 {
			t.Errorf("%d of 3 commands were applied", got)
		}
	})
}

func TestTooLargeCommandIsNotLogged(t *testing.T) {
	virtual(t, single, []string{"c1"}, func(t *testing.T, r *rig) {
		r.start("c1")
		h := r.leader()
		if _, _, err := h.node.Propose(context.Background(), make([]byte, command.MaxCommandBytes+1)); !errors.Is(err, ErrTooLarge) {
			t.Errorf("got %v", err)
		}
		h.propose(t, strings.Repeat("x", command.MaxCommandBytes)) // the largest command is accepted
	})
}

// single configures a cluster of one.
func single(c *Config, _ *Deps) { c.Join, c.BootstrapExpect = nil, 1 }

// TestAReadIncludesWhatAnEarlierReadHasShown, although the entry is still being processed: reads on the leader show the state
// machine.
func TestAReadIncludesWhatAnEarlierReadHasShown(t *testing.T) {
	slow := func(c *Config, d *Deps) {
		single(c, d)
		d.OnApply = func(uint64, uint64, []command.Event) { time.Sleep(time.Second) }
	}
	virtual(t, slow, []string{"c1"}, func(t *testing.T, r *rig) {
		h := r.start("c1")
		r.leader()
		go func() { _, _, _ = h.node.Propose(t.Context(), []byte("x")) }()
		poll.True(t, "the entry", func() bool { return h.state.count("x") == 1 })
		shown := h.state.Index()
		if got, err := h.node.Read(t.Context(), Linearizable); err != nil || got.Index < shown {
			t.Errorf("%+v, %v; want index %d", got, err, shown)
		}
		time.Sleep(time.Minute)
	})
}
