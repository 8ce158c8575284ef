package api

import (
	"context"
	"errors"
	"strings"
	"testing"

	"rcd/wire"
)

func (n *node) Snapshot(context.Context) (wire.Snapshot, error) {
	if n.Leader().ID == "" {
		return wire.Snapshot{}, errors.New("no leader confirms the lease table")
	}
	return wire.Snapshot{Node: n.id, Index: n.cluster.machine.Index(), First: 1, Backup: "/backups/" + n.id}, nil
}

func (n *node) RecordBackup() {}

func TestTheControllerThatReceivesTheRequestWritesTheSnapshot(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		if got := decode[wire.Snapshot](t, n.ask("POST", "/v1/raft/snapshot", "", 200)); got.Node != "c2" || got.First != 1 || got.Backup != "/backups/c2" {
			t.Errorf("%+v", got)
		}
		c.lead("")
		resp, raw := n.do("POST", "/v1/raft/snapshot", adminToken, "")
		wantError(t, resp, raw, 409, wire.CodeSnapshotFailed)
	})
}

func TestStatusNamesTheLeaderThatCannotReadItsSnapshot(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		for id, n := range c.nodes {
			n.peer = &wire.RaftPeer{ID: id, Voter: true, LastLog: 9000, Applied: 9000}
		}
		c.nodes["c3"].peer.LastLog, c.nodes["c3"].peer.Applied = 10, 10
		wantStatus(t, c.nodes["c2"], wire.Degraded, "controller_behind")
		c.nodes["c1"].peer.Alarms = []wire.Alarm{{Code: wire.AlarmSnapshot, Headline: "the leader cannot read", Message: "the leader cannot read"}}
		s := wantStatus(t, c.nodes["c2"], wire.Degraded, wire.AlarmSnapshot)
		if q := s.Controllers; q.Reachable != q.Needed || !strings.HasSuffix(s.Problems[0].Command, " c1") {
			t.Errorf("want that no other controller may fail, got %+v", s)
		}
	})
}
