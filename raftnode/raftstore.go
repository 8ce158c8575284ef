package raftnode

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"rcd/internal/defect/slowdisk"
)

// raftStore is the log store as raft uses it while it runs. If an access fails, raft panics (a term, a committed
// entry), believes that it has entries that it has deleted (a follower that replaces the end of its log), or repeats it
// 100 times a second. Therefore an access fails only if there is no such entry. Otherwise it is repeated until it
// succeeds, and the watchdog lets the others continue.
type raftStore struct {
	*logStore
	disk *disk
	// ending ends with raft. Then raft must not get an error either, so its goroutine ends.
	ending context.Context
	early  *early
	// raft is set after it has started. Before that, errors are returned, and kept for the message.
	raft   atomic.Pointer[raft.Raft]
	failed atomic.Pointer[error]
	// stored is called with the index of the last entry after each write of entries.
	stored  func(last uint64)
	backlog *backlog
	// beforeWrite is Deps.BeforeWrite.
	beforeWrite func()
}

func newRaftStore(n *Node, ending context.Context, stored func(last uint64)) *raftStore {
	s := &raftStore{logStore: n.store, disk: n.disk, ending: ending, stored: stored, backlog: n.backlog, beforeWrite: n.deps.BeforeWrite}
	s.early = newEarly(func(logs []*raft.Log) error {
		return s.finish(writeAccess, func() error { return s.logStore.StoreLogs(logs) })
	})
	return s
}

// do accesses the store after all earlier writes.
func (s *raftStore) do(kind accessKind, op func() error) error {
	s.early.settle()
	return s.doNow(kind, op)
}

func (s *raftStore) doNow(kind accessKind, op func() error) error {
	if s.raft.Load() == nil {
		err := withoutPanic(op)
		if err != nil && !missing(err) {
			s.failed.Store(&err)
		}
		return err
	}
	err := s.finish(kind, op)
	if err != nil && !missing(err) {
		runtime.Goexit()
	}
	return err
}

// finish repeats op until it succeeds or raft ends.
func (s *raftStore) finish(kind accessKind, op func() error) error {
	return s.disk.finish(s.ending, kind, func() error {
		if kind == writeAccess {
			return s.write(op)
		}
		return s.disk.access(func() error { return withoutPanic(op) })
	})
}

// write makes one attempt at a write, and records how long it took if it succeeds.
func (s *raftStore) write(op func() error) error {
	began := time.Now()
	slowdisk.Wait(s.disk.dir, 2) // bbolt syncs the data, and then its meta page
	if s.beforeWrite != nil {
		s.beforeWrite()
	}
	err := s.disk.access(func() error { return withoutPanic(op) })
	if err == nil {
		s.disk.update(func() { s.disk.logWrite = time.Since(began) })
	}
	return err
}

// withoutPanic converts a panic of bbolt into an error. Reading a page of a broken disk is one.
func withoutPanic(op func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%v", p)
		}
	}()
	return op()
}

// FirstIndex implements raft.LogStore.
func (s *raftStore) FirstIndex() (index uint64, err error) {
	err = s.do(readAccess, func() (err error) { index, err = s.logStore.FirstIndex(); return err })
	return index, err
}

// LastIndex implements raft.LogStore.
func (s *raftStore) LastIndex() (index uint64, err error) {
	err = s.do(readAccess, func() (err error) { index, err = s.logStore.LastIndex(); return err })
	return index, err
}

// GetLog implements raft.LogStore. It does not wait for later entries: a follower that catches up would receive only a
// few entries between two writes of a busy leader.
func (s *raftStore) GetLog(index uint64, log *raft.Log) error {
	s.early.wait(index)
	return s.doNow(readAccess, func() error { return s.logStore.GetLog(index, log) })
}

// StoreLog implements raft.LogStore.
func (s *raftStore) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore. Raft calls it in the goroutine that changes its state.
func (s *raftStore) StoreLogs(logs []*raft.Log) error {
	if r := s.raft.Load(); r != nil && r.State() == raft.Leader && !slices.ContainsFunc(logs, func(l *raft.Log) bool { return l.Type != raft.LogCommand }) {
		s.early.add(logs)
		s.stored(logs[len(logs)-1].Index)
		return nil
	}
	err := s.do(writeAccess, func() error { return s.logStore.StoreLogs(logs) })
	if err == nil && len(logs) > 0 {
		s.early.stateless(logs)
		s.stored(logs[len(logs)-1].Index)
	}
	return err
}

// DeleteRange implements raft.LogStore.
func (s *raftStore) DeleteRange(from, to uint64) error {
	err := s.do(writeAccess, func() error { return s.logStore.DeleteRange(from, to) })
	if s.backlog.replay().Active { // the deletion may have removed entries that the replay waits for
		s.backlog.limitInherited(s.lastCommand(0).Index)
	}
	return err
}

// Set implements raft.StableStore.
func (s *raftStore) Set(key, value []byte) error {
	return s.do(writeAccess, func() error { return s.logStore.Set(key, value) })
}

// Get implements raft.StableStore.
func (s *raftStore) Get(key []byte) (value []byte, err error) {
	err = s.do(readAccess, func() (err error) { value, err = s.logStore.Get(key); return err })
	return value, err
}

// SetUint64 implements raft.StableStore.
func (s *raftStore) SetUint64(key []byte, value uint64) error {
	return s.do(writeAccess, func() error { return s.logStore.SetUint64(key, value) })
}

// GetUint64 implements raft.StableStore.
func (s *raftStore) GetUint64(key []byte) (value uint64, err error) {
	err = s.do(readAccess, func() (err error) { value, err = s.logStore.GetUint64(key); return err })
	return value, err
}
