package raftnode

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"rcd/fsm/command"
	poll "rcd/internal/testing/await"
	"rcd/jepsen/bubble"
)

const (
	// manyEntries is the length of a log that c1 and c2 have, and c3 does not.
	manyEntries = 50_000
	// slowLink is a rate in bytes per second at which the log and the snapshot take longer than any timeout.
	slowLink = 64 << 10
)

func manyText(i int) string { return fmt.Sprintf("%07d%060d", i, 0) }

// behind starts a cluster of which c1 and c2 have manyEntries more than c3, which has a slow link and is
// stopped.
func behind(t *testing.T, r *rig) (leader, follower *host) {
	t.Helper()
	r.startAll()
	r.agree()
	for _, id := range three {
		r.stop(id)
	}
	r.extend("c2") // it was stopped later than c1, so it has all entries
	data, err := os.ReadFile(logPath(r.hosts["c2"].dir))
	if err = errors.Join(err, os.WriteFile(logPath(r.hosts["c1"].dir), data, 0o600)); err != nil {
		t.Fatal(err)
	}
	r.start("c1")
	r.start("c2")
	r.net.(*bubble.Network).Limit("c3", slowLink)
	return r.leader(), r.hosts["c3"]
}

// extend adds manyEntries to the log of a stopped host.
func (r *rig) extend(id string) {
	r.t.Helper()
	store, err := openLogStore(r.hosts[id].dir)
	if err != nil {
		r.t.Fatal(err)
	}
	last, err := store.LastIndex()
	var end raft.Log
	if err = errors.Join(err, store.GetLog(last, &end)); err != nil {
		r.t.Fatal(err)
	}
	var logs []*raft.Log
	add := func(text string) {
		data, err := command.EncodeEntry(end.Term, 0, [][]byte{[]byte(text)})
		if err != nil {
			r.t.Fatal(err)
		}
		last++
		logs = append(logs, &raft.Log{Index: last, Term: end.Term, Type: raft.LogCommand, Data: data})
	}
	add(beginPrefix)
	for i := range manyEntries {
		add(manyText(i))
	}
	if err := errors.Join(store.StoreLogs(logs), store.Close()); err != nil {
		r.t.Fatal(err)
	}
}

// writing proposes a text per second until stop is called, which returns how many were accepted.
func (h *host) writing(t *testing.T, size int) (stop func() int) {
	ctx, cancel := context.WithCancel(t.Context())
	accepted := make(chan int, 1)
	go func() {
		n := 0
		for ctx.Err() == nil {
			if _, _, err := h.node.Propose(context.Background(), []byte(strings.Repeat("w", size))); err != nil {
				t.Errorf("write %d: %v", n, err)
			}
			n++
			time.Sleep(time.Second)
		}
		accepted <- n
	}()
	return func() int { cancel(); return <-accepted }
}

// reaches waits up to an hour, because the link is slow, and returns how long it took.
func reaches(t *testing.T, what string, done func() bool) time.Duration {
	t.Helper()
	start := time.Now()
	poll.Poll{Timeout: time.Hour, Interval: 100 * time.Millisecond}.True(t, what, done)
	return time.Since(start)
}

// TestAControllerFarBehindCatchesUpOverASlowLink: it first receives entries, then a snapshot because the leader
// has deleted the next ones, and is killed during both.
func TestAControllerFarBehindCatchesUpOverASlowLink(t *testing.T) {
	allLogs := func(c *Config, _ *Deps) { c.TrailingLogs = 2 * manyEntries } // the leader takes its first snapshot soon
	virtual(t, allLogs, three, func(t *testing.T, r *rig) {
		leader, follower := behind(t, r)
		term := leader.term()
		stop := leader.writing(t, 100)
		restart := func() {
			r.kill(follower.id)
			r.stop(follower.id)
			r.start(follower.id)
		}
		r.start(follower.id)
		const some = manyEntries / 10
		reaches(t, "a part of the log", func() bool { return follower.node.Stats().LastIndex > some })
		restart()
		if last := follower.node.Stats().LastIndex; last <= some {
			t.Errorf("after the restart, its log ends at %d", last)
		}
		reaches(t, "more of the log", func() bool { return follower.node.Stats().LastIndex > 2*some })
		config := leader.node.running().raft.ReloadableConfig()
		config.TrailingLogs = defaultTrailingLogs
		if err := errors.Join(leader.node.running().raft.ReloadConfig(config), leader.node.Snapshot(t.Context())); err != nil {
			t.Fatal(err)
		}
		partial := func() bool {
			files, err := filepath.Glob(filepath.Join(raftDir(follower.dir), "snapshots", "*.tmp", "state.bin"))
			if err != nil || len(files) == 0 {
				return false
			}
			info, err := os.Stat(files[0])
			return err == nil && info.Size() > 1<<20
		}
		reaches(t, "a part of the snapshot", partial)
		restart()
		took := reaches(t, "the current state", func() bool { return follower.state.Index() >= leader.state.Index() })
		t.Logf("caught up after %v", took)
		written := stop()
		r.agree()
		if n := follower.state.count(strings.Repeat("w", 100)); n != written {
			t.Errorf("it has %d of %d new entries", n, written)
		}
		for i := range manyEntries {
			if n := follower.state.count(manyText(i)); n != 1 {
				t.Fatalf("entry %d was applied %d times", i, n)
			}
		}
		if now := r.leader(); now != leader || now.term() != term || leader.node.Health().GivenUp.Reason != "" {
			t.Errorf("leadership moved to %s in term %d, %+v", now.id, now.term(), leader.node.Health())
		}
	})
}

