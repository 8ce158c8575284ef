package workdir

import (
	"cmp"
	"context"
	"os"
	"slices"
	"strconv"
	"syscall"
	"time"

	"rcd/internal/room"
	"rcd/model"
	"rcd/wire"
)

// A disk that lacks room first loses what costs no work: the cache, then all but the results of finished jobs,
// then results that the cluster has. Other results go last.

const (
	// wantedShare is the part of a disk that a host keeps free, as long as that costs no work.
	wantedShare = 10
	// maxReserve limits the reserve, which is that part too. A controller on the same disk stores nothing
	// below it. maxReserveFiles is the limit for inodes, as in package room.
	maxReserve      = 2 << 30
	maxReserveFiles = 10_000
	// recheckAfter is how long Relieve does not list the directories again, while the disk gets no fuller.
	recheckAfter = 10 * time.Second
	// settleTime is how long after its end a job may delay the loss of other results, because its upload or
	// the list of the leader may soon release its directory. settlePause is the time between two checks.
	settleTime  = 30 * time.Second
	settlePause = 100 * time.Millisecond
	// freeingTime is how long a file system may take to report the room of deleted results as free.
	freeingTime = 5 * time.Second
)

func wanted(disk room.Disk) room.Space {
	return room.Space{Bytes: disk.Size.Bytes / wantedShare, Files: disk.Size.Files / wantedShare}
}

func reserve(disk room.Disk) room.Space {
	return room.Space{Bytes: min(wanted(disk).Bytes, maxReserve), Files: min(wanted(disk).Files, maxReserveFiles)}
}

// comfortable is the room below which a host warns. On a small disk, the wanted room is the reserve, which is too late.
func comfortable(disk room.Disk) room.Space {
	return room.Space{Bytes: max(wanted(disk).Bytes, 2*reserve(disk).Bytes), Files: 2 * reserve(disk).Files}
}

// relief frees space on one disk. Its user holds removing.
type relief struct {
	*Dirs
	disk     room.Disk // as of the last call of lack
	finished []entry   // the directories that nothing needs, the oldest first
	settling []entry   // see settleTime
	cached   bool      // the cache is on this disk
}

func (d *Dirs) newRelief(ctx context.Context, disk room.Disk) *relief {
	onDisk := func(dir string) bool {
		other, err := d.Stat(dir)
		return err == nil && other.Device == disk.Device
	}
	r := &relief{Dirs: d, disk: disk, cached: onDisk(d.cacheDir())}
	for _, root := range d.Roots() {
		if !onDisk(root) {
			continue
		}
		d.removeLeftovers(ctx, root)
		for _, e := range d.list(root) {
			settling := d.isSettling(e) // first, so that a directory that is released meanwhile is in one of the lists
			if !d.needed(e) {
				r.finished = append(r.finished, e)
			} else if settling {
				r.settling = append(r.settling, e)
			}
		}
	}
	slices.SortFunc(r.finished, func(a, b entry) int { return cmp.Or(a.ended.Compare(b.ended), cmp.Compare(a.job, b.job)) })
	return r
}

// lack returns what is missing for the disk to have that much free.
func (r *relief) lack(goal room.Space) room.Space {
	if now, err := r.Dirs.disk(r.disk.Dir); err == nil {
		r.disk = now
	}
	return goal.Minus(r.disk.Free)
}

func (r *relief) short(goal room.Space) bool { return !(room.Space{}).Covers(r.lack(goal)) }

// helps reports whether the removal of directories would free that much.
func (r *relief) helps(ctx context.Context, dirs []entry, lack room.Space) bool {
	var sum room.Space
	for _, e := range dirs {
		if !sum.Covers(lack) {
			sum = sum.Plus(r.measure(ctx, e).total)
		}
	}
	return sum.Covers(lack)
}

func (r *relief) freeCache(ctx context.Context, goal room.Space) {
	// The cache may free less than it counts, because directories share its blocks.
	for r.cached && r.short(goal) {
		if freed, _ := r.cache.Free(ctx, max(r.lack(goal).Bytes, 1)); freed == 0 { // it has no error without Options.Needed
			return
		}
	}
}

