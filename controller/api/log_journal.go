package api

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"rcd/controller/api/audit"
	"rcd/controller/api/eventlog"
	"rcd/controller/api/journal"
	"rcd/controller/api/logtext"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/clock"
	"rcd/raftnode/inspect"
)

const (
	// journalPause is the delay between writes to the journal files, which lets a busy controller
	// write many entries at once.
	journalPause = 250 * time.Millisecond
	// journalRetry is the pause after a failed write.
	journalRetry = 5 * time.Second

	// maxJournalBacklog limits the memory, in bytes, of entries that are waiting to be written.
	maxJournalBacklog = 64 << 20
	// backlogEntryBytes is the approximate size of one backlog entry, excluding its events.
	backlogEntryBytes = 64
	// Journal.Decoded keeps copies of decoded commands, as an optimization, only while the queue of
	// unwritten entries is smaller than copiesBelow bytes. This leaves most of maxJournalBacklog
	// for the entries' events when the disk is slow.
	copiesBelow = maxJournalBacklog / 8
)

// JournalConfig specifies where a Journal stores its files and where it reads its entries from.
type JournalConfig struct {
	Dir   string
	LogID string                // changes whenever the controller starts with an empty Raft log
	Spare func() (int64, error) // returns how many bytes of disk space the journal may still use

	RaftLog   func(since uint64, n int) (LogPage, error) // reads the Raft log, like Backend.RaftLog
	Table     func() *fsm.View
	Events    *eventlog.Log
	Decisions *audit.Decisions
	Logger    *slog.Logger
}

// Journal keeps a controller's history on disk for rc raft log, rc why and rc audit. It writes each
// applied Raft log entry to files in readable form, along with the events that the entry caused.
// Entries that it cannot write leave a gap in the history, which API responses report.
type Journal struct {
	config  JournalConfig
	dir     journal.Dir
	reader  *journal.Reader
	writer  *journal.Writer // used only by Run; nil initially and after an error
	printer logtext.Printer // used only by Run
	wake    chan struct{}

	mu      sync.Mutex // guards the fields below; never held during I/O
	backlog []backlogEntry
	bytes   int
	decoded *logtext.Decoded // the entry that is being applied, or nil
}

// backlogEntry is an applied Raft log entry that is waiting to be written to the journal.
type backlogEntry struct {
	eventlog.Batch
	known *logtext.Decoded // the decoded entry, or nil if Journal.Decoded did not keep it
}

// NewJournal returns a journal. It does not access the disk.
func NewJournal(config JournalConfig) *Journal {
	dir := journal.Dir{Path: config.Dir, Log: config.LogID}
	return &Journal{config: config, dir: dir, reader: journal.NewReader(dir), wake: make(chan struct{}, 1)}
}

// Decoded is the callback for fsm.Machine.OnDecode. It keeps the Raft log entry that is about to be
// applied, for the next call to Applied. It also copies the commands that submit a single job (see
// logtext.Keep), because decoding them again would be almost half of the journal's work. It never
// blocks.
func (j *Journal) Decoded(entry command.Entry, commands []command.Command) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.decoded = nil
	if j.bytes >= copiesBelow {
		return
	}
	decoded, bytes := logtext.Keep(entry, commands)
	j.decoded = decoded
	j.bytes += bytes
}

// Applied queues the Raft log entry that was just applied, to be written to the journal. Call it
// after config.Events and config.Decisions have recorded the entry. It never blocks.
func (j *Journal) Applied() {
	batch := eventlog.Latest(j.config.Events)
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.bytes < maxJournalBacklog {
		j.backlog = append(j.backlog, backlogEntry{batch, j.decoded})
		j.bytes += backlogEntryBytes + batch.Bytes
	}
	j.decoded = nil
	select {
	case j.wake <- struct{}{}:
	default:
	}
}

// Run writes queued entries until ctx is canceled, and then does one final write.
func (j *Journal) Run(ctx context.Context) {
	failing := false
	for {
		select {
		case <-j.wake:
		case <-ctx.Done():
		}
		last := ctx.Err() != nil
		err := j.writeBacklog()
		switch {
		case last:
			return
		case err != nil && !failing:
			j.config.Logger.Warn("cannot write the journal, so rc raft log will have a gap; check the disk", "dir", j.dir.Path, "err", err)
		case err == nil && failing:
			j.config.Logger.Info("journal writes have resumed", "dir", j.dir.Path)
		}
		failing = err != nil
		pause := journalPause
		if failing {
			pause = journalRetry
		}
		_ = clock.Sleep(ctx, pause) // if ctx is canceled, the next iteration is the last
	}
}

// writeBacklog writes the queued entries to the journal. It empties the queue even if the write
// fails.
func (j *Journal) writeBacklog() (err error) {
	j.mu.Lock()
	backlog := j.backlog
	j.backlog, j.bytes = nil, 0
	j.mu.Unlock()
	defer recycle(backlog)
	defer func() {
		if p := recover(); p != nil { // every controller formats the same entry, so a panic would crash them all
			err = fmt.Errorf("print an entry: %v", p)
		}
		if err != nil {
			j.writer = nil
		}
	}()
	if len(backlog) == 0 {
		return nil
	}
	if j.writer == nil {
		if j.writer, err = journal.OpenWriter(j.dir, j.config.Spare); err != nil {
			return err
		}
	}
	for len(backlog) > 0 && backlog[0].Index <= j.writer.Last() { // skip entries replayed after a restart
		backlog = backlog[1:]
	}
	if err := j.appendEntries(backlog); err != nil {
		return err
	}
	return j.writer.Flush()
}

// appendEntries appends the queued entries to the journal, along with the entries in between that
// Raft itself wrote, such as membership changes. It skips entries that this controller never
// applied because it installed a snapshot: their effects are unknown, and they may never have been
// committed.
func (j *Journal) appendEntries(backlog []backlogEntry) error {
	if len(backlog) == 0 {
		return nil
	}
	all := journal.Query{First: backlog[0].Previous + 1, Last: backlog[len(backlog)-1].Index}
	for entry, err := range raftEntries(j.config.RaftLog, all) {
		if err != nil {
			return err
		}
		for backlog[0].Index < entry.Index {
			backlog = backlog[1:]
		}
		switch next := backlog[0]; {
		case entry.Index == next.Index:
			err = j.writer.Append(j.printer.Print(entry, next.known, next.Records, j.config.Decisions, j.config.Table()))
		case entry.Index > next.Previous && entry.Kind != inspect.Command:
			err = j.writer.Append(logtext.Entry(entry, nil, nil, nil))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// recycle releases the decoded entries of a backlog. They must not be used afterward.
func recycle(backlog []backlogEntry) {
	for _, entry := range backlog {
		if entry.known != nil {
			entry.known.Release()
		}
	}
}
