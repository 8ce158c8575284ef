package workdir

import (
	"context"
	"errors"
	"time"

	"rcd/model"
	"rcd/wire"
)

// The controllers can evict results that a host has too. So before the host deletes stored results, the
// lease table must record that the controllers have the last copy.

// ErrNotStored is the error of Config.Release if the cluster does not have the results.
var ErrNotStored = errors.New("the cluster does not keep the results")

const (
	// releaseTimeout is longer than an election, and shorter than the retries of a client.
	releaseTimeout = 8 * time.Second
	// releasePause is how long results count as unstored after a failed request, before the next one.
	releasePause = time.Minute
)

// release asks the cluster for permission to delete a directory's uploaded results. The caller
// holds removing, which is unlocked during the request.
func (d *Dirs) release(ctx context.Context, e entry) error {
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
	err := r.release(ctx, e)
	if errors.Is(err, context.DeadlineExceeded) {
		r.outage = err
	}
	return err
}

// removeStored removes a directory if the cluster confirms that it has all the work in it.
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
		u.unconfirmed, u.releaseDenied = time.Now(), errors.Is(err, ErrNotStored)
		r.remember(e.path, u)
		return false
	}
	return r.remove(e, causeStored)
}
