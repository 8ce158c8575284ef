package workdir

import (
	"context"

	"rcd/internal/disk/room"
)

// SpareDir is a directory of another package that is deleted if incoming files do not fit otherwise.
type SpareDir struct {
	Path   string
	Remove func(context.Context) error // reports its own error
}

// SetSpare replaces the spare directories of all disks, by device number and oldest first.
func (d *Dirs) SetSpare(all map[uint64][]SpareDir) { d.spare.Store(&all) }

// freeSpare deletes spare directories until goal is reached, unless that is impossible.
func (r *relief) freeSpare(ctx context.Context, goal room.Space) {
	all := r.spare.Load()
	if all == nil || !r.short(goal) {
		return
	}
	dirs, lack := (*all)[r.disk.Device], r.lack(goal)
	for _, dir := range dirs {
		lack = lack.Minus(sizeBelow(ctx, dir.Path))
	}
	if len(dirs) == 0 || !r.helps(ctx, r.finished, lack) {
		return
	}
	r.freeAnyFetched(ctx, goal)
	r.freeReclaimable(ctx, goal)
	for _, dir := range dirs {
		if r.short(goal) {
			_ = dir.Remove(ctx)
		}
	}
}