// grow writes a snapshot for which a slow link needs longer than any timeout.
func (h *host) grow(t *testing.T) {
	t.Helper()
	for i := range 50 {
		h.propose(t, fmt.Sprintf("%d%060000d", i, 0))
	}
	if err := h.node.Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// TestASnapshotIsNotSentAgainAndAgain: while a follower receives a snapshot, the leader writes later ones. If it
// deleted the entries between them, the follower would need the next snapshot, and so on.
func TestASnapshotIsNotSentAgainAndAgain(t *testing.T) {
	virtual(t, fewLogs, three, func(t *testing.T, r *rig) {
		leader, follower := lagging(t, r)
		leader.grow(t)
		r.net.(*bubble.Network).Limit(follower.id, slowLink)
		stop := leader.writing(t, 100)
		defer stop()
		r.start(follower.id)
		start := time.Now()
		for follower.state.Index()+10 < leader.state.Index() {
			if time.Since(start) > 10*time.Minute {
				t.Fatalf("it is at entry %d, the leader at %d", follower.state.Index(), leader.state.Index())
			}
			time.Sleep(20 * time.Second)
			if err := leader.node.Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		t.Logf("caught up after %v", time.Since(start))
	})
}

// TestAFollowerVotesAfterTheLeaderVanishesDuringASnapshot: raft's main loop waits for the snapshot, and the other
// controller needs its vote.
func TestAFollowerVotesAfterTheLeaderVanishesDuringASnapshot(t *testing.T) {
	virtual(t, fewLogs, three, func(t *testing.T, r *rig) {
		leader, follower := lagging(t, r)
		leader.grow(t)
		network := r.net.(*bubble.Network)
		network.Limit(follower.id, slowLink)
		r.start(follower.id)
		time.Sleep(30 * time.Second)
		if follower.state.Index() >= leader.node.Stats().SnapshotIndex {
			t.Fatal("the snapshot has already arrived")
		}
		network.Limit(follower.id, 100<<20) // what the next leader sends must not wait for the rest of the snapshot
		network.Limit(leader.id, 0)
		start := time.Now()
		r.leader(leader.id)
		t.Logf("next leader after %v", time.Since(start))
	})
}

func TestUnfinishedSnapshotsOfAKilledProcessAreDeleted(t *testing.T) {
	r := newRig(t, single, "c1")
	unfinished := filepath.Join(raftDir(r.hosts["c1"].dir), "snapshots", "2-9-1.tmp")
	if err := errors.Join(os.MkdirAll(unfinished, 0o700), os.WriteFile(filepath.Join(unfinished, "state.bin"), []byte("x"), 0o600)); err != nil {
		t.Fatal(err)
	}
	r.start("c1")
	r.stop("c1")
	if _, err := os.Stat(unfinished); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("it still exists: %v", err)
	}
}

func TestTheLogAndTheSnapshotsOnDiskStayBounded(t *testing.T) {
	change := func(c *Config, d *Deps) {
		single(c, d)
		c.TrailingLogs = 20
	}
	virtual(t, change, []string{"c1"}, func(t *testing.T, r *rig) {
		r.start("c1")
		h := r.leader()
		const rounds = 30
		var sizes []int64
		for range rounds {
			for range 20 {
				h.propose(t, strings.Repeat("x", 60_000))
			}
			if err := h.node.Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
			size := int64(0)
			err := filepath.WalkDir(raftDir(h.dir), func(_ string, e fs.DirEntry, err error) error {
				if err != nil {
					return err
				}
				info, err := e.Info()
				if err == nil {
					size += info.Size()
				}
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
			sizes = append(sizes, size)
		}
		if before, after := slices.Max(sizes[rounds/3:2*rounds/3]), slices.Max(sizes[2*rounds/3:]); after > before {
			t.Errorf("the files grow from %d to %d bytes: %d", before, after, sizes)
		}
	})
}
