package raftnode

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rcd/internal/net/mux"
	poll "rcd/internal/testing/await"
)

func TestOnlyTheBestSurvivorWithoutAMajorityIsRecovered(t *testing.T) {
	survivor := func(id string, state MemberState, index uint64) Survivor {
		return Survivor{ID: id, Voter: true, State: state, Last: LastEntry{Term: 7, Index: index}}
	}
	self := survivor("c1", StateStopped, 4790)
	gone := []Survivor{survivor("c3", StateUnreachable, 0), survivor("c4", StateEmptied, 0), survivor("c5", StateHalted, 0)}
	other := func(change func(*Survivor)) []Survivor {
		c2 := survivor("c2", StateRunning, 4790)
		change(&c2)
		return append([]Survivor{self, c2}, gone...)
	}
	for _, test := range []struct {
		name    string
		members []Survivor
		want    error
		text    string
	}{
		{"the only one", append([]Survivor{self}, gone...), nil, ""},
		{"the same log", other(func(*Survivor) {}), nil, ""},
		{"a shorter log", other(func(m *Survivor) { m.Last.Index-- }), nil, ""},
		{"more entries of an earlier term", other(func(m *Survivor) { m.Last = LastEntry{Term: 6, Index: 9000} }), nil, ""},
		{"a longer log", other(func(m *Survivor) { m.Last.Index = 4812 }), ErrShorterLog,
			"c2 has entry 4812 of term 7, but c1 only entry 4790 of term 7; run rcd recover on c2"},
		{"a later term", other(func(m *Survivor) { m.Last = LastEntry{Term: 8, Index: 4000} }), ErrShorterLog, "run rcd recover on c2"},
		{"a longer log without a vote", other(func(m *Survivor) { m.Voter, m.Last.Index = false, 4812 }), ErrShorterLog, "run rcd recover on c2"},
		{"recovered before", other(func(m *Survivor) { m.State = StateRecovered }), ErrMajority, "c2 continues the cluster"},
		{"a majority", []Survivor{self, survivor("c2", StateRunning, 4812), gone[0]}, ErrMajority, "2 of 3 voters are available, which is a majority (running: c2); start c1"},
		{"half of the voters", []Survivor{self, survivor("c2", StateRunning, 4790), gone[0], gone[1]}, nil, ""},
		{"alone", []Survivor{self}, ErrMajority, "start c1"},
	} {
		r := Recovery{dir: "/data", identity: &Identity{}, Members: test.members}
		err := r.Check()
		if !errors.Is(err, test.want) || err != nil && !strings.Contains(err.Error(), test.text) {
			t.Errorf("%s: %v, want %v with %q", test.name, err, test.want, test.text)
		}
	}
	older := Recovery{identity: &Identity{}, Members: other(func(m *Survivor) { m.Last = LastEntry{} })}
	if err := older.Check(); err == nil || !strings.Contains(err.Error(), "c2 runs an older version") {
		t.Errorf("the last entry of c2 is unknown: %v", err)
	}
}

// recovery opens the data directory of a stopped host and queries the others.
func (r *rig) recovery(id string) *Recovery {
	r.t.Helper()
	recovery, err := OpenRecovery(r.hosts[id].dir)
	if err != nil {
		r.t.Fatal(err)
	}
	recovery.Query(r.t.Context(), &mux.Dialer{TLS: testKeyring(r.t, id).Client(), DialContext: r.net.Dialer(id)})
	return recovery
}

func (r *rig) stopAll() {
	for id := range r.hosts {
		r.stop(id)
	}
}

// recover recovers a stopped host, which must be possible, and starts it.
func (r *rig) recover(id string) *host {
	r.t.Helper()
	recovery := r.recovery(id)
	if err := errors.Join(recovery.Check(), recovery.Recover(), recovery.Close()); err != nil {
		r.t.Fatal(err)
	}
	return r.start(id)
}

