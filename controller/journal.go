package controller

import (
	"context"
	"path/filepath"
	"time"

	"rcd/api"
	"rcd/internal/bundle/store"
	"rcd/internal/room"
)

// journalGrace is how long the Raft log stays open for the last write of the journal, which usually takes
// a millisecond. The next start applies what is left again, unless a snapshot includes it.
const journalGrace = 200 * time.Millisecond

// newJournal returns the journal in the data directory. disk is Deps.Disk.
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

// startJournal writes the journal until stop is called, which waits for up to journalGrace.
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
