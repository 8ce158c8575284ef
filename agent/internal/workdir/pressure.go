package workdir

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"rcd/internal/clock"
	"rcd/internal/room"
	"rcd/wire"
)

// Under disk pressure, replaceable data is evicted first: drafts, copy job records, fetched directories
// (fetched.go), the cache, inputs of finished jobs, results stored on the controllers, and
// directories that a later attempt has replaced. Last copies (last_copy.go) are evicted only after
// these.

const (
	// cacheGrace is how long an unused bundle is retained while the disk's reserve is intact.
	// Otherwise every job on a disk that stays 90% full would download all its files.
	cacheGrace = time.Hour
	// recheckAfter is how often Relieve rescans the directories if the disk is not getting fuller.
	recheckAfter = 10 * time.Second
	// settleTime is how long eviction of last copies waits after a job ends, because that job's
	// directory may soon become deletable instead. settlePause is the polling interval.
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
	outage   error     // set once a release request has timed out
	// uninformed means that the pass began without a current list from the leader. It may have
	// skipped replaceable data, so it must not evict last copies.
	uninformed bool
	// reached is set whenever relief.short finds that free space has reached the goal. It tells
	// freeReplaceable that eviction may have stopped early.
	reached bool
	// recent and volumes cache the measurements that isSpared needs. If they are nil, isSpared
	// measures again.
	recent  map[string]recentResults
	volumes *VolumeSpace
}