// freeSpare deletes files of finished jobs that cost no work.
func (r *relief) freeSpare(ctx context.Context, goal room.Space) {
	r.each(ctx, goal, func(e entry) (removed bool) {
		if readOrigin(e.path).Unstarted {
			return r.remove(e, causeUnstarted)
		}
		if r.measure(ctx, e).inputs {
			r.strip(ctx, e)
		}
		return false
	})
	r.each(ctx, goal, func(e entry) (removed bool) {
		return r.measure(ctx, e).stored && r.isStored(ctx, e.path, model.PartPaths) && r.remove(e, causeStored)
	})
}

// each calls free for the finished jobs, the oldest first, until the goal is reached.
func (r *relief) each(ctx context.Context, goal room.Space, free func(entry) (removed bool)) {
	done := false
	r.finished = slices.DeleteFunc(r.finished, func(e entry) bool {
		done = done || ctx.Err() != nil || !r.short(goal)
		return !done && free(e)
	})
}

// mustWait reports whether directories that may be released soon would make a difference.
func (r *relief) mustWait(ctx context.Context, goal room.Space) bool {
	return len(r.settling) > 0 && r.short(goal) && r.helps(ctx, slices.Concat(r.settling, r.finished), r.lack(goal))
}

// freeResults deletes results that only this host has, if that reaches the goal. It reports whether it has.
func (r *relief) freeResults(ctx context.Context, goal room.Space) (lost bool) {
	if !r.short(goal) {
		return false
	}
	var all []victim
	for _, e := range r.finished {
		all = append(all, victim{e, ownerOf(e.path), r.measure(ctx, e).total})
	}
	for _, v := range chooseVictims(all, r.lack(goal)) {
		if ctx.Err() == nil && r.short(goal) && r.remove(v.entry, causeFull) {
			r.finished, lost = slices.DeleteFunc(r.finished, func(e entry) bool { return e == v.entry }), true
		}
	}
	return lost
}

// ownerOf returns the key of the owner of the job of a directory, or else its user ID.
func ownerOf(dir string) string {
	if o := readOrigin(dir); o.Owner != "" {
		return o.Owner
	}
	if info, err := os.Lstat(dir); err == nil {
		return strconv.Itoa(int(info.Sys().(*syscall.Stat_t).Uid))
	}
	return ""
}

// victim is a directory whose results can be deleted.
type victim struct {
	entry
	owner string
	size  room.Space
}

// chooseVictims returns the directories that must go to free lack; none if all would not be enough. Each is the
// oldest of the owner who has the most left. all are sorted by age.
func chooseVictims(all []victim, lack room.Space) (chosen []victim) {
	queues, has := map[string][]victim{}, map[string]room.Space{}
	var owners []string
	for _, v := range all {
		if queues[v.owner] == nil {
			owners = append(owners, v.owner)
		}
		queues[v.owner], has[v.owner] = append(queues[v.owner], v), has[v.owner].Plus(v.size)
	}
	var sum room.Space
	for !sum.Covers(lack) {
		owners = slices.DeleteFunc(owners, func(owner string) bool { return len(queues[owner]) == 0 })
		if len(owners) == 0 {
			return nil
		}
		owner := slices.MaxFunc(owners, func(a, b string) int {
			if sum.Bytes < lack.Bytes {
				return cmp.Compare(has[a].Bytes, has[b].Bytes)
			}
			return cmp.Compare(has[a].Files, has[b].Files)
		})
		v := queues[owner][0]
		queues[owner], has[owner] = queues[owner][1:], has[owner].Minus(v.size)
		chosen, sum = append(chosen, v), sum.Plus(v.size)
	}
	// A large directory can make the loss of small ones before it needless.
	for i, v := range slices.Backward(chosen) {
		if rest := sum.Minus(v.size); rest.Covers(lack) {
			chosen, sum = slices.Delete(chosen, i, i+1), rest
		}
	}
	return chosen
}

