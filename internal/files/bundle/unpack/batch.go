package unpack

import (
	"context"
	"errors"
	"io/fs"
	"os"

	"golang.org/x/sync/errgroup"

	"rcd/internal/files/bundle"
)

// batchEntries is the number of entries to buffer before writing their files. Tests lower it.
var batchEntries = 8192

const (
	// fileCost is the overhead of creating a file, expressed as an equivalent number of bytes
	// copied.
	fileCost = 32 << 10
	// leastCost is the minimum work that justifies another writer. Each writer wastes some time
	// skipping to its position in its first object.
	leastCost = 4 * bundle.MaxObject
)

// batch extracts the entries of one layer. It creates directories and symlinks immediately, and
// defers regular files so that they can be written in parallel. Each writer takes a consecutive run
// of files, so writers rarely contend for a directory.
type batch struct {
	w     *writer
	parts []Part
	// report is called for each entry in order. taken means that the entry's path already exists or
	// its parent is not a directory. If report is nil, such a conflict is an error.
	report func(e Located, taken bool)

	entries []pending
	data    []contents // the last writer's reader for each part, reused after a flush
}

// pending is an entry that has not been reported yet.
type pending struct {
	Located
	deferred bool // it is created by flush
	err      error
}

func (w *writer) newBatch(parts []Part, report func(Located, bool)) *batch {
	return &batch{w: w, parts: parts, report: report, data: contentsOf(parts)}
}

func contentsOf(parts []Part) []contents {
	data := make([]contents, len(parts))
	for i, p := range parts {
		data[i] = contents{source: p.Source, objects: p.Manifest.Data}
	}
	return data
}

func closeAll(data []contents) {
	for i := range data {
		data[i].close()
	}
}

// add creates an entry, or queues it for flush. Call flush after the last entry.
func (b *batch) add(ctx context.Context, e Located) error {
	p := pending{Located: e}
	switch {
	case e.Size > 0 && b.parts[e.Part].Place != nil:
		p.err = b.w.place(e, b.parts[e.Part])
	case e.Type == bundle.File:
		b.w.recordTime(e.Entry)
		p.deferred = true
	default:
		b.w.recordTime(e.Entry)
		p.err = b.w.create(ctx, e.Entry, nil)
	}
	b.entries = append(b.entries, p)
	if b.isFailure(p.err) {
		return entryError(e.Entry, p.err)
	}
	if len(b.entries) == batchEntries {
		return b.flush(ctx)
	}
	return nil
}

// flush writes the queued files in parallel, then reports every buffered entry.
func (b *batch) flush(ctx context.Context) error {
	runs := b.runs()
	writers, ctx := errgroup.WithContext(ctx)
	for _, run := range runs[:len(runs)-1] {
		writers.Go(func() error {
			w, data := b.w.sibling(), contentsOf(b.parts)
			defer closeAll(data)
			defer w.parents.closeFrom(1)
			return b.createFiles(ctx, w, run, data)
		})
	}
	// The last run uses b.data, so the readers end up positioned for the entries that follow.
	writers.Go(func() error { return b.createFiles(ctx, b.w, runs[len(runs)-1], b.data) })
	if err := writers.Wait(); err != nil {
		return err
	}
	for _, e := range b.entries {
		if b.report != nil {
			b.report(e.Located, e.err != nil)
		}
	}
	b.entries = b.entries[:0]
	return nil
}

// runs splits the entries into consecutive runs of similar cost, at most one per writer. It always
// returns at least one run.
func (b *batch) runs() (runs [][]pending) {
	var total int64
	for _, e := range b.entries {
		total += fileCost + e.Size
	}
	each := max(total/int64(max(b.w.Writers, 1))+1, leastCost)
	start, cost := 0, int64(0)
	for i, e := range b.entries {
		if cost >= each {
			runs, start, cost = append(runs, b.entries[start:i]), i, 0
		}
		cost += fileCost + e.Size
	}
	return append(runs, b.entries[start:])
}

// sibling returns a writer for the same directory, which another goroutine can use.
func (w *writer) sibling() *writer {
	return &writer{Options: w.Options, parents: parents{open: []*os.Root{w.root}}}
}

// createFiles writes the deferred files in run and records each outcome. It stops at the first
// fatal error.
func (b *batch) createFiles(ctx context.Context, w *writer, run []pending, data []contents) error {
	for i := range run {
		e := &run[i]
		if !e.deferred {
			continue
		}
		data[e.Part].wanted = e.Offset
		if e.err = w.create(ctx, e.Entry, &data[e.Part]); b.isFailure(e.err) {
			return entryError(e.Entry, e.err)
		}
	}
	return nil
}

// isFailure reports whether err is fatal to the batch, as opposed to a reportable path conflict.
func (b *batch) isFailure(err error) bool {
	isTaken := errors.Is(err, fs.ErrExist) || errors.Is(err, errNoParent)
	return err != nil && (b.report == nil || !isTaken)
}
