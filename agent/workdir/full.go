package workdir

import (
	"context"
	"slices"

	"rcd/internal/disk/room"
)

// smallJob is the disk space that a minimal job directory needs.
var smallJob = room.Space{Bytes: 16 * room.Block, Files: 8}

// margin is the extra space that a full disk must regain to count as usable, so that a nearly full
// disk does not flap between states.
func margin(disk room.Disk) room.Space {
	const share, mostBytes, mostFiles = 50, 16 << 20, 1000
	return room.Space{Bytes: min(disk.Size.Bytes/share, mostBytes), Files: min(disk.Size.Files/share, mostFiles)}
}

// Full reports whether even a small job would not fit below root after evicting replaceable data.
// wasFull is the previous result. Space reserved for other jobs counts as free. Full is cheap
// unless the disk is nearly full.
func (d *Dirs) Full(ctx context.Context, root string, wasFull bool) bool {
	disk, err := d.Stat(root)
	if err != nil {
		return wasFull
	}
	need := smallJob
	if wasFull {
		need = need.Plus(margin(disk))
	}
	if disk.Available().Covers(need) {
		return false
	}
	unlock, err := d.lockRemoval(ctx)
	if err != nil {
		return wasFull
	}
	defer unlock()
	r := d.newRelief(ctx, disk)
	if disk, err = d.Stat(root); err != nil { // another goroutine may have removed files
		return wasFull
	}
	lack := need.Minus(disk.Available())
	if r.cached {
		lack.Bytes -= d.cache.Usage().Bytes
	}
	return !r.helps(ctx, slices.Concat(r.settling, r.finished), lack)
}
