package raftnode

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"rcd/fsm/command"
	"rcd/internal/net/mux"
	poll "rcd/internal/testing/await"
	"rcd/jepsen/bubble"
)

func entries(from, to uint64, size int) (out []*raft.Log) {
	for i := from; i <= to; i++ {
		out = append(out, &raft.Log{Index: i, Term: 1, Data: make([]byte, size)})
	}
	return out
}

func TestOpenErrorsNameTheLogStore(t *testing.T) {
	dir := t.TempDir()
	s, err := openLogStore(dir)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := openLogStore(dir); !errors.Is(err, ErrLogStore) || !strings.Contains(err.Error(), "in use") {
		t.Errorf("second open: %v", err)
	}
	if err := errors.Join(s.StoreLogs(entries(1, 500, 200)), s.Close()); err != nil {
		t.Fatal(err)
	}
	good, err := os.ReadFile(logPath(dir))
	if err != nil {
		t.Fatal(err)
	}
	page := os.Getpagesize()
	for name, damage := range map[string]func([]byte) []byte{
		"no pages":   func(b []byte) []byte { return b[:page/2] },
		"truncated":  func(b []byte) []byte { return b[:3*page] },
		"meta pages": func(b []byte) []byte { return append(make([]byte, 2*page), b[2*page:]...) },
		"all but the meta pages": func(b []byte) []byte {
			for i := 2 * page; i < len(b); i++ {
				b[i] = 0xA5
			}
			return b
		},
	} {
		if err := os.WriteFile(logPath(dir), damage(append([]byte{}, good...)), 0o600); err != nil {
			t.Fatal(err)
		}
		s, err := openLogStore(dir)
		if err == nil {
			s.Close()
		}
		if !errors.Is(err, ErrLogStore) || !strings.Contains(err.Error(), logPath(dir)) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestSnapshotByBytesOfLog(t *testing.T) {
	virtual(t, single, []string{"c1"}, func(t *testing.T, r *rig) {
		r.start("c1")
		h := r.leader()
		for range snapshotLogBytes / command.MaxCommandBytes {
			h.propose(t, strings.Repeat("x", command.MaxCommandBytes))
		}
		poll.True(t, "a snapshot", func() bool { return h.node.Stats().SnapshotIndex > 0 })
	})
}

func TestDeadlinesOfRaftCountFromTheLastProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		s := &streams{timeout: time.Second, conns: map[*raftConn]struct{}{}}
		c := &raftConn{Conn: near, owner: s, lost: func() {}}
		const chunks = 10
		go func() {
			buf := make([]byte, writeChunk)
			for range chunks { // a slow link with one chunk in 0.9 s
				time.Sleep(900 * time.Millisecond)
				for read := 0; read < len(buf); {
					n, err := far.Read(buf[read:])
					if err != nil {
						t.Error(err)
						return
					}
					read += n
				}
			}
			time.Sleep(900 * time.Millisecond)
			far.Write([]byte("k"))
		}()
		c.SetDeadline(time.Now().Add(time.Second))
		if n, err := c.Write(make([]byte, chunks*writeChunk)); n != chunks*writeChunk || err != nil {
			t.Fatalf("wrote %d, %v", n, err)
		}
		if _, err := c.Read(make([]byte, 1)); err != nil {
			t.Errorf("the response: %v", err)
		}
		start := time.Now()
		c.SetDeadline(time.Now().Add(time.Minute)) // as for a large snapshot
		if _, err := c.Write(make([]byte, writeChunk)); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(start) != time.Second {
			t.Errorf("a dead link was detected after %v: %v", time.Since(start), err)
		}
		c.Close()
		far.Close()
	})
}

func TestOnlyAPeerReportsALostConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := 0
		open := func() (*raftConn, net.Conn) {
			near, far := net.Pipe()
			s := &streams{timeout: time.Second, conns: map[*raftConn]struct{}{}}
			return &raftConn{Conn: near, owner: s, lost: func() { lost++ }}, far
		}
		c, _ := open()
		c.SetReadDeadline(time.Now().Add(time.Second))
		c.Read(make([]byte, 1))
		c.Close()
		c.Read(make([]byte, 1))
		if lost != 0 {
			t.Error("a timeout or a local close was reported as a close by the peer")
		}
		c, far := open()
		far.Close()
		c.Read(make([]byte, 1))
		if lost != 1 {
			t.Error("a close by the peer was not reported")
		}
	})
}

func TestMachineWaitsForAnIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &machine{}
		m.advance(5)
		if err := m.wait(t.Context(), 5); err != nil {
			t.Error(err)
		}
		reached := make(chan error, 1)
		go func() { reached <- m.wait(t.Context(), 7) }()
		synctest.Wait()
		m.advance(6)
		synctest.Wait()
		if len(reached) != 0 {
			t.Error("woke too early")
		}
		m.advance(8) // a restore skips indexes
		if err := <-reached; err != nil {
			t.Error(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := m.wait(ctx, 9); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
	})
}

