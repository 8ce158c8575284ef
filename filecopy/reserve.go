package filecopy

import (
	"context"
	"path/filepath"
)

const (
	// reserveStep is how many bytes can be requested between two checks of the disk of a host.
	reserveStep = 4 << 20
	// fileOverhead is the space that a file can need in addition to its size: its last block.
	fileOverhead = 4 << 10
)

// reserveAll waits until a host has room for a new directory. Knowing the total, its agent removes old
// files only if that is enough.
func (r *receiver) reserveAll(ctx context.Context) error {
	if !r.onHost || r.target.parent == nil || r.target.resumed {
		return nil
	}
	if _, err := r.next(maxList); err != nil { // the end of the list
		return err
	}
	r.mu.Lock()
	bytes, files := r.now.Total, int64(len(r.list))
	r.mu.Unlock()
	return r.awaitRoom(ctx, bytes, files)
}

// reserve waits until a host has room for the requested files and for extra bytes. It is called for each
// file with its size. Files are replaced one after the other, so only one needs room twice.
func (r *receiver) reserve(ctx context.Context, size, extra int64) error {
	if !r.onHost {
		return nil
	}
	first := r.unreserved == 0
	if r.unreserved += size + fileOverhead; !first && r.unreserved < reserveStep {
		return nil
	}
	r.unreserved = 1
	r.mu.Lock()
	files := int64(len(r.wanted)) + 1
	var growth, twice int64
	for _, in := range r.wanted {
		left := max(in.entry.Size-in.arrived.Load(), 0)
		growth, twice = min(growth+max(left-in.replaces, 0), maxFileSize), max(twice, min(left, in.replaces))
	}
	r.mu.Unlock()
	return r.awaitRoom(ctx, growth+twice+extra, files)
}

func (r *receiver) awaitRoom(ctx context.Context, bytes, files int64) error {
	dir, err := filepath.Abs(r.target.root.Name())
	if err != nil {
		return err
	}
	return awaitRoom(ctx, dir, bytes+files*fileOverhead, files, r.cache)
}
