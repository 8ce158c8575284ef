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

	"rcd/internal/room"
)

const (
	// logRoom is the space that stays allocated behind the last page of the log, for the time in which the disk is
	// full. A kill and its report need less than 4 KiB. On a small disk, it is one part in logRoomShare.
	logRoom      = 16 << 20
	logRoomShare = 16
	// logRoomStep is how much more is allocated, so that few writes wait for an allocation.
	logRoomStep = 1 << 20
	// While the disk has space, writes complete the room after keepEvery, or after entries of keepBytes. Each entry
	// counts entryOverhead more than its data: raft's fields, and bbolt's key and header.
	keepEvery     = time.Second
	keepBytes     = logRoomStep / 4
	entryOverhead = 128
	// lowDiskBytes is the free space below which a node checks whether it can still write a new file.
	lowDiskBytes = 1 << 20
	// takeoverTime is how long a leader with a full disk accepts new work if there are other voters. They have
	// replaced it by then, if they can.
	takeoverTime = 2*diskTimeout + 4*supportInterval
)

// reserve keeps blocks allocated in the file of the log, from its start to logRoom behind the last page. bbolt uses
// its free pages and then the next ones, and never shortens the file. So it writes into these blocks, and no other
// program can get them. The size and the contents of the file do not change.
type reserve struct {
	path string
	// low: the disk may be full. halfUsed: the log has grown into half of its room, and usedUp into all of it.
	low, halfUsed, usedUp atomic.Bool
	// failed: the last write of entries has failed, as it can on a copy-on-write file system despite the room.
	failed atomic.Bool
	// writable: a new file could be written although low is set, as root can in the reserved blocks of ext4.
	writable atomic.Bool
	diskID   atomic.Value // a string; see room.Disk.ID

	mu        sync.Mutex // guards the next fields, and is held during keep
	end       int64      // of the allocated blocks
	refreshed time.Time  // the last call of keep
	stored    int64      // size of the entries since then
}

// afterWrite notes a write of entries and its error, and calls keep if that is due. Its system calls are too
// expensive for each write.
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

// keep allocates what is missing of the room. It returns an error only if the disk is too full for that: a file
// system without fallocate has no room, and other failures show in the next write.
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
	defer func() { _ = file.Close() }() // bbolt's lock is a flock, which this does not release
	used, err := usedBytes(file)
	if err != nil {
		return nil
	}
	wanted := min(logRoom, disk.Size.Bytes/logRoomShare)
	if r.end < used+wanted {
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

// extend allocates the file up to end, also its holes.
func (r *reserve) extend(file *os.File, end int64) error {
	err := allocate(file, r.end, end-r.end)
	if err == nil {
		r.end = end
		return nil
	}
	// A part may have been allocated. And on a full disk, XFS also refuses blocks that the file has already.
	if info, failed := file.Stat(); failed == nil && isFull(err) {
		r.end = max(r.end, info.Sys().(*syscall.Stat_t).Blocks*512)
	}
	return err
}

// usedBytes returns the end of the last page that bbolt has ever used in a file. The size of the file is up to 16 MiB
// larger, and raft-boltdb has no method for this number. Both meta pages of bbolt have it, and it never decreases.
func usedBytes(file *os.File) (int64, error) {
	const pageSizeAt, pagesAt = 24, 56 // in a meta page of version 2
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

// full reports whether an access has found the disk full, and has waited for at least limit.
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

// DiskFull reports whether the disk is full, and the room in the log must be left to the commands that free space.
// Propose accepts all commands, so its caller refuses the others. DiskFull does not wait for the disk.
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

// DiskID returns room.Disk.ID for the disk of the log, or "" before the first write.
func (n *Node) DiskID() string {
	id, _ := n.store.reserve.diskID.Load().(string)
	return id
}

// inUse reports whether the disk may be full, and the log can still grow.
func (r *reserve) inUse() bool { return r.low.Load() && !r.usedUp.Load() }

// checkWithRoom completes the room in the log, and then checks the disk with a write.
func (n *Node) checkWithRoom(ctx context.Context, write func(path string) error) error {
	return n.disk.try(ctx, func(path string) error { return cmp.Or(n.store.reserve.keep(), write(path)) })
}

// checkLowDisk starts a check of a disk that may be full, because the writes of raft do not fail while there is room in
// the log. The check lasts until the disk has space and the room is complete again.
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

// openSnapshots opens the snapshots of a data directory, also if the disk has no inode left. Raft creates and removes a
// file to test the directory. That needs no inode if the name is a link to an empty file that exists.
func openSnapshots(dir string, logger hclog.Logger) (*raft.FileSnapshotStore, error) {
	empty := filepath.Join(raftDir(dir), "empty")
	_ = os.WriteFile(empty, nil, 0o600) // raft's own test reports why the directory cannot be used
	_ = os.Link(empty, filepath.Join(raftDir(dir), "snapshots", "permTest"))
	return raft.NewFileSnapshotStoreWithLogger(raftDir(dir), retainSnapshots, logger)
}