func TestHaltedMachineAppliesAndSavesNothingMore(t *testing.T) {
	entry := func(index uint64, text string) *raft.Log {
		data, err := command.EncodeEntry(1, 0, [][]byte{[]byte(text)})
		if err != nil {
			t.Fatal(err)
		}
		return &raft.Log{Index: index, Term: 1, Data: data}
	}
	state, halts := newTally(), 0
	m := &machine{
		inner: state, onHalt: func(error) { halts++ }, logger: discard, early: newEarly(nil),
	}
	m.Apply(entry(1, beginPrefix))
	if got := m.Apply(entry(2, "a")).(applied); got.err != nil || len(got.results) != 1 {
		t.Fatalf("%+v", got)
	}
	for index, text := range []string{"poison", "b", "poison"} {
		if got := m.Apply(entry(uint64(index)+3, text)).(applied); !errors.Is(got.err, ErrHalted) {
			t.Errorf("%s: %+v", text, got)
		}
	}
	if halts != 1 || state.count("b") != 0 || m.current() != 2 {
		t.Errorf("halted %d times, b applied %d times, index %d", halts, state.count("b"), m.current())
	}
	if _, err := m.Snapshot(); !errors.Is(err, ErrHalted) {
		t.Errorf("snapshot: %v", err)
	}
}

// TestOldResponsesDoNotConfirmALeader: a process that was suspended finds responses in its sockets
// that are older than the next leader.
func TestOldResponsesDoNotConfirmALeader(t *testing.T) {
	now := time.Now()
	tr := &transport{acks: map[string]ack{
		"c2": {term: 3, sentAt: now.Add(-time.Millisecond), accepted: true},
		"c3": {term: 3, sentAt: now, accepted: true},
		"c4": {term: 2, sentAt: now.Add(time.Second), accepted: true},
		"c5": {term: 3, sentAt: now.Add(time.Second), accepted: false},
	}}
	if n := tr.ackedSince([]string{"c2", "c3", "c4", "c5", "c6"}, 3, now); n != 1 {
		t.Errorf("%d peers confirm, want only c3", n)
	}
}

// TestAnUnreadableSnapshotIsAnError: raft would use the previous snapshot, for which the
// log is missing, and panic.
func TestAnUnreadableSnapshotIsAnError(t *testing.T) {
	r := newRig(t, func(c *Config, d *Deps) {
		single(c, d)
		c.TrailingLogs = 1
	}, "c1")
	r.start("c1")
	h := r.leader()
	for range 2 {
		for range 2 * 64 {
			h.propose(t, "x")
		}
		if err := h.node.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	newest := h.node.Stats().SnapshotIndex
	deps, config := h.node.deps, h.node.config
	r.stop("c1")
	files, err := filepath.Glob(filepath.Join(raftDir(h.dir), "snapshots", fmt.Sprintf("*-%d-*", newest), "state.bin"))
	if err != nil || len(files) != 1 {
		t.Fatalf("%v, %v", files, err)
	}
	if err := os.WriteFile(files[0], []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	deps.StateMachine = newTally()
	port := bubble.NewNetwork()
	inner, err := port.Listen("c1:1")
	if err != nil {
		t.Fatal(err)
	}
	l := mux.NewListener(inner, mux.Config{Keyring: testKeyring(t, "c1"), Self: deps.Identity.Self})
	defer l.Close()
	deps.Streams = l
	if n, err := Open(config, deps); err == nil {
		n.Close()
		t.Error("it started")
	} else if !strings.Contains(err.Error(), h.dir) || !strings.Contains(err.Error(), "rejoin as a new node") {
		t.Errorf("got %v", err)
	}
}

var discard = slog.New(slog.DiscardHandler)

// TestANodeThatRestartsOftenTakesSnapshots: raft checks the number of entries only minutes after the start.
func TestANodeThatRestartsOftenTakesSnapshots(t *testing.T) {
	virtual(t, single, []string{"c1"}, func(t *testing.T, r *rig) {
		h := r.start("c1")
		r.leader()
		add := func() {
			entry, err := command.EncodeEntry(0, 1, [][]byte{[]byte("x")}) // without effect
			var last raft.ApplyFuture
			for range snapshotThreshold/2 + 1 {
				last = h.node.running().raft.Apply(entry, 0)
			}
			if err = errors.Join(err, last.Error()); err != nil {
				t.Fatal(err)
			}
		}
		add()
		r.stop("c1")
		h = r.start("c1")
		r.leader()
		add()
		time.Sleep(2 * snapshotCheckInterval)
		if h.node.running().counter("last_snapshot_index") == 0 {
			t.Error("no snapshot")
		}
	})
}
