package controller

import (
	"context"
	"path/filepath"
	"time"

	"rcd/controller/api"
	"rcd/internal/disk/room"
	"rcd/internal/files/bundle/store"
)

// journalGrace is how long shutdown keeps the Raft log open so that the journal (the readable
// history of the log) can finish writing, which usually takes a millisecond. Entries that miss the
// journal are added when the next start replays them, unless a Raft snapshot already includes them.
const journalGrace = 200 * time.Millisecond

// newJournal returns the journal (the readable history of the Raft log), which is stored in the
// data directory. disk reports a disk's size and free space. If it is nil, the real file system is
// used.
func (c *Controller) newJournal(disk func(dir string) (size, free int64, err error)) *api.Journal {
	dir := filepath.Join(c.config.DataDir, "journal")
	if disk == nil {
		disk = func(dir string) (size, free int64, err error) {
			d, err := room.Stat(dir)
			return d.Size.Bytes, d.Free.Bytes, err
		}
	}
	available := func() (int64, error) {
		size, free, err := disk(dir)
		return free - store.Reserve(size), err
	}
	return api.NewJournal(api.JournalConfig{
		Dir: dir, LogID: c.identity.Self().Incarnation, Spare: available,
		RaftLog: c.RaftLog, Table: c.machine.View, Events: c.events, Decisions: &c.decisions, Logger: c.log,
	})
}

// startJournal starts writing the journal in the background. stop ends that, and waits up to
// journalGrace for the final write.
func (c *Controller) startJournal() (stop func()) {
	ctx, cancel := context.WithCancel(c.life.ctx)
	stopped := make(chan struct{})
	c.spawn(func() {
		defer close(stopped)
		c.journal.Run(ctx)
	})
	return func() {
		cancel()
		select {
		case <-stopped:
		case <-time.After(journalGrace):
		}
	}
}
