package raftnode

import (
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// crashingStore loses every write after the first few, like the disk of a process that has died.
type crashingStore struct {
	raft.StableStore
	left int // writes until the crash; negative if writes were lost
}

func (s *crashingStore) survives() bool {
	s.left--
	return s.left >= 0
}

func (s *crashingStore) Set(key, value []byte) error {
	if !s.survives() {
		return nil
	}
	return s.StableStore.Set(key, value)
}

func (s *crashingStore) SetUint64(key []byte, value uint64) error {
	if !s.survives() {
		return nil
	}
	return s.StableStore.SetUint64(key, value)
}

// raftStarter is newRaft, or raft.NewRaft for the library alone, which is how 0.10.0 stores votes.
type raftStarter func(*raft.Config, raft.FSM, raft.LogStore, raft.StableStore, raft.SnapshotStore, raft.Transport) (*raft.Raft, error)

// candidacy is a request for a vote. The last entry of the candidate's log has the same index and
// term, lastEntry.
type candidacy struct {
	id              string
	term, lastEntry uint64
}

// writesPerVote counts the current term, the vote's term and its candidate.
const writesPerVote = 3

// askVoter runs c1 on a data directory for one request. It returns whether c1 granted its vote, and
// how many writes it attempted. Only the first crashAfter writes reach the disk.
func askVoter(t *testing.T, start raftStarter, dir string, c candidacy, crashAfter int) (granted bool, writes int) {
	t.Helper()
	store, err := openLogStore(dir)
	if err != nil {
		t.Fatal(err)
	}
	config := raft.DefaultConfig()
	config.LocalID, config.LogOutput = "c1", io.Discard
	config.HeartbeatTimeout, config.ElectionTimeout = time.Hour, time.Hour // c1 starts no election
	_, voter := raft.NewInmemTransport("c1")
	_, candidate := raft.NewInmemTransportWithTimeout(raft.ServerAddress(c.id), time.Minute)
	candidate.Connect("c1", voter)
	disk := &crashingStore{StableStore: store, left: crashAfter}
	running, err := start(config, &raft.MockFSM{}, store, disk, raft.NewInmemSnapshotStore(), voter)
	if err != nil {
		t.Fatal(errors.Join(err, store.Close()))
	}
	disk.left = crashAfter // raft rewrites its current term at startup
	var response raft.RequestVoteResponse
	err = candidate.RequestVote("c1", "c1", &raft.RequestVoteRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(c.id), Addr: []byte(c.id)},
		Term:      c.term, LastLogIndex: c.lastEntry, LastLogTerm: c.lastEntry,
	}, &response)
	if err := errors.Join(err, running.Shutdown().Error(), store.Close()); err != nil {
		t.Fatal(err)
	}
	return response.Granted, crashAfter - disk.left
}

// voterDir returns the data directory of c1, one of three voters. Its log ends with entry 2.
func voterDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	store, err := openLogStore(dir)
	if err != nil {
		t.Fatal(err)
	}
	var members raft.Configuration
	for _, id := range three {
		members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id)})
	}
	logs := []*raft.Log{
		{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(members)},
		{Index: 2, Term: 2, Type: raft.LogNoop},
	}
	if err := errors.Join(store.StoreLogs(logs), store.SetUint64(keyCurrentTerm, 2), store.Close()); err != nil {
		t.Fatal(err)
	}
	return dir
}

// appendEntry3 gives c1 an entry that makes candidates with a log of two entries stale.
func appendEntry3(t *testing.T, dir string) {
	t.Helper()
	store, err := openLogStore(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(store.StoreLog(&raft.Log{Index: 3, Term: 3, Type: raft.LogNoop}), store.Close()); err != nil {
		t.Fatal(err)
	}
}

var raftStarters = map[string]raftStarter{"this package": newRaft, "the library alone": raft.NewRaft}

func TestACrashDuringAVoteGivesAStaleCandidateNoVote(t *testing.T) {
	for name, restart := range raftStarters {
		for crashAfter := range writesPerVote + 1 {
			t.Run(fmt.Sprintf("%s restarts after %d writes", name, crashAfter), func(t *testing.T) {
				dir := voterDir(t)
				if granted, _ := askVoter(t, newRaft, dir, candidacy{"c2", 3, 2}, writesPerVote); !granted {
					t.Fatal("c2 got no vote in term 3, although its log was complete")
				}
				appendEntry3(t, dir)
				askVoter(t, newRaft, dir, candidacy{"c3", 4, 3}, crashAfter)
				if granted, _ := askVoter(t, restart, dir, candidacy{"c3", 3, 2}, writesPerVote); granted {
					t.Error("c3 got a vote in term 3, in which c1 voted for c2")
				}
				if granted, _ := askVoter(t, restart, dir, candidacy{"c2", 4, 2}, writesPerVote); granted {
					t.Error("c2 got a vote in term 4, although it lacks entry 3")
				}
				if granted, _ := askVoter(t, restart, dir, candidacy{"c3", 4, 3}, writesPerVote); !granted {
					t.Error("c3 got no vote in term 4, although its log is complete")
				}
			})
		}
	}
}

func TestAVoteSurvivesARestartAnUpgradeAndARollback(t *testing.T) {
	for before, start := range raftStarters {
		for after, restart := range raftStarters {
			t.Run(before+", then "+after, func(t *testing.T) {
				dir := voterDir(t)
				if granted, writes := askVoter(t, start, dir, candidacy{"c2", 3, 2}, writesPerVote); !granted || writes != writesPerVote {
					t.Fatalf("granted is %t after %d writes, want a vote after %d", granted, writes, writesPerVote)
				}
				if granted, _ := askVoter(t, restart, dir, candidacy{"c3", 3, 2}, writesPerVote); granted {
					t.Error("c1 voted for two candidates in term 3")
				}
				if granted, _ := askVoter(t, restart, dir, candidacy{"c2", 3, 2}, writesPerVote); !granted {
					t.Error("c1 did not repeat its vote for c2")
				}
			})
		}
	}
}
