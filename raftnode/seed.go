package raftnode

import (
	"errors"
	"io"

	"github.com/hashicorp/raft"
)

// Seed describes a single-controller cluster that starts from a snapshot instead of an empty state.
type Seed struct {
	NodeID, Address, ClusterID string
	Generation                 uint64
	Index, Term                uint64 // of the snapshot's last entry; both must be above 0
	Snapshot                   []byte
}

// Write creates the controller's data directory. If it fails, the caller must delete the directory.
func (s *Seed) Write(dir string) error {
	id, err := LoadIdentity(dir, s.NodeID)
	if err != nil {
		return err
	}
	snaps, err := raft.NewFileSnapshotStore(raftDir(dir), retainSnapshots, io.Discard)
	if err != nil {
		return err
	}
	self := raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(s.NodeID), Address: raft.ServerAddress(s.Address)}
	_, transport := raft.NewInmemTransport("") // Create needs a transport, but only to encode the address
	sink, err := snaps.Create(raft.SnapshotVersionMax, s.Index, s.Term, raft.Configuration{Servers: []raft.Server{self}}, s.Index, transport)
	if err != nil {
		return err
	}
	_, errWrite := sink.Write(s.Snapshot)
	errWrite = errors.Join(errWrite, sink.Close())
	store, err := openLogStore(dir)
	if err != nil {
		return err
	}
	members := map[string]string{s.NodeID: id.Self().Incarnation}
	return errors.Join(errWrite, store.SetUint64(keyCurrentTerm, s.Term), store.Close(), id.join(s.ClusterID, s.Generation, members, 0))
}
