package workdir

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"rcd/internal/clock"
	"rcd/internal/disk/room"
	"rcd/wire"
)

// Under disk pressure, only replaceable data is evicted: drafts, copy job records, fetched
// directories (fetched_eviction.go), the cache, environments, inputs of finished jobs, and
// directories that a later attempt has replaced.

const (
	// removalWait limits how long other cleanup, which can take minutes, delays the start of a job.
	removalWait = 10 * time.Second
	// cacheGrace is how long an unused bundle is retained while the disk's reserve is intact.
	// Otherwise every job on a disk that stays 90% full would download all its files.
	cacheGrace = time.Hour
	// recheckAfter is how often Relieve rescans the directories if the disk is not getting fuller.
	recheckAfter = 10 * time.Second
	// settleTime is how long incoming files wait for the space of a job that has just ended.
	// settlePause is the polling interval.
	settleTime  = 30 * time.Second
	settlePause = 100 * time.Millisecond
)

// relief is one eviction pass over one disk. The caller holds Dirs.removing while using it.
type relief struct {
	*Dirs
	disk     room.Disk // as of the last call of lack
	finished []entry   // unneeded directories, oldest first
	settling []entry   // directories whose jobs have just ended; see settleTime
	cached   bool      // the cache is on this disk
	roots    []string  // the roots on this disk
}

func (d *Dirs) newRelief(ctx context.Context, disk room.Disk) *relief {
	r := &relief{Dirs: d, disk: disk, cached: d.isOn(disk, d.cacheDir()), roots: d.rootsOn(disk)}
	if d.RemoveCopyRecords != nil && d.isOn(disk, d.DataDir) {
		d.RemoveCopyRecords(ctx)
	}
	for _, root := range r.roots {
		d.removeLeftovers(ctx, root)
		for _, e := range d.list(root) {
			settling := d.isSettling(e) // check first, so that a concurrent release cannot omit e from both lists
			if !d.needed(e) {
				r.finished = append(r.finished, e)
			} else if settling {
				r.settling = append(r.settling, e)
			}
		}
	}
	r.freeDrafts()
	slices.SortFunc(r.finished, func(a, b entry) int { return cmp.Or(a.ended.Compare(b.ended), cmp.Compare(a.job, b.job)) })
	return r
}

// lack measures the disk again and returns how much more must be freed to reach goal.
func (r *relief) lack(goal room.Space) room.Space {
	if now, err := r.Dirs.disk(r.disk.Dir); err == nil {
		r.disk = now
	}
	return goal.Minus(r.disk.Free)
}

// short measures the disk again and reports whether free space is below goal.
func (r *relief) short(goal room.Space) bool { return !(room.Space{}).Covers(r.lack(goal)) }

// reclaimable returns how much of a directory can be deleted without losing what its job wrote.
func (d *Dirs) reclaimable(ctx context.Context, e entry) room.Space {
	u := d.measure(ctx, e)
	return u.reclaimable(d.stateOf(e, u))
}

func (u *usage) reclaimable(s state) room.Space {
	switch {
	case s < restUnfetched:
		return u.total
	case u.inputs:
		return u.total.Minus(u.results)
	}
	return room.Space{}
}

// helps reports whether evicting the replaceable files in dirs would free at least lack.
func (r *relief) helps(ctx context.Context, dirs []entry, lack room.Space) bool {
	var sum room.Space
	for _, e := range dirs {
		if sum.Covers(lack) {
			break
		}
		sum = sum.Plus(r.reclaimable(ctx, e))
	}
	return sum.Covers(lack)
}

// cacheSize returns the space that the bundle cache uses on this disk.
func (r *relief) cacheSize() room.Space {
	if !r.cached {
		return room.Space{}
	}
	return room.Space{Bytes: r.cache.Usage().Bytes}
}

// freeCache evicts data that can be downloaded again until free space reaches goal: first bundles
// idle for at least unused, then interrupted fetches.
func (r *relief) freeCache(ctx context.Context, goal room.Space, unused time.Duration) {
	defer r.freeStaged(goal)
	// The cache may free less than it counts, because directories share its blocks.
	for r.cached && r.short(goal) {
		if freed, _ := r.cache.Free(ctx, max(r.lack(goal).Bytes, 1), unused); freed == 0 { // cannot fail without Options.Needed
			return
		}
	}
}

