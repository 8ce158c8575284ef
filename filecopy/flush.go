package filecopy

import (
	"context"
	"fmt"
	"os"
	"syscall"
	"time"
)

// maxSyncedEntries is the largest number of entries that are flushed individually. Larger copies
// flush the whole file system, which takes one call but also waits for data written by running
// jobs.
const maxSyncedEntries = 64

// writebackStep is how many bytes of a file arrive between two requests to start writing it to the disk.
const writebackStep = 8 << 20

// Tests replace these, because a flush has no visible effect.
var (
	syncFile  = (*os.File).Sync
	syncDisk  = syncFileSystem
	writeback = startWriteback
)

// writeEarly starts writing a large file to disk while it is still arriving, so that the final
// flush has little left to wait for. n is the number of bytes that have just been appended to the
// file.
func (r *receiver) writeEarly(in *incoming, n int64) {
	if r.durable && in.part != nil && in.at/writebackStep > (in.at-n)/writebackStep {
		writeback(in.part.File, in.at/writebackStep*writebackStep)
	}
}

// flush writes the received files to the disk, because the user may delete the source next.
func (r *receiver) flush(ctx context.Context) error {
	if !r.durable {
		return nil
	}
	err := r.link.whileWorking(ctx, func() error {
		if len(r.list) <= maxSyncedEntries {
			if err := r.syncEntries(); !isRefused(err) {
				return err
			}
		}
		return syncAt(r.target.root, ".", syncDisk)
	})
	return r.flushError(err)
}

func (r *receiver) syncEntries() error {
	var names []string
	if r.target.file != "" {
		names = append(names, r.target.file)
	}
	for _, e := range r.list {
		if e.Type != typeLink && !r.names.omitted[string(e.Path)] {
			names = append(names, string(e.Path))
		}
	}
	for _, name := range names {
		// Files that failed to transfer have already been reported.
		if err := syncAt(r.target.root, name, syncFile); err != nil && !os.IsNotExist(err) {
			return err
		}
	}
	return nil
}

// flushName makes the rename of a new directory durable.
func (r *receiver) flushName() error {
	if !r.durable || r.target.parent == nil {
		return nil
	}
	return r.flushError(syncAt(r.target.parent, ".", syncFile))
}

func (r *receiver) flushError(err error) error {
	if err == nil || isRefused(err) { // some network file systems cannot flush directories
		return nil
	}
	return fmt.Errorf("cannot flush %q to the disk: %w; keep the source, and check the host's disk", r.target.path, reason(err))
}

func syncAt(root *os.Root, name string, sync func(*os.File) error) error {
	f, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	return sync(f)
}

// whileWorking runs a slow disk operation while sending keepalives, so that the peer does not time
// out. Once the operation has started, canceling ctx does not interrupt it.
func (l *link) whileWorking(ctx context.Context, operation func() error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	result := make(chan error, 1)
	go func() { result <- operation() }()
	for {
		select {
		case err := <-result:
			return err
		case <-time.After(time.Second):
			_ = l.working() // the next message reports a broken connection
		}
	}
}
