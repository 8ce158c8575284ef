package raftnode

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"rcd/internal/disk/room"
)

const (
	// logRoom is the disk space that is preallocated after the last page of the Raft log, so that
	// the log can still grow when the disk is full. For scale, killing a job and recording its
	// outcome take less than 4 KiB. On a small disk, at most 1/logRoomShare of the disk's size is
	// preallocated.
	logRoom      = 16 << 20
	logRoomShare = 16
	// logRoomStep is how much is preallocated beyond logRoom each time, so that few writes have to
	// wait for an allocation.
	logRoomStep = 1 << 20
	// While the disk has space, a write to the log tops up the preallocated space only if keepEvery
	// has passed or keepBytes of entries have been stored since the last top-up. Each entry counts
	// as its data plus entryOverhead, which covers raft's fields and bbolt's key and header.
	keepEvery     = time.Second
	keepBytes     = logRoomStep / 4
	entryOverhead = 128
	// lowDiskBytes is the free space below which a node checks whether it can still write a new file.
	lowDiskBytes = 1 << 20
	// takeoverTime is how long a leader with a full disk keeps accepting new work if there are
	// other voters. That is enough time for another voter to become the leader, if any can.
	takeoverTime = 2*diskTimeout + 4*supportInterval
)

// reserve keeps disk blocks allocated for the log file, from its start to logRoom bytes past its
// last page. bbolt reuses free pages first, then appends new ones, and never shrinks the file. Its
// writes therefore go to these blocks, which no other program can take. Allocating them changes
// neither the size nor the contents of the file.
type reserve struct {
	path string
	// low is set if the disk may be full. halfUsed and usedUp are set when the log has consumed
	// half or all of the space that was preallocated for it.
	low, halfUsed, usedUp atomic.Bool
	// failed is set if the last write of log entries failed. On a copy-on-write file system, a
	// write can fail even though its blocks were preallocated.
	failed atomic.Bool
	// writable is set if a test file could be written even though the disk seems full (low is set).
	// For example, root can use the blocks that ext4 reserves for it.
	writable atomic.Bool
	diskID   atomic.Value // a string; see room.Disk.ID

	mu        sync.Mutex // guards the next fields, and is held during keep
	end       int64      // offset at which the allocated blocks end
	refreshed time.Time  // when keep last topped up the preallocated space
	stored    int64      // bytes of log entries stored since refreshed
}

// afterWrite records the outcome of a write of log entries, and tops up the preallocated space
// (keep) if that is due. The system calls in keep are too expensive to make after every write.
func (r *reserve) afterWrite(logs []*raft.Log, err error) {
	r.failed.Store(err != nil)
	r.mu.Lock()
	for _, log := range logs {
		r.stored += int64(len(log.Data)) + entryOverhead
	}
	due := r.stored >= keepBytes || time.Since(r.refreshed) >= keepEvery
	r.mu.Unlock()
	if due || err != nil || r.low.Load() {
		_ = r.keep() // the watchdog reports a full disk
	}
}

// keep tops up the space that is preallocated for the log. It returns an error only if the disk is
// too full for that. Other failures are ignored: a file system without fallocate works without
// preallocated space, and any other problem makes the next write to the log fail.
func (r *reserve) keep() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refreshed, r.stored = time.Now(), 0
	disk, err := room.Stat(r.path)
	if err != nil {
		return nil
	}
	if r.diskID.Load() == nil {
		r.diskID.Store(disk.ID())
	}
	file, err := os.OpenFile(r.path, os.O_RDWR, 0)
	if err != nil {
		return nil
	}
	defer func() { _ = file.Close() }() // bbolt locks the file with flock, so closing this descriptor keeps the lock
	used, err := usedBytes(file)
	if err != nil {
		return nil
	}
	wanted := min(logRoom, disk.Size.Bytes/logRoomShare)
	switch {
	case r.end >= used+wanted:
	case leavesLastBytes(disk.Free.Bytes, r.end-used, wanted):
		err = syscall.ENOSPC
	default:
		err = r.extend(file, used+wanted+logRoomStep)
	}
	left := r.end - used
	short := isFull(err) && left < wanted
	r.low.Store(short || !disk.Free.Covers(room.Space{Bytes: lowDiskBytes, Files: 1}))
	if !r.low.Load() {
		r.writable.Store(false)
	}
	r.halfUsed.Store(short && left < wanted/2)
	r.usedUp.Store(err != nil && left < diskCheckBytes)
	if short {
		return &os.PathError{Op: "allocate", Path: r.path, Err: err}
	}
	return nil
}

// leavesLastBytes reports whether to postpone extending the reserve because the disk is almost
// full. left is the reserve's current size, and wanted is its target size. On a full disk, the
// agent frees a little space for rc volume commands, and the reserve must not take that space. If
// free is 0, extending is still worth a try, since root may be able to use reserved blocks.
func leavesLastBytes(free, left, wanted int64) bool {
	return free > 0 && free < 2*lowDiskBytes && left >= wanted/2
}

