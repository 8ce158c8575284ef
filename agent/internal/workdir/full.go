package workdir

import (
	"context"

	"rcd/internal/room"
)

// smallJob is what the directory of the smallest jobs needs.
var smallJob = room.Space{Bytes: 16 * room.Block, Files: 8}

// margin is the further room that a full disk needs before it counts as usable again. Otherwise a disk that is
// nearly full would change its state with each job.
func margin(disk room.Disk) room.Space {
	const share, mostBytes, mostFiles = 50, 16 << 20, 1000
	return room.Space{Bytes: min(disk.Size.Bytes/share, mostBytes), Files: min(disk.Size.Files/share, mostFiles)}
}

// Full reports whether not even a small job would get room below a root, whatever may be deleted for it. wasFull
// is the last result. Room that is promised to other jobs counts as free. It is cheap while there is room.
func (d *Dirs) Full(ctx context.Context, root string, wasFull bool) bool {
	disk, err := d.Stat(root)
	if err != nil {
		return wasFull
	}
	need := smallJob
	if wasFull {
		need = need.Plus(margin(disk))
	}
	if disk.Spare().Covers(need) {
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
	lack := need.Minus(disk.Spare())
	if r.cached {
		lack.Bytes -= d.cache.Usage().Bytes
	}
	// A host that counts as full gets no job, not even as a last resort. So the widest claim of a job counts.
	return !r.helps(ctx, ClaimLegacy, r.settling, lack)
}
