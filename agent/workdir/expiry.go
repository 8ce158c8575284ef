package workdir

import (
	"context"
	"errors"
	"sync"
	"time"

	"rcd/wire"
)

// noticeTimeout outlasts an election, but expires before the client stops retrying.
const noticeTimeout = 8 * time.Second

// Sweep performs periodic cleanup, and can take minutes. Of the jobs that ended before the given
// time, it removes everything but unfetched results. It also removes superseded directories,
// temporary files, old bundles and environments, strips duplicated inputs, and syncs the
// directories of retryable jobs.
func (d *Dirs) Sweep(ctx context.Context, before time.Time) {
	if err := d.syncForRetries(); err != nil {
		d.Log.Warn("failed to sync the files of jobs", "err", err)
	}
	unlock, err := d.lockRemoval(ctx)
	if err != nil {
		return
	}
	defer unlock()
	d.removeDrafts((*draft).isExpired)
	for _, root := range d.Roots() {
		// Reclaim the environment clones of finished jobs for reuse first. The loop below strips
		// job directories down to their results, which would delete the clones.
		eachStore([]string{root}, d.recycleClones)
		d.removeLeftovers(ctx, root)
		d.removeStaged(root, func(stopped time.Time) bool { return time.Since(stopped) > stageRetention })
		for _, e := range d.list(root) {
			if ctx.Err() != nil || !d.informed() {
				break
			}
			if _, superseded := d.listedAs(e.path); superseded {
				d.remove(e, causeReplaced)
			} else if e.ended.Before(before) && !d.needed(e) {
				d.expire(ctx, e)
			} else if d.hasDuplicateInputs(ctx, e) {
				d.strip(ctx, e, causeExpired, keepWritten)
			}
		}
	}
	d.sweepStores(ctx)
	d.saveAges()
	if err := d.cache.Sweep(ctx); err != nil {
		d.Log.Warn("failed to clean the cache of bundles", "err", err)
	}
}

// hasDuplicateInputs reports whether an unneeded directory still contains inputs that every later
// job would duplicate: a service's files, or generated files sent by --mirror.
func (d *Dirs) hasDuplicateInputs(ctx context.Context, e entry) bool {
	o := readOrigin(e.path)
	duplicatedPerJob := o.Serves || o.Outputs
	if !duplicatedPerJob || d.needed(e) {
		return false
	}
	if o.Stripped.IsZero() {
		return true
	}
	return o.Outputs && d.measure(ctx, e).inputs // a fetch may have interrupted the stripping
}

// expire removes an old directory, or only its files outside --results if it has unfetched results.
func (d *Dirs) expire(ctx context.Context, e entry) {
	u := d.measure(ctx, e)
	if d.stateOf(e, u) != unfetched && d.currentState(ctx, e) != unfetched {
		d.remove(e, causeExpired)
	} else if u.hasRest() {
		d.strip(ctx, e, causeExpired, keepResults)
	}
}

// ExpireInputs deletes the inputs of jobs that ended before the given time. It can take minutes.
func (d *Dirs) ExpireInputs(ctx context.Context, before time.Time) {
	d.eachExpired(ctx, before, func(e entry) (more bool) {
		if u := d.measure(ctx, e); u.unstarted {
			d.remove(e, causeExpired)
		} else if u.inputs {
			d.strip(ctx, e, causeExpired, keepWritten)
		}
		return true
	})
}

// Purge removes the directories of jobs that ended before the given time, including unfetched
// results. Call it only if the operator has set a retention period, and after Sweep. It leaves a
// directory for the next call unless the controllers know that their copy becomes the last.
func (d *Dirs) Purge(ctx context.Context, before time.Time) {
	d.eachExpired(ctx, before, func(e entry) (more bool) {
		if d.stateOf(e, d.measure(ctx, e)) != unfetched { // the next Sweep removes it, without a notice
			return true
		}
		err := d.notifyRemoval(ctx, d.Release, e)
		if err == nil {
			d.remove(e, causePurged)
		}
		return !errors.Is(err, context.DeadlineExceeded)
	})
}

// eachExpired calls do for each unneeded directory whose job ended before the given time, until it
// returns false. It holds d.removing during each call.
func (d *Dirs) eachExpired(ctx context.Context, before time.Time, do func(entry) (more bool)) {
	for _, root := range d.Roots() {
		for _, e := range d.list(root) {
			if !e.ended.Before(before) || !d.informed() || d.needed(e) {
				continue
			}
			unlock, err := d.lockRemoval(ctx)
			if err != nil {
				return
			}
			more := do(e)
			unlock()
			if !more {
				return
			}
		}
	}
}

// notifyRemoval tells the controllers that directories are about to be removed, because they evict
// their copy of the results only while the host has one. The caller holds d.removing, which is
// unlocked during the requests. These are concurrent.
func (d *Dirs) notifyRemoval(ctx context.Context, release ReleaseFunc, dirs ...entry) error {
	var runs []lastRun
	for _, e := range dirs {
		// Do not rely on the storedMark. A full disk may have prevented it, or a restore outdated it.
		o := readOrigin(e.path)
		if run := o.runIn(e.path); run.Lease != 0 && o.Cluster == d.Table().Cluster {
			runs = append(runs, run)
		}
	}
	if len(runs) == 0 {
		return nil
	}
	<-d.removing
	defer func() { d.removing <- struct{}{} }()
	ctx, cancel := context.WithTimeout(ctx, noticeTimeout)
	defer cancel()
	errs := make([]error, len(runs))
	var requests sync.WaitGroup
	for i, run := range runs {
		requests.Go(func() {
			if errs[i] = release(ctx, run.Job, wire.ResultsRelease{Lease: run.Lease}); errs[i] != nil {
				d.Log.Warn("failed to notify the controllers before deleting the results of a job", "job", run.Job, "err", errs[i])
			}
		})
	}
	requests.Wait()
	return errors.Join(errs...)
}