// extend allocates the file's blocks up to offset end, including any holes.
func (r *reserve) extend(file *os.File, end int64) error {
	err := allocate(file, r.end, end-r.end)
	if err == nil {
		r.end = end
		return nil
	}
	// Find out how many blocks the file really has. The allocation may have partly succeeded, and
	// on a full disk XFS fails even for blocks that are already allocated.
	if info, failed := file.Stat(); failed == nil && isFull(err) {
		r.end = max(r.end, info.Sys().(*syscall.Stat_t).Blocks*512)
	}
	return err
}

// usedBytes returns the offset in the log file at which the last page that bbolt has ever used
// ends. The file's size can be up to 16 MiB larger, and raft-boltdb does not expose the offset, so
// usedBytes reads it from bbolt's two meta pages. The offset never decreases.
func usedBytes(file *os.File) (int64, error) {
	const pageSizeAt, pagesAt = 24, 56 // field offsets in a meta page of bbolt's file format 2
	var meta [pagesAt + 8]byte
	var pageSize, pages int64
	for i := range int64(2) {
		if _, err := file.ReadAt(meta[:], i*pageSize); err != nil {
			return 0, err
		}
		size := int64(binary.NativeEndian.Uint32(meta[pageSizeAt:]))
		sizesDiffer := i > 0 && size != pageSize
		if size == 0 || sizesDiffer {
			return 0, fmt.Errorf("meta page %d of %s is damaged", i, file.Name())
		}
		pageSize, pages = size, max(pages, int64(binary.NativeEndian.Uint64(meta[pagesAt:])))
	}
	if info, err := file.Stat(); err != nil || pages > info.Size()/pageSize {
		return 0, errors.Join(err, fmt.Errorf("the last page of %s is unknown", file.Name()))
	}
	return pages * pageSize, nil
}

func isFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// full reports whether a pending disk operation has hit a full disk and has been waiting for at
// least limit.
func (d *disk) full(now time.Time, limit time.Duration) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for a := range d.pending {
		if isFull(a.err) && now.Sub(a.began) >= limit {
			return true
		}
	}
	return false
}

// DiskFull reports whether the disk is full, so that the space preallocated for the Raft log must
// be saved for commands that free space. Propose does not check this, so its caller must reject all
// other commands. DiskFull never blocks on the disk.
func (n *Node) DiskFull() bool {
	r := n.running()
	if r == nil || !n.store.reserve.low.Load() {
		return false
	}
	if n.store.reserve.halfUsed.Load() {
		return true
	}
	if others, _ := r.otherVoters(); len(others) > 0 {
		return n.disk.full(time.Now(), takeoverTime)
	}
	return !n.store.reserve.writable.Load()
}

// ReserveHalfUsed reports whether a full disk has made the Raft log use half of its preallocated space.
func (n *Node) ReserveHalfUsed() bool { return n.store.reserve.halfUsed.Load() }

// DiskID returns an identifier (room.Disk.ID) of the disk that stores the Raft log, or "" before
// the first write.
func (n *Node) DiskID() string {
	id, _ := n.store.reserve.diskID.Load().(string)
	return id
}

// inUse reports whether log writes depend on the preallocated space: the disk may be full, but some
// of that space is left.
func (r *reserve) inUse() bool { return r.low.Load() && !r.usedUp.Load() }

// checkWithRoom tops up the space preallocated for the Raft log, and then tests the disk by calling
// write.
func (n *Node) checkWithRoom(ctx context.Context, write func(path string) error) error {
	return n.disk.try(ctx, func(path string) error { return cmp.Or(n.store.reserve.keep(), write(path)) })
}

// checkLowDisk starts a test write in the background if the disk may be full. Raft's own writes do
// not reveal a full disk, because they succeed while the log's preallocated space lasts. The test
// is repeated until the disk has room and the log's space has been preallocated again.
func (w *watchdog) checkLowDisk(now time.Time) {
	n, r := w.node, w.instance
	if !n.store.reserve.low.Load() || now.Sub(w.checked) < supportInterval || !w.checkingLow.CompareAndSwap(false, true) {
		return
	}
	w.checked = now
	n.life.wait.Go(func() {
		defer w.checkingLow.Store(false)
		_ = n.disk.finish(r.ending, writeAccess, func() error {
			err := n.checkWithRoom(r.ending, writeAndRemove)
			n.store.reserve.writable.Store(!isFull(err) && n.store.reserve.low.Load())
			return err
		})
	})
}

// openSnapshots opens the snapshot store of a data directory, even if the disk has no free inodes.
// Raft tests the directory by creating and removing a file named permTest. Making that name a hard
// link to an existing empty file lets the test pass without a new inode.
func openSnapshots(dir string, logger hclog.Logger) (*raft.FileSnapshotStore, error) {
	empty := filepath.Join(raftDir(dir), "empty")
	_ = os.WriteFile(empty, nil, 0o600) // raft's own test reports why the directory cannot be used
	_ = os.Link(empty, filepath.Join(raftDir(dir), "snapshots", "permTest"))
	return raft.NewFileSnapshotStoreWithLogger(raftDir(dir), retainSnapshots, logger)
}