// freeReclaimable evicts replaceable files of finished jobs until goal is reached.
func (r *relief) freeReclaimable(ctx context.Context, goal room.Space) {
	r.freeFetched(ctx, goal)
	r.each(ctx, goal, func(e entry) (removed bool) {
		u := r.measure(ctx, e)
		if u.unstarted {
			return r.informed() && r.remove(e, causeUnstarted)
		}
		if u.inputs {
			r.strip(ctx, e, causeFull, keepWritten)
		}
		return false
	})
	r.each(ctx, goal, func(e entry) bool { return r.informed() && r.isReplaced(e.path) && r.remove(e, causeReplaced) })
}

// each calls free for the finished jobs, the oldest first, until the goal is reached.
func (r *relief) each(ctx context.Context, goal room.Space, free func(entry) (removed bool)) {
	done := false
	r.finished = slices.DeleteFunc(r.finished, func(e entry) bool {
		done = done || ctx.Err() != nil || !r.short(goal)
		return !done && free(e)
	})
}

// errSettling tells free to retry, because a job that has just ended may soon release enough space.
var errSettling = errors.New("a job has just ended")

// free evicts replaceable data until need fits on root's disk, or returns a *room.FullError. It
// also restores the host's reserve if it can.
func (d *Dirs) free(ctx context.Context, root string, need room.Space) error {
	for {
		if err := d.freeOnce(ctx, root, need); !errors.Is(err, errSettling) {
			return err
		}
		if err := clock.Sleep(ctx, settlePause); err != nil {
			return err
		}
	}
}

