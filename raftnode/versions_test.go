package raftnode

import (
	"strings"
	"testing"
	"time"

	"rcd/internal/net/mux"
	poll "rcd/internal/testing/await"
	"rcd/internal/version"
)

// poseAs makes a running host report a build and a protocol. Versions up to 0.10.0 report none.
func (h *host) poseAs(build string, protocol int) {
	reports := h.node.reports
	reports.mu.Lock()
	defer reports.mu.Unlock()
	reports.self.Build, reports.self.Protocol = build, protocol
	signal(reports.unsent)
}

func (h *host) refuses(id string) bool {
	for _, m := range h.node.Members() {
		if m.ID == id {
			return m.TooOld
		}
	}
	return false
}

func TestAnOldControllerReceivesNoEntriesUntilItIsUpgraded(t *testing.T) {
	virtual(t, nil, []string{"c1", "c2", "c3"}, func(t *testing.T, r *rig) {
		r.startAll()
		leader := r.leader()
		old := r.hosts["c3"]
		if old == leader {
			old = r.hosts["c2"]
		}
		oldID := old.node.config.NodeID
		old.poseAs("0.10.0", 0)
		time.Sleep(2*gossipInterval + 2*membershipInterval)
		r.write("new")
		time.Sleep(time.Minute)
		if old.state.count("new") != 0 || !leader.refuses(oldID) {
			t.Fatal("the leader still replicates to the old controller")
		}
		if !r.log.contains("has version 0.10.0") || !r.log.contains(version.UpgradeStep) {
			t.Error("the log lacks the version or the step")
		}
		old.poseAs("2027.1-lab", peerProtocol)
		poll.True(t, "the entry on the upgraded controller", func() bool { return old.state.count("new") > 0 })
	})
}

// The reports that a restarted controller has stored are those from before the upgrade.
func TestStoredVersionsCountUntilTheirControllersReportOthers(t *testing.T) {
	virtual(t, nil, []string{"c1", "c2", "c3"}, func(t *testing.T, r *rig) {
		r.startAll()
		r.write("before")
		for _, h := range r.hosts {
			h.poseAs("1.0.0", 0)
		}
		time.Sleep(3 * gossipInterval)
		c2 := r.hosts["c2"].node.identity.Self()
		for id := range r.hosts {
			r.stop(id)
		}
		c1 := r.start("c1").node
		for kind, refused := range map[mux.Type]bool{mux.Raft: true, mux.Forward: true, mux.FromFollower: true, mux.Calls: true, mux.Members: false, mux.Admin: false} {
			if err := c1.identity.Check(kind, c2); (err != nil) != refused || (refused && !strings.Contains(err.Error(), "1.0.0")) {
				t.Errorf("%s: got %v, want a refusal: %t", kind, err, refused)
			}
		}
		r.start("c2")
		r.start("c3")
		r.write("after")
		poll.True(t, "the entry on every controller", func() bool {
			return r.hosts["c1"].state.count("after") > 0 && r.hosts["c2"].state.count("after") > 0 && r.hosts["c3"].state.count("after") > 0
		})
	})
}