func TestRecoveredControllerContinuesAndOldMembersHalt(t *testing.T) {
	virtual(t, nil, three, func(t *testing.T, r *rig) {
		r.startAll()
		r.leader().propose(t, "before")
		poll.True(t, "c3 to have the entry", func() bool { return r.hosts["c3"].state.count("before") == 1 })
		if _, err := OpenRecovery(r.hosts["c3"].dir); !errors.Is(err, ErrLogStore) || !strings.Contains(err.Error(), "in use") {
			t.Errorf("while the controller runs: %v", err)
		}
		r.stop("c3")
		running := r.recovery("c3")
		if err := running.Check(); !errors.Is(err, ErrMajority) {
			t.Errorf("while the others run: %v, members %+v", err, running.Members)
		}
		running.Close()
		r.stopAll()
		c3 := r.recover("c3")
		r.leader().propose(t, "after")
		if c3.state.count("before") != 1 || c3.state.count("after") != 1 {
			t.Errorf("the state is %+v", c3.state.Count)
		}
		// An agent may have seen entries that are lost.
		if err := c3.node.WaitIndex(t.Context(), 1<<40); err != nil {
			t.Errorf("wait for a lost entry: %v", err)
		}
		term := c3.node.Leader().Term

		// The two others would have a majority of the old cluster.
		c1, c2 := r.start("c1"), r.start("c2")
		for _, h := range []*host{c1, c2} {
			poll.True(t, h.id+" to halt", func() bool {
				s := h.node.Status()
				return s.State == Halted && strings.Contains(s.Detail, "without "+h.id) && strings.Contains(s.Detail, "rcd join")
			})
		}
		c3.propose(t, "undisturbed")
		if got := c3.node.Leader().Term; got != term {
			t.Errorf("the old members caused an election: term %d, then %d", term, got)
		}
		r.stop("c1")
		if _, err := OpenRecovery(c1.dir); !errors.Is(err, ErrHalted) {
			t.Errorf("an old member can be recovered: %v", err)
		}

		// Both can join again under their old IDs, and also survive the loss of c3.
		cluster := c3.node.identity.Self().ClusterID
		r.config = func(c *Config, _ *Deps) {
			c.Join, c.BootstrapExpect, c.JoinCluster = nil, 0, JoinCluster{cluster, []string{"c3:7001"}}
		}
		for _, id := range []string{"c1", "c2"} {
			r.wipe(id)
			h := r.start(id)
			poll.True(t, id+" to have the log", func() bool { return h.state.count("undisturbed") == 1 && h.state.count("before") == 1 })
			r.promote(id)
		}
		r.awaitVote("c2", "c1")
		r.kill("c3")
		r.leader("c3").propose(t, "last")
	})
}

func TestSurvivorsCompareTheirLogs(t *testing.T) {
	virtual(t, nil, []string{"c1", "c2", "c3", "c4", "c5"}, func(t *testing.T, r *rig) {
		r.startAll()
		if leader := r.leader(); leader.id == "c1" {
			r.stop("c1") // transfers leadership
		} else {
			leader.propose(t, "all have it")
			r.stop("c1")
		}
		r.leader("c1").propose(t, "c1 does not have it")
		c2 := r.hosts["c2"]
		poll.True(t, "c2 to have the entry", func() bool { return c2.state.count("c1 does not have it") == 1 })
		incarnation := c2.node.identity.Self().Incarnation
		r.stopAll()

		// c2 has moved. Its new address is not in the configuration of raft.
		r.hosts["c2"].addr = "c2:7002"
		stored, err := json.Marshal(map[string]report{"c2": {Incarnation: incarnation, Address: "c2:7002"}})
		if err == nil {
			err = os.WriteFile(filepath.Join(r.hosts["c1"].dir, reportsFile), stored, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		r.start("c2")
		behind := r.recovery("c1")
		if err := behind.Check(); !errors.Is(err, ErrShorterLog) || !strings.Contains(err.Error(), "run rcd recover on c2") {
			t.Errorf("the wrong survivor: %v", err)
		}
		behind.Close()
		r.stop("c2")
		r.recover("c2")
		if r.leader().state.count("c1 does not have it") != 1 {
			t.Error("an entry is lost")
		}
		late := r.recovery("c1")
		if err := late.Check(); !errors.Is(err, ErrMajority) || !strings.Contains(err.Error(), "c2 continues the cluster") {
			t.Errorf("a second recovery: %v", err)
		}
		late.Close()
	})
}

// A recovery can be interrupted before and after it has changed the log.
func TestInterruptedRecoveryCanBeRepeated(t *testing.T) {
	for _, logged := range []bool{false, true} {
		virtual(t, nil, three, func(t *testing.T, r *rig) {
			r.startAll()
			r.leader().propose(t, "before")
			poll.True(t, "c3 to have the entry", func() bool { return r.hosts["c3"].state.count("before") == 1 })
			r.stopAll()
			first := r.recovery("c3")
			err := first.identity.update(func(rec *record) { rec.Recovering = first.next })
			if err == nil && logged {
				err = first.appendConfiguration()
			}
			if err = errors.Join(err, first.Close()); err != nil {
				t.Fatal(err)
			}
			if _, err := LoadIdentity(r.hosts["c3"].dir, "c3"); !errors.Is(err, ErrIdentity) || !strings.Contains(err.Error(), "rcd recover") {
				t.Errorf("the controller can start: %v", err)
			}
			c3 := r.recover("c3")
			r.leader().propose(t, "after")
			if got := c3.node.identity.Self().Generation; got != first.next || c3.state.count("before") != 1 {
				t.Errorf("generation %d, want %d; state %+v", got, first.next, c3.state.Count)
			}
		})
	}
}

// Two controllers of a cluster that are both recovered by mistake must not be in the same generation.
func TestEachSurvivorGetsAnotherGeneration(t *testing.T) {
	virtual(t, nil, three, func(t *testing.T, r *rig) {
		r.startAll()
		r.leader().propose(t, "before")
		for _, h := range r.hosts {
			poll.True(t, h.id+" to have the entry", func() bool { return h.state.count("before") == 1 })
		}
		r.stopAll()
		seen := map[uint64]string{firstGeneration: "the old cluster"}
		for _, id := range three {
			recovery := r.recovery(id)
			if other := seen[recovery.next]; other != "" {
				t.Errorf("%s gets the generation %d of %s", id, recovery.next, other)
			}
			seen[recovery.next] = id
			recovery.Close()
		}
	})
}