func (d *Dirs) newRelief(ctx context.Context, disk room.Disk) *relief {
	onDisk := func(dir string) bool {
		other, err := d.Stat(dir)
		return err == nil && other.Device == disk.Device
	}
	d.endStalls()
	r := &relief{Dirs: d, disk: disk, cached: onDisk(d.cacheDir()), uninformed: !d.informed()}
	if d.RemoveCopyRecords != nil && onDisk(d.DataDir) {
		d.RemoveCopyRecords(ctx)
	}
	for _, root := range d.Roots() {
		if !onDisk(root) {
			continue
		}
		r.roots = append(r.roots, root)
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
func (r *relief) short(goal room.Space) bool {
	enough := (room.Space{}).Covers(r.lack(goal))
	r.reached = r.reached || enough
	return !enough
}

// reclaimable returns how much of a directory can be deleted without losing results.
func (d *Dirs) reclaimable(ctx context.Context, e entry) room.Space {
	switch u := d.measure(ctx, e); {
	case u.unstarted, u.isRedundant(), u.results.Files == 0, d.isReplaced(e.path), isFetched(e):
		return u.total
	case u.inputs:
		return u.total.Minus(u.results)
	}
	return room.Space{}
}

// helps reports whether evicting everything that claim c allows would free at least lack. The
// directories in settling count as fully deletable.
func (r *relief) helps(ctx context.Context, c Claim, settling []entry, lack room.Space) bool {
	var sum room.Space
	for i, e := range slices.Concat(settling, r.finished) {
		switch {
		case sum.Covers(lack):
			return true
		case i < len(settling), r.mayTake(ctx, e, c):
			sum = sum.Plus(r.measure(ctx, e).total)
		default:
			sum = sum.Plus(r.reclaimable(ctx, e))
		}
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
	// Clear isSpared's cache, because results that counted as replaceable (uploaded or fetched) may
	// turn out below to be last copies.
	r.recent = nil
	r.freeFetched(ctx, goal)
	r.each(ctx, goal, func(e entry) (removed bool) {
		u := r.measure(ctx, e)
		if u.unstarted {
			return r.informed() && r.remove(e, causeUnstarted)
		}
		if u.inputs {
			r.strip(ctx, e, causeFull)
		}
		return false
	})
	r.each(ctx, goal, func(e entry) bool { return r.informed() && r.removeStored(ctx, e) })
	r.each(ctx, goal, func(e entry) bool { return r.informed() && r.isReplaced(e.path) && r.remove(e, causeReplaced) })
}

// freeReplaceable evicts all kinds of replaceable data until free space reaches goal. exhausted is
// true if free space stayed below goal throughout, which means that there is no more replaceable
// data to evict. Otherwise, eviction may have stopped early. Some replaceable data can then remain,
// even if running jobs have already filled the disk again.
func (r *relief) freeReplaceable(ctx context.Context, goal room.Space) (exhausted bool) {
	r.reached = false
	r.freeAnyFetched(ctx, goal)
	r.freeCache(ctx, goal, 0)
	r.freeReclaimable(ctx, goal)
	r.freeEnvironments(ctx, goal, 0)
	return !r.reached
}

// each calls free for the finished jobs, the oldest first, until the goal is reached.
func (r *relief) each(ctx context.Context, goal room.Space, free func(entry) (removed bool)) {
	done := false
	r.finished = slices.DeleteFunc(r.finished, func(e entry) bool {
		done = done || ctx.Err() != nil || !r.short(goal)
		return !done && free(e)
	})
}

// mustWait reports whether space is short, but goal would be reachable once the directories of jobs
// that have just ended are released.
func (r *relief) mustWait(ctx context.Context, goal room.Space, c Claim) bool {
	return len(r.settling) > 0 && r.short(goal) && r.helps(ctx, c, r.settling, r.lack(goal))
}

// errSettling tells free to retry, because a job that has just ended may soon release enough space.
var errSettling = errors.New("a job has just ended")

// free evicts files until need fits on root's disk, or returns a *room.FullError. keep is the
// additional space that must remain free; pass it to room.Disk.Keeping.
func (d *Dirs) free(ctx context.Context, root string, need room.Space, c Claim) (keep room.Space, _ error) {
	for {
		keep, err := d.freeOnce(ctx, root, need, c)
		if !errors.Is(err, errSettling) {
			return keep, err
		}
		if err := clock.Sleep(ctx, settlePause); err != nil {
			return keep, err
		}
	}
}

func (d *Dirs) freeOnce(ctx context.Context, root string, need room.Space, c Claim) (keep room.Space, _ error) {
	disk, err := d.disk(root)
	keep = disk.HostReserve()
	if err != nil || disk.Keeping(keep).Check(need) == nil {
		return keep, err
	}
	unlock, err := d.lockRemoval(ctx)
	if err != nil {
		return keep, err
	}
	defer unlock()
	r := d.newRelief(ctx, disk)
	// Evict replaceable data first. Job directories are touched only if the new files can then fit.
	goal := need.Plus(keep)
	if r.helps(ctx, c, nil, r.lack(goal).Minus(r.cacheSize())) {
		r.freeFetched(ctx, need.Plus(disk.Comfortable()))
		r.freeAnyFetched(ctx, goal) // an optional cache upload must not cost anyone an environment
	}
	r.freeCache(ctx, goal, 0)
	r.freeEnvironments(ctx, goal, 0)
	if r.helps(ctx, c, nil, r.lack(need.Plus(disk.Keeping(r.floor(ctx, c)).Reserve()))) { // otherwise the files do not fit anyway
		r.freeAnyFetched(ctx, goal)
		r.freeReclaimable(ctx, goal)
	}
	keep = r.floor(ctx, c) // recompute, since uploaded results may have proved to be last copies
	goal = need.Plus(disk.Keeping(keep).Reserve())
	// Prefer waiting for a job that has just ended to evicting a last copy.
	if r.mustWait(ctx, goal, c) {
		return keep, errSettling
	}
	r.freeLastCopies(ctx, goal, c)
	r.lack(goal)
	return keep, cmp.Or(ctx.Err(), r.disk.Keeping(keep).Check(need))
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
	d.endStalls()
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
		if w.low != nil && (worst == nil || w.low.Stalled || w.low.AtRisk > worst.AtRisk) {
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
	if !r.mustWait(ctx, disk.HostReserve(), claimAll) {
		r.freeLastCopies(ctx, disk.HostReserve(), claimAll)
	}
	w.low, w.short = r.warning(ctx)
	w.free = r.disk.Free
	r.nameLargest(ctx, w)
}

// warning returns a low-disk warning, or nil. short reports whether free space would stay low even
// after evicting all replaceable data; see watch.short. A warning requires short and at least one
// of these conditions:
//
//   - Some results are at risk of eviction, or are protected from it.
//   - Eviction has stalled.
//   - Free space is below the host's reserve, and the host has job directories.
func (r *relief) warning(ctx context.Context) (_ *wire.LowDisk, short bool) {
	lack := r.lack(r.disk.Comfortable()).Minus(r.cacheSize())
	low := &wire.LowDisk{Free: max(r.disk.Free.Bytes, 0), Reserve: r.disk.HostReserve().Bytes, Stalled: r.isStalled()}
	protected, endangered := map[uint64]int64{}, map[uint64]int64{}
	for i, e := range slices.Concat(r.finished, r.settling) {
		if (room.Space{}).Covers(lack) {
			return nil, false
		}
		reclaimable := r.reclaimable(ctx, e)
		lack = lack.Minus(reclaimable)
		switch results := r.measure(ctx, e).total.Minus(reclaimable); {
		case results.Files <= 0, i >= len(r.finished):
		case isProtected(e):
			o := readOrigin(e.path)
			protected[o.runIn(e.path).Job] += results.Bytes
		case r.isSpared(ctx, e): // cleanup does not evict these results, so they are not at risk
		default:
			low.AtRisk, low.Jobs = low.AtRisk+results.Bytes, low.Jobs+1
			o := readOrigin(e.path)
			endangered[cmp.Or(o.runIn(e.path).Job, e.job)] += results.Bytes
		}
	}
	low.Inodes, low.Protected = lack.Bytes <= 0, protectedJobs(protected)
	low.Endangered = protectedJobs(endangered)
	full := !r.disk.Free.Covers(r.disk.HostReserve()) && len(r.list(r.Roots()[0]))+len(r.list(r.Roots()[1])) > 0
	nothingToReport := low.Jobs+len(protected) == 0 && !full && !low.Stalled
	short = !(room.Space{}).Covers(lack)
	if !short || nothingToReport {
		return nil, short
	}
	return low, true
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
