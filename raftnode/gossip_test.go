package raftnode

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	poll "rcd/internal/testing/await"
	"rcd/jepsen/bubble"
)

// move stops a host and starts it at another port, with changed addresses in its configuration.
func (r *rig) move(id, port string) {
	r.t.Helper()
	r.stop(id)
	r.hosts[id].addr = id + ":" + port
	r.start(id)
}

// knows reports whether a running host has the present address of every other one.
func (r *rig) knows(h *host) bool {
	members := h.node.Members()
	for _, m := range members {
		if m.Addr != r.hosts[m.ID].addr {
			return false
		}
	}
	return len(members) == len(r.hosts)
}

// write proposes until a leader answers. A leader that has not used the new address of one follower
// yet loses its majority when the other one restarts.
func (r *rig) write(text string) {
	r.t.Helper()
	poll.True(r.t, "a write "+text, func() bool {
		_, _, err := r.leader().node.Propose(context.Background(), []byte(text))
		return err == nil
	})
}

func (r *rig) allKnow() {
	r.t.Helper()
	poll.True(r.t, "every address on every host", func() bool {
		for _, h := range r.hosts {
			if !r.knows(h) {
				return false
			}
		}
		return true
	})
}

// Each host has the new address of one other. After that, it finds them without any.
func TestControllersFindEachOtherAfterAllAddressesHaveChanged(t *testing.T) {
	contacts := map[string][]Peer{}
	virtual(t, func(c *Config, _ *Deps) {
		if len(contacts) > 0 {
			c.BootstrapExpect, c.Join = 0, contacts[c.NodeID]
		}
	}, three, func(t *testing.T, r *rig) {
		r.startAll()
		r.leader().propose(t, "first")
		for _, id := range three {
			r.stop(id)
		}
		contacts["c1"], contacts["c2"], contacts["c3"] = []Peer{{"c2", "c2:7002"}}, []Peer{{"c3", "c3:7002"}}, []Peer{{"c1", "c1:7002"}}
		for _, id := range three {
			r.move(id, "7002")
		}
		begun := time.Now()
		r.leader().propose(t, "second")
		t.Logf("a write after %v", time.Since(begun))
		r.allKnow()
		for _, id := range three {
			r.stop(id)
			contacts[id] = nil
		}
		for _, id := range three {
			r.start(id)
		}
		r.leader().propose(t, "third")
	})
}

// The hosts get new addresses while the controllers run. Until its restart, each of them reports the former
// one to those that have restarted before.
func TestControllersFindEachOtherAfterTheirHostsHaveMoved(t *testing.T) {
	contacts := map[string][]Peer{}
	virtual(t, func(c *Config, _ *Deps) {
		if len(contacts) > 0 {
			c.BootstrapExpect, c.Join = 0, contacts[c.NodeID]
		}
	}, three, func(t *testing.T, r *rig) {
		r.startAll()
		r.leader().propose(t, "first")
		r.allKnow()
		for _, id := range three {
			r.net.(*bubble.Network).Readdress(id+":7001", id+":7002")
		}
		contacts["c1"], contacts["c2"], contacts["c3"] = []Peer{{"c2", "c2:7002"}}, []Peer{{"c3", "c3:7002"}}, []Peer{{"c1", "c1:7002"}}
		for _, id := range three {
			r.move(id, "7002")
			time.Sleep(2 * time.Second)
		}
		r.write("second")
		r.allKnow()
	})
}

// The others follow a host that moves, also if they could not reach it for a while. Silence has no
// effect on the members and their addresses.
func TestControllersMoveOneAfterTheOther(t *testing.T) {
	virtual(t, func(c *Config, deps *Deps) {
		if _, formed := Stored(c.Dir); formed != "" {
			c.BootstrapExpect, c.Join = 0, nil
		}
		c.Build = "1.4"
	}, three, func(t *testing.T, r *rig) {
		r.startAll()
		r.leader()
		for _, id := range three {
			r.move(id, "7002")
			r.write("after " + id)
			r.allKnow()
		}
		r.net.Isolate("c3")
		r.leader("c3").propose(t, "without c3")
		time.Sleep(time.Minute)
		if !r.knows(r.hosts["c1"]) {
			t.Errorf("c1 has forgotten a controller: %+v", r.hosts["c1"].node.Members())
		}
		r.move("c3", "7003")
		r.allKnow()
		if m := r.hosts["c1"].node.Members()[2]; m.ID != "c3" || m.Build != "1.4" {
			t.Errorf("%+v", m)
		}
	})
}

// A damaged file costs a search. The address of an emptied controller is not that of its successor.
func TestStoredAddressesAreOnlyAHint(t *testing.T) {
	growing(t, func(t *testing.T, r *rig) {
		r.joinAs("c2")
		r.allStored("c1", "c2")
		r.stop("c2")
		r.remove("c2")
		r.wipe("c2")
		r.hosts["c2"].addr = "c2:7002"
		r.joinAs("c2")
		if addr := r.hosts["c1"].node.Address("c2"); addr != "c2:7002" {
			t.Errorf("c2 is at %s", addr)
		}
		r.stop("c1")
		if err := os.WriteFile(filepath.Join(r.hosts["c1"].dir, reportsFile), []byte("{"), 0o600); err != nil {
			t.Fatal(err)
		}
		r.start("c1")
		r.leader().propose(t, "second")
	})
}

// allStored waits until the file of a host contains another one.
func (r *rig) allStored(id, other string) {
	r.t.Helper()
	poll.True(r.t, "stored address of "+other, func() bool {
		var stored map[string]report
		data, err := os.ReadFile(filepath.Join(r.hosts[id].dir, reportsFile))
		return err == nil && json.Unmarshal(data, &stored) == nil && stored[other].Address != ""
	})
}

func TestTheRackOfAStoppedControllerStaysKnown(t *testing.T) {
	virtual(t, func(c *Config, _ *Deps) { c.Rack = "rack of " + c.NodeID }, three, func(t *testing.T, r *rig) {
		rackOfC3 := func() string {
			for _, m := range r.hosts["c1"].node.Members() {
				if m.ID == "c3" {
					return m.Rack
				}
			}
			return ""
		}
		r.startAll()
		poll.True(t, "the rack from the configuration", func() bool { return rackOfC3() == "rack of c3" })
		r.hosts["c3"].node.SetRack("010")
		poll.True(t, "the changed rack in the file", func() bool {
			return loadReports(r.hosts["c1"].node.config.Dir, report{}, r.hosts["c1"].node.logger).byID["c3"].Rack == "010"
		})
		for _, id := range three {
			r.stop(id)
		}
		r.start("c1")
		poll.True(t, "the stored rack", func() bool { return rackOfC3() == "010" })
		r.start("c3")
		poll.True(t, "the rack after a restart", func() bool { return rackOfC3() == "rack of c3" })
	})
}
