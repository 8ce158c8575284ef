package raftnode

import (
	"os"
	"path/filepath"
	"testing"

	poll "rcd/internal/testing/await"
)

func TestALeaderReplacesDeletedSnapshots(t *testing.T) {
	for name, pattern := range map[string]string{"contents": "snapshots/*", "directory": "snapshots", "metadata": "snapshots/*/meta.json"} {
		t.Run(name, func(t *testing.T) {
			virtual(t, fewLogs, three, func(t *testing.T, r *rig) {
				leader, follower := lagging(t, r)
				paths, err := filepath.Glob(filepath.Join(raftDir(leader.dir), pattern))
				if err != nil || len(paths) == 0 {
					t.Fatalf("%v, %v", paths, err)
				}
				for _, path := range paths {
					if err := os.RemoveAll(path); err != nil {
						t.Fatal(err)
					}
				}
				r.start(follower.id)
				poll.True(t, "a follower that is up to date", func() bool { return follower.state.count("x") == 2*64 })
				if now := r.leader(); now != leader || leader.node.Health().Snapshot != nil {
					t.Errorf("%s leads, and the health of %s is %+v", now.id, leader.id, leader.node.Health())
				}
			})
		})
	}
}

func TestALeaderThatCannotReplaceItsSnapshotsReportsThatAndTransfersLeadership(t *testing.T) {
	virtual(t, fewLogs, three, func(t *testing.T, r *rig) {
		leader, follower := lagging(t, r)
		dir := filepath.Join(raftDir(leader.dir), "snapshots")
		if err := os.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(dir, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		r.start(follower.id)
		poll.True(t, "a report of the leader", func() bool { return leader.node.Health().Snapshot != nil })
		poll.True(t, "a follower that is up to date", func() bool { return follower.state.count("x") == 2*64 })
		if h := leader.node.Health(); r.leader() == leader || h.Snapshot != nil || h.Reason == "" {
			t.Errorf("%s leads, and the health of %s is %+v", r.leader().id, leader.id, h)
		}
	})
}