func (d *Dirs) freeOnce(ctx context.Context, root string, need room.Space) error {
	disk, err := d.disk(root)
	if err != nil || disk.Keeping(disk.HostReserve()).Check(need) == nil {
		return err
	}
	unlock, err := d.lockRemoval(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	r := d.newRelief(ctx, disk)
	// Job directories are touched only if the new files can then fit.
	goal, minimum := need.Plus(disk.HostReserve()), need.Plus(disk.Reserve())
	if r.helps(ctx, r.finished, r.lack(goal).Minus(r.cacheSize())) {
		r.freeFetched(ctx, need.Plus(disk.Comfortable()))
		r.freeAnyFetched(ctx, goal) // an optional cache upload must not cost anyone an environment
	}
	r.freeCache(ctx, goal, 0)
	r.freeEnvironments(ctx, goal, 0)
	if r.helps(ctx, r.finished, r.lack(minimum)) {
		r.freeAnyFetched(ctx, goal)
		r.freeReclaimable(ctx, goal)
	}
	if len(r.settling) > 0 && r.short(minimum) && r.helps(ctx, slices.Concat(r.settling, r.finished), r.lack(minimum)) {
		return errSettling
	}
	r.lack(minimum)
	return cmp.Or(ctx.Err(), r.disk.Check(need))
}

// watch holds a disk's state between calls to Relieve.
type watch struct {
	checked time.Time
	free    room.Space
	low     *wire.LowDisk
	// short means that free space would stay below room.Disk.Comfortable even after evicting all
	// replaceable data.
	short   bool
	largest largest
}

// Relieve frees space on disks that are nearly full, and updates LowDisk. Call it about every second, from one
// goroutine. It is cheap while there is room.
func (d *Dirs) Relieve(ctx context.Context) {
	d.noteSilence()
	var worst *wire.LowDisk
	var seen []uint64
	short := map[uint64]bool{}
	for _, dir := range []string{d.Roots()[0], d.Roots()[1], d.cacheDir()} {
		disk, err := d.disk(dir)
		if err != nil || slices.Contains(seen, disk.Device) {
			continue
		}
		seen = append(seen, disk.Device)
		w := d.watches[disk.Device]
		switch {
		case disk.Free.Covers(disk.Comfortable()):
			w.checked, w.low, w.short = time.Time{}, nil, false
		case d.released.Load() > w.checked.UnixNano(), time.Since(w.checked) > recheckAfter, !disk.Free.Covers(w.free):
			d.relieve(ctx, disk, &w)
		}
		d.watches[disk.Device], short[disk.Device] = w, w.short
		if w.low != nil && (worst == nil || w.low.Free < worst.Free) {
			worst = w.low
		}
	}
	d.low.Store(worst)
	d.short.Store(&short)
}

func (d *Dirs) relieve(ctx context.Context, disk room.Disk, w *watch) {
	unlock, err := d.lockRemoval(ctx)
	if err != nil {
		return
	}
	defer unlock()
	w.checked = time.Now()
	r := d.newRelief(ctx, disk)
	r.evict(ctx)
	w.low, w.short = r.warning(ctx)
	w.free = r.disk.Free
	r.nameLargest(ctx, w)
}

// relieveNow takes the steps of Relieve on root's disk if it is low, and waits up to removalWait for a
// removal in progress. Paused counts replaceable data as free, so a job should not start before it is
// gone.
func (d *Dirs) relieveNow(ctx context.Context, root string) error {
	disk, err := d.disk(root)
	if err != nil || !disk.IsLow() {
		return nil // the caller reports a disk that it cannot use
	}
	waiting, cancel := context.WithTimeout(ctx, removalWait)
	defer cancel()
	if unlock, err := d.lockRemoval(waiting); err == nil {
		defer unlock()
		d.newRelief(ctx, disk).evict(ctx)
	}
	return ctx.Err()
}

// evict removes replaceable data, the cheapest first, until the disk has the space that each kind
// of data must leave.
func (r *relief) evict(ctx context.Context) {
	disk := r.disk
	r.freeFetched(ctx, disk.Comfortable()) // early, because running jobs need space for their output
	r.freeAnyFetched(ctx, disk.HostReserve())
	r.freeCache(ctx, disk.Headroom(), cacheGrace)
	r.freeCache(ctx, disk.HostReserve(), 0)
	// Count the cache as free space, because it is the cheapest data to evict later.
	goal := disk.Headroom().Minus(r.cacheSize())
	goal.Bytes = max(goal.Bytes, disk.HostReserve().Bytes)
	r.freeEnvironments(ctx, goal, environmentGrace)
	r.freeReclaimable(ctx, goal)
	r.freeEnvironments(ctx, disk.HostReserve(), 0)
}

// warning returns a low-disk warning, or nil. short reports whether free space would stay low even
// after evicting all replaceable data; see watch.short. A warning requires short, and either
// unfetched results, or job directories on a disk that is below the host's reserve.
func (r *relief) warning(ctx context.Context) (_ *wire.LowDisk, short bool) {
	lack := r.lack(r.disk.Comfortable()).Minus(r.cacheSize())
	hasUnfetched := false
	for _, e := range slices.Concat(r.finished, r.settling) {
		if (room.Space{}).Covers(lack) {
			break
		}
		lack = lack.Minus(r.reclaimable(ctx, e))
		hasUnfetched = hasUnfetched || r.stateOf(e, r.measure(ctx, e)) >= restUnfetched
	}
	short = !(room.Space{}).Covers(lack)
	full := !r.disk.Free.Covers(r.disk.HostReserve()) && len(r.list(r.Roots()[0]))+len(r.list(r.Roots()[1])) > 0
	if !short || (!hasUnfetched && !full) {
		return nil, short
	}
	return &wire.LowDisk{Free: max(r.disk.Free.Bytes, 0), Inodes: lack.Bytes <= 0}, true
}

// Copes reports whether Relieve can keep enough space free on the disk with the given device number
// by evicting only replaceable data. It returns false for a disk that Relieve does not monitor. It
// does no disk I/O.
func (d *Dirs) Copes(device uint64) bool {
	all := d.short.Load()
	if all == nil {
		return true // assume so until Relieve has finished its first pass
	}
	short, watched := (*all)[device]
	return watched && !short
}

// LowDisk returns the latest warning from Relieve, or nil. It does no disk I/O.
func (d *Dirs) LowDisk() *wire.LowDisk { return d.low.Load() }
