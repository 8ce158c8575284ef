package raftnode

import (
	"bytes"

	"github.com/hashicorp/raft"
)

// The keys of the latest vote in raft's stable store.
var (
	keyVoteTerm      = []byte("LastVoteTerm")
	keyVoteCandidate = []byte("LastVoteCand")
)

// voteStore is a stable store in which a crash cannot leave a vote that the node never cast.
//
// Raft writes a vote's term and then its candidate (hashicorp/raft#661). A crash in between would
// pair the new term with the previous candidate, and raft repeats a stored vote without comparing
// logs. voteStore reverses the two writes, so that the term commits the vote. A crash then pairs
// the new candidate with the previous term, which raft ignores: it has already stored a later
// current term.
type voteStore struct {
	raft.StableStore
	// pendingTerm is the term of the vote whose candidate raft sets next, or 0. Only raft's main
	// loop votes, so it needs no lock.
	pendingTerm uint64
}

// SetUint64 implements raft.StableStore. A vote's term is not written until Set has its candidate.
func (s *voteStore) SetUint64(key []byte, value uint64) error {
	if !bytes.Equal(key, keyVoteTerm) {
		return s.StableStore.SetUint64(key, value)
	}
	s.pendingTerm = value
	return nil
}

// Set implements raft.StableStore.
func (s *voteStore) Set(key, value []byte) error {
	if !bytes.Equal(key, keyVoteCandidate) {
		return s.StableStore.Set(key, value)
	}
	term := s.pendingTerm
	if term == 0 {
		panic("raftnode: vote candidate set without a term")
	}
	s.pendingTerm = 0
	if err := s.StableStore.Set(key, value); err != nil {
		return err
	}
	return s.StableStore.SetUint64(keyVoteTerm, term)
}
