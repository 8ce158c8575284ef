package filecopy

import (
	"context"
	"path/filepath"
)

const (
	// reserveStep is the number of bytes requested between disk space checks on a host.
	reserveStep = 4 << 20
	// fileOverhead allows for rounding a file's size up to a whole disk block.
	fileOverhead = 4 << 10
)

// reserveAll waits until the host has disk space for an entire new directory. Requesting the total
// up front lets the agent evict old files only if that would free enough space.
func (r *receiver) reserveAll(ctx context.Context) error {
	if !r.onHost || r.target.parent == nil || r.target.resumed {
		return nil
	}
	if _, err := r.next(maxList); err != nil { // wait for the complete file list
		return err
	}
	r.mu.Lock()
	bytes, files := r.now.Total, int64(len(r.list))
	r.mu.Unlock()
	return r.awaitRoom(ctx, bytes, files)
}

// reserve waits until the host has disk space for the pending files plus extra bytes. It is called
// with each file's size, but checks the disk only for the first file and then every reserveStep
// bytes.
func (r *receiver) reserve(ctx context.Context, size, extra int64) error {
	if !r.onHost {
		return nil
	}
	first := r.unreserved == 0
	if r.unreserved += size + fileOverhead; !first && r.unreserved < reserveStep {
		return nil
	}
	// Restart the count at 1, because 0 identifies the first call.
	r.unreserved = 1
	r.mu.Lock()
	files := int64(len(r.wanted)) + 1
	// Files are replaced one at a time, so only one needs space for both its old and new versions.
	// growth is the net increase in size, and twice is the largest such overlap.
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