// free removes files until need fits on the disk of root. The error is a *room.FullError if it cannot.
func (d *Dirs) free(ctx context.Context, root string, need room.Space) error {
	for {
		wait, err := d.freeOnce(ctx, root, need)
		if !wait {
			return err
		}
		select {
		case <-time.After(settlePause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (d *Dirs) freeOnce(ctx context.Context, root string, need room.Space) (wait bool, _ error) {
	disk, err := d.disk(root)
	if err != nil || disk.Check(need) == nil {
		return false, err
	}
	unlock, err := d.lockRemoval(ctx)
	if err != nil {
		return false, err
	}
	defer unlock()
	goal := need.Plus(disk.Free.Minus(disk.Spare()))
	r := d.newRelief(ctx, disk)
	r.freeCache(ctx, goal)
	if r.helps(ctx, r.finished, r.lack(goal)) { // otherwise the files do not fit anyway
		r.freeSpare(ctx, goal)
	}
	if r.mustWait(ctx, goal) {
		return true, nil
	}
	r.freeResults(ctx, goal)
	r.lack(goal)
	return false, cmp.Or(ctx.Err(), r.disk.Check(need))
}

// watch is what Relieve remembers of a disk.
type watch struct {
	checked, lost time.Time
	free          room.Space
	low           *wire.LowDisk
}

// Relieve frees space on disks that are nearly full, and updates LowDisk. Call it about every second, from one
// goroutine. It is cheap while there is room.
func (d *Dirs) Relieve(ctx context.Context) {
	var worst *wire.LowDisk
	var seen []uint64
	for _, dir := range []string{d.Roots()[0], d.Roots()[1], d.cacheDir()} {
		disk, err := d.disk(dir)
		if err != nil || slices.Contains(seen, disk.Device) {
			continue
		}
		seen = append(seen, disk.Device)
		w := d.watches[disk.Device]
		switch {
		case disk.Free.Covers(comfortable(disk)):
			w.checked, w.low = time.Time{}, nil
		case d.released.Load() > w.checked.UnixNano(), time.Since(w.checked) > recheckAfter, !disk.Free.Covers(w.free):
			d.relieve(ctx, disk, &w)
		}
		d.watches[disk.Device] = w
		if w.low != nil && (worst == nil || w.low.AtRisk > worst.AtRisk) {
			worst = w.low
		}
	}
	d.low.Store(worst)
}

func (d *Dirs) relieve(ctx context.Context, disk room.Disk, w *watch) {
	unlock, err := d.lockRemoval(ctx)
	if err != nil {
		return
	}
	defer unlock()
	w.checked = time.Now()
	r := d.newRelief(ctx, disk)
	r.freeCache(ctx, wanted(disk))
	r.freeSpare(ctx, wanted(disk))
	if time.Since(w.lost) > freeingTime && !r.mustWait(ctx, reserve(disk)) && r.freeResults(ctx, reserve(disk)) {
		w.lost = time.Now()
	}
	w.low, w.free = r.warning(ctx), r.disk.Free
}

// warning returns nil unless results are in danger, or files of jobs are on a disk that stays below the reserve.
func (r *relief) warning(ctx context.Context) *wire.LowDisk {
	lack := r.lack(comfortable(r.disk))
	low := &wire.LowDisk{Free: max(r.disk.Free.Bytes, 0), Reserve: reserve(r.disk).Bytes}
	if r.cached {
		lack.Bytes -= r.cache.Usage().Bytes
	}
	for i, e := range slices.Concat(r.finished, r.settling) {
		if (room.Space{}).Covers(lack) {
			return nil
		}
		c := r.measure(ctx, e)
		lack = lack.Minus(c.spare)
		if results := c.total.Minus(c.spare); results.Files > 0 && i < len(r.finished) {
			low.AtRisk, low.Jobs = low.AtRisk+results.Bytes, low.Jobs+1
		}
	}
	low.Inodes = lack.Bytes <= 0
	full := !r.disk.Free.Covers(reserve(r.disk)) && len(r.list(r.Roots()[0]))+len(r.list(r.Roots()[1])) > 0
	if (room.Space{}).Covers(lack) || low.Jobs == 0 && !full {
		return nil
	}
	return low
}

// LowDisk returns the warning of the last Relieve, or nil. It does not wait for the disk.
func (d *Dirs) LowDisk() *wire.LowDisk { return d.low.Load() }
