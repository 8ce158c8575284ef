package workdir

import (
	"context"
	"errors"
	"time"

	"rcd/model"
	"rcd/wire"
)

// The controllers may evict results that still exist on a host. Before a host deletes uploaded
// results, the lease table must therefore record that the controllers hold the last copy.

// ErrNotStored is returned by Config.Release if the cluster does not store the results.
var ErrNotStored = errors.New("the cluster does not keep the results")

const (
	// releaseTimeout outlasts an election, but expires before the client stops retrying.
	releaseTimeout = 8 * time.Second
	// releasePause is the delay before a failed release is retried. Until then, the results are
	// treated as a last copy.
	releasePause = time.Minute
)

// notifyRemoval asks the cluster for permission to delete a directory's uploaded results. The caller
// holds d.removing, which is unlocked during the request.
func (d *Dirs) notifyRemoval(ctx context.Context, e entry) error {
	mark, o := d.readMark(e.path), readOrigin(e.path)
	if mark.Stamps == "" {
		return ErrNotStored
	}
	run := o.runIn(e.path)
	request := wire.ResultsRelease{Lease: run.Lease, Rest: d.isStored(ctx, e.path, model.PartRest)}
	<-d.removing
	defer func() { d.removing <- struct{}{} }()
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	err := d.Release(ctx, run.Job, request)
	if err != nil {
		d.Log.Info("the cluster has not confirmed that it keeps the results of a job", "job", run.Job, "err", err)
	}
	return err
}

// confirm calls release. After one timeout, it fails immediately for the rest of the eviction pass.
func (r *relief) confirm(ctx context.Context, e entry) error {
	if r.outage != nil {
		return r.outage
	}
	err := r.notifyRemoval(ctx, e)
	if errors.Is(err, context.DeadlineExceeded) {
		r.outage = err
	}
	return err
}

// removeStored removes a directory if the cluster confirms that it stores all of its results.
func (r *relief) removeStored(ctx context.Context, e entry) (removed bool) {
	u := r.measure(ctx, e)
	if !u.isRedundant() {
		return false
	}
	var err error
	if u.results.Files > 0 {
		err = r.confirm(ctx, e)
	}
	if err == nil && !r.isStored(ctx, e.path, u.work.Part) {
		err = ErrNotStored
	}
	if err != nil {
		r.noteUnconfirmed(e, u, err)
		return false
	}
	return r.remove(e, causeStored)
}

// noteUnconfirmed records that the controllers did not confirm the release of the directory e. u is
// the directory's measured usage, and err is the error from the release request.
func (r *relief) noteUnconfirmed(e entry, u usage, err error) {
	u.unconfirmed, u.releaseDenied = time.Now(), errors.Is(err, ErrNotStored)
	r.remember(e.path, u)
}
