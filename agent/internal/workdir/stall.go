package workdir

import (
	"encoding/json"
	"os"
	"path/filepath"

	"rcd/internal/room"
)

// Deleting a file frees nothing while a snapshot, clone or open descriptor references its blocks.
// When that happens, eviction of last copies stalls on that disk until free space increases.

const (
	// stallFile, in each root, preserves a stall across agent restarts. Writing it is best effort.
	stallFile = ".stalled"
	// noise is how many bytes other programs may plausibly write during a deletion. It is capped at
	// 1% of the disk.
	noise = 1 << 20
	// A deletion is effective if free space grows by 1/gainShare of the deleted size. Compression
	// and running jobs can account for the rest.
	gainShare = 10
)

// stall tracks the deletions in a root that failed to free space.
type stall struct {
	Missing int64 `json:"missing"` // bytes deleted since the last effective deletion
	// Until is the free space in bytes at which eviction resumes, or 0 if it is not stalled.
	Until int64 `json:"until"`
}

func (d *Dirs) loadStalls() {
	for _, root := range d.Roots() {
		var s stall
		if data, err := os.ReadFile(filepath.Join(root, stallFile)); err == nil && json.Unmarshal(data, &s) == nil {
			d.stalls[root] = s
		}
	}
}

func (d *Dirs) stallOf(root string) stall {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.stalls[root]
}

func (d *Dirs) setStall(root string, s stall) {
	d.mu.Lock()
	d.stalls[root] = s
	d.mu.Unlock()
	if s.Until == 0 {
		_ = os.Remove(filepath.Join(root, stallFile)) // it may not exist
	} else if data, err := json.Marshal(s); err == nil {
		_ = os.WriteFile(filepath.Join(root, stallFile), data, 0o600)
	}
}

// endStalls resumes eviction on disks whose free space has recovered.
func (d *Dirs) endStalls() {
	for _, root := range d.Roots() {
		if until := d.stallOf(root).Until; until != 0 {
			if disk, err := d.Stat(root); err == nil && disk.Free.Bytes >= until {
				d.setStall(root, stall{})
			}
		}
	}
}

func (r *relief) isStalled() bool {
	for _, root := range r.roots {
		if r.stallOf(root).Until != 0 {
			return true
		}
	}
	return false
}

// sync flushes e's file system, because btrfs and ZFS report freed space only after a commit.
func (r *relief) sync(e entry) {
	if err := r.Sync(filepath.Dir(e.path)); err != nil {
		r.Log.Warn("failed to sync a disk", "dir", filepath.Dir(e.path), "err", err)
	}
}

// removeAndMeasure removes a last copy, and stalls eviction if that frees too little space. lack is
// the amount that still has to be freed.
func (r *relief) removeAndMeasure(v victim, why cause, lack room.Space) {
	root := filepath.Dir(v.path)
	before, err := r.Stat(root)
	if err != nil || !r.remove(v.entry, why) {
		return
	}
	unsynced, _ := r.Stat(root) // measure now too, because a job may use the space during the sync
	r.sync(v.entry)
	after, _ := r.Stat(root) // an error counts as no free space
	free := max(unsynced.Free.Bytes, after.Free.Bytes)
	var s stall
	if lack.Bytes > 0 && free-before.Free.Bytes < v.size.Bytes/gainShare {
		s.Missing = r.stallOf(root).Missing + v.size.Bytes
	}
	if s.Missing > min(noise, before.Size.Bytes/100) {
		s.Until = free + s.Missing/2
		r.Log.Warn("deleting results has freed no space, so no more are deleted; check for snapshots of the file system", "dir", root)
	}
	r.setStall(root, s)
}
