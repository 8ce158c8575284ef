package raftnode

import (
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"rcd/jepsen/bubble"
)

// The tests in this file check behavior of the hashicorp/raft library that this package relies on,
// and whose change no feature test would notice. DESIGN.md lists all such assumptions.

func TestDocumentedAssumptionsNameThisRaftVersionAndExistingTests(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	_, assumptions, _ := strings.Cut(read("DESIGN.md"), "## Assumptions about raft")
	version := regexp.MustCompile(`hashicorp/raft v\S+`).FindString(read("../go.mod"))
	if version == "" || !strings.Contains(assumptions, version+" ") {
		t.Errorf("check the assumptions in DESIGN.md for %q, and name that version there", version)
	}
	files, _ := filepath.Glob("*_test.go") // the pattern is valid
	var tests strings.Builder
	for _, name := range files {
		tests.WriteString(read(name))
	}
	for _, name := range regexp.MustCompile(`Test\w+`).FindAllString(assumptions, -1) {
		if !strings.Contains(tests.String(), "func "+name+"(") {
			t.Errorf("DESIGN.md names %s, which does not exist", name)
		}
	}
}

// A leader writes its entries to disk in the background, and storing a new term waits for those
// writes. So raft must store a later term before it responds to the new leader. Otherwise, the old
// leader could acknowledge entries that are not yet on its disk.
func TestRaftStoresALaterTermBeforeItResponds(t *testing.T) {
	const write = 100 * time.Millisecond
	var slow atomic.Value
	slow.Store("")
	change := func(c *Config, d *Deps) {
		d.Disk = func(op func() error) error {
			if slow.CompareAndSwap(c.NodeID, "") {
				time.Sleep(write)
			}
			return op()
		}
	}
	formed(t, 3, change, func(t *testing.T, r *rig) {
		old := r.leader()
		r.mustWrite(old, "before")
		next := r.others(old.id)[0].node.running().transport
		heartbeat := &raft.AppendEntriesRequest{
			RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(next.self), Addr: []byte(next.self)},
			Term:      old.node.running().raft.CurrentTerm() + 1,
		}
		slow.Store(old.id)
		begun := time.Now()
		go func() { _, _ = old.write("x", time.Second) }() // the write may succeed or fail
		time.Sleep(write / 10)
		err := next.NetworkTransport.AppendEntries(raft.ServerID(old.id), raft.ServerAddress(old.id), heartbeat, new(raft.AppendEntriesResponse))
		if took := time.Since(begun); err != nil || took < write {
			t.Errorf("it responded %v after the start of a write of %v: %v", took, write, err)
		}
	})
}

func TestRaftStoresItsTermWithTheKnownKey(t *testing.T) {
	formed(t, 3, nil, func(t *testing.T, r *rig) {
		node := r.leader().node
		stored, err := node.store.GetUint64(keyCurrentTerm)
		if term := node.running().raft.CurrentTerm(); err != nil || stored != term {
			t.Errorf("in term %d, the store has %d: %v", term, stored, err)
		}
	})
}

func TestUnfinishedSnapshotsOfRaftAreRecognized(t *testing.T) {
	dir := t.TempDir()
	store, err := raft.NewFileSnapshotStore(raftDir(dir), retainSnapshots, t.Output())
	if err != nil {
		t.Fatal(err)
	}
	_, transport := raft.NewInmemTransport("")
	sink, err := store.Create(raft.SnapshotVersionMax, 9, 2, raft.Configuration{}, 1, transport)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = sink.Cancel() }() // removeUnfinished has already deleted its files
	err = removeUnfinished(dir)
	if left, failed := os.ReadDir(filepath.Join(raftDir(dir), "snapshots")); len(left) > 0 || err != nil || failed != nil {
		t.Errorf("%v remain: %v", left, errors.Join(err, failed))
	}
}

func TestRaftLogsFailuresWithTheKnownWords(t *testing.T) {
	formed(t, 3, nil, func(t *testing.T, r *rig) {
		r.net.Kill(r.others(r.leader().id)[0].id)
		time.Sleep(time.Second)
		if !r.log.contains("raft: failed to heartbeat to") {
			t.Errorf("the log is:\n%s", r.log.text())
		}
	})
}

// deaf is a network whose peers read requests and never respond.
type deaf struct{ net.Listener }

func (deaf) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	near, far := net.Pipe()
	go func() { _, _ = io.Copy(io.Discard, far) }() // discards requests until near is closed
	return near, nil
}

// Raft must set a deadline for every request. raftConn, our wrapper for raft's connections, only
// extends existing deadlines, so a request without one could hang forever.
func TestRaftSetsADeadlineForEachRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener, err := bubble.NewNetwork().Listen("c1:7001")
		if err != nil {
			t.Fatal(err)
		}
		transport := raft.NewNetworkTransport(deaf{listener}, maxPool, time.Second, io.Discard)
		err = transport.AppendEntries("c2", "c2", new(raft.AppendEntriesRequest), new(raft.AppendEntriesResponse))
		if closed := transport.Close(); closed != nil || err == nil || !strings.Contains(err.Error(), os.ErrDeadlineExceeded.Error()) {
			t.Errorf("a request without a response returned %v; Close returned %v", err, closed)
		}
	})
}

func TestAReadDoesNotWaitForTheNextHeartbeat(t *testing.T) {
	formed(t, 3, nil, func(t *testing.T, r *rig) {
		leader := r.leader()
		r.mustWrite(leader, "before")
		begun := time.Now()
		for range 10 {
			if _, err := leader.node.Read(t.Context(), Linearizable); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(begun); took >= leader.node.config.heartbeat()/10 {
			t.Errorf("ten reads took %v of virtual time", took)
		}
	})
}
