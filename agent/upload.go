package agent

import (
	"context"
	"errors"
	"io/fs"
	"sync"
	"time"

	"rcd/agent/internal/workdir"
	"rcd/client"
	"rcd/internal/bundle/pack"
	"rcd/internal/clock"
	"rcd/model"
	"rcd/wire"
)

// The leader lists the results that the host must store. The agent keeps nothing about them on its disk: the
// list arrives again after a restart, and the controllers then have the objects that were sent.

const (
	// uploadsAtOnce limits the uploads of attempts that have ended, and separately those of rc save. With two, a
	// small one does not wait for a large one.
	uploadsAtOnce = 2
	// retryFailedUpload is the time after which an upload that has failed is tried again.
	retryFailedUpload = 10 * time.Minute
	// relistPause is the least time after which an upload that has ended is repeated. The leader takes it off the
	// list before, unless it requests it again.
	relistPause = 5 * time.Second
	// reportGrace is how long a report waits for its response after its upload is stopped. The leader takes the
	// upload off the list because of the report, and that list can arrive first.
	reportGrace = 2 * time.Second
	// finalTries is how often the results of an attempt that has ended are read if they change. A hold or a
	// copy can still write there.
	finalTries = 3
)

// resultsSink is the part of client.Client that stores results.
type resultsSink interface {
	UploadResults(ctx context.Context, u wire.Upload, source client.BundleSource) (client.StoredBundle, error)
	ReportResults(ctx context.Context, jobID string, report wire.ResultsReport) error
	Close()
}

// uploadKey identifies an upload.
type uploadKey struct {
	generation uint64
	model.JobRef
	request uint32
}

// upload is the state of an upload that is listed, or still stops.
type upload struct {
	directory uint64
	save      bool
	// cancel stops the goroutine, which then closes done; nil: none runs.
	cancel context.CancelFunc
	done   chan struct{}
	// ended is when the last try has ended, unless it was stopped, and pause the time until the next.
	ended time.Time
	pause time.Duration
	// unsaved is the failure of that try, which the leader has.
	unsaved model.Unsaved
}

// due returns when to try the upload again. listed is its present order.
func (u *upload) due(listed wire.Upload) time.Time {
	if listed.Failed && u.unsaved != 0 {
		return u.ended.Add(retryFailedUpload)
	}
	return u.ended.Add(u.pause)
}

// uploader is the state of all uploads.
type uploader struct {
	dial    func() (resultsSink, error)
	changed chan struct{} // capacity 1; wakes runUploads

	mu      sync.Mutex // guards the fields below and all uploads; locked before agent.mu
	list    wire.Directories
	uploads map[uploadKey]*upload
}

func (a *agent) newUploader() *uploader {
	return &uploader{
		dial:    func() (resultsSink, error) { return a.newClient() },
		changed: make(chan struct{}, 1), uploads: map[uploadKey]*upload{},
	}
}

func (u *uploader) wake() {
	select {
	case u.changed <- struct{}{}:
	default:
	}
}

// setUploads replaces the uploads that the leader requests. It does not block.
func (a *agent) setUploads(list wire.Directories) {
	a.uploader.mu.Lock()
	defer a.uploader.mu.Unlock()
	a.uploader.list = list
	a.uploader.wake()
}

// runUploads starts and stops uploads until the agent stops.
func (a *agent) runUploads() {
	for {
		a.mu.Lock()
		jobsChanged := a.wake
		a.mu.Unlock()
		next, listed := a.scheduleUploads()
		if !listed {
			jobsChanged = nil
		}
		timer := time.NewTimer(next)
		select {
		case <-a.uploader.changed:
		case <-jobsChanged:
		case <-timer.C:
		case <-a.ctx.Done():
			return
		}
		timer.Stop()
	}
}

// scheduleUploads makes the uploads follow the list. It returns when one becomes due, and whether any is listed.
func (a *agent) scheduleUploads() (next time.Duration, listed bool) {
	u := a.uploader
	u.mu.Lock()
	defer u.mu.Unlock()
	keyOf := func(order wire.Upload) uploadKey { return uploadKey{u.list.Generation, order.JobRef, order.Request} }
	wanted, running := map[uploadKey]bool{}, map[bool]int{} // running is by upload.save
	for _, order := range u.list.Uploads {
		wanted[keyOf(order)] = true
	}
	for key, each := range u.uploads {
		switch {
		case each.cancel != nil:
			running[each.save]++
			if !wanted[key] {
				each.cancel()
			}
		case !wanted[key]:
			delete(u.uploads, key)
		}
	}
	next = retryFailedUpload
	for _, order := range u.list.Uploads {
		each := u.uploads[keyOf(order)]
		if each == nil {
			each = &upload{directory: order.Directory, save: order.Request != 0}
			u.uploads[keyOf(order)] = each
		}
		switch wait := time.Until(each.due(order)); {
		case each.cancel != nil:
		case wait > 0:
			next = min(next, wait)
		case running[each.save] < uploadsAtOnce && a.mayUpload(order):
			running[each.save]++
			a.startUpload(each, order)
		}
	}
	return next, len(wanted) > 0
}

// mayUpload reports whether the directory of an upload is as its attempt has left it, or rc save requests it. The
// lease table can end an attempt before its host does, and learns of the start of the next one after it.
func (a *agent) mayUpload(order wire.Upload) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if order.Request != 0 {
		j := a.jobs[key{order.Job, order.Lease}]
		return j != nil && j.outcome == nil
	}
	for _, j := range a.jobs {
		switch {
		case j.kind != model.KindJob, j.filesOf != order.Directory:
		case j.outcome == nil, j.lease > order.Lease && j.hasStarted():
			return false
		}
	}
	return true
}

// startUpload tries an upload in the background. The caller holds uploader.mu.
func (a *agent) startUpload(each *upload, order wire.Upload) {
	u := a.uploader
	ctx, cancel := context.WithCancel(a.ctx)
	each.cancel, each.done = cancel, make(chan struct{})
	try := &uploadTry{agent: a, order: order, generation: u.list.Generation, maxBytes: u.list.MaxBytes}
	if order.Failed {
		try.known = each.unsaved
	}
	a.wait.Go(func() {
		defer u.wake()
		defer cancel()
		unsaved := try.run(ctx)
		u.mu.Lock()
		defer u.mu.Unlock()
		if ctx.Err() == nil {
			each.ended, each.pause, each.unsaved = time.Now(), min(max(2*each.pause, relistPause), retryFailedUpload), unsaved
		}
		each.cancel = nil
		close(each.done)
	})
}

// stopUploads stops the uploads of the directory of a job that is about to start, and waits for that. They
// continue only if its program does not start.
func (a *agent) stopUploads(j *job) error {
	var stopping []chan struct{}
	a.uploader.mu.Lock()
	for _, each := range a.uploader.uploads {
		if each.directory == j.filesOf && each.cancel != nil {
			each.cancel()
			stopping = append(stopping, each.done)
		}
	}
	a.uploader.mu.Unlock()
	for _, done := range stopping {
		if err := a.await(j, done); err != nil {
			return err
		}
	}
	return nil
}

// uploadTry stores the results of an attempt, or fails to, and reports that.
type uploadTry struct {
	*agent
	order      wire.Upload
	generation uint64
	maxBytes   int64
	known      model.Unsaved // a failure that the lease table has already
	logged     bool          // an outage was logged
}

// run returns the failure that the lease table has afterwards; 0: none, or the upload was not wanted.
func (t *uploadTry) run(ctx context.Context) model.Unsaved {
	begun := time.Now()
	snapshot, sent, err := t.store(ctx)
	for tries := 1; errors.Is(err, pack.ErrChanged) && t.order.Request == 0 && tries < finalTries; tries++ {
		if err = clock.Sleep(ctx, fetchPause); err == nil {
			snapshot, sent, err = t.store(ctx)
		}
	}
	if err == nil {
		t.log.Info("stored the results of a job", "job", t.order.Job, "lease", t.order.Lease, "save", t.order.Request,
			"files", snapshot.Files, "bytes", snapshot.Bytes, "sent", sent, "took", time.Since(begun).Round(time.Millisecond))
		if t.order.Request == 0 {
			_ = snapshot.MarkStored() // on a full disk, the results only stay for longer
		}
		return 0
	}
	if ctx.Err() != nil || errors.Is(err, client.ErrUploadNotWanted) {
		return 0
	}
	unsaved := unsavedOf(err)
	t.log.Warn("failed to store the results of a job", "job", t.order.Job, "lease", t.order.Lease, "save", t.order.Request, "cause", unsaved, "err", err)
	if unsaved == t.known {
		return unsaved
	}
	report := wire.ResultsReport{Lease: t.order.Lease, Request: t.order.Request, Unsaved: unsaved.String()}
	if t.persist(ctx, func(sink resultsSink) error { return sink.ReportResults(ctx, model.JobID(t.order.Job), report) }) != nil {
		return 0
	}
	return unsaved
}

// store reads the results, sends them, and reports them. sent is in bytes.
func (t *uploadTry) store(ctx context.Context) (snapshot *workdir.Snapshot, sent int64, err error) {
	attempt := workdir.Attempt{
		Cluster: t.state.Cluster().ClusterID, Number: t.order.Directory, Owner: t.order.Owner, Generation: t.generation, Lease: t.order.Lease,
	}
	if snapshot, err = t.files.Snapshot(ctx, attempt, t.order.Results, t.maxBytes); err != nil {
		return nil, 0, err
	}
	source := client.BundleSource{Manifest: snapshot.Manifest, Object: func(sum [32]byte) ([]byte, error) {
		object, err := snapshot.Object(sum)
		if err != nil {
			return nil, readError{err}
		}
		return object, nil
	}}
	err = t.persist(ctx, func(sink resultsSink) error {
		report := wire.ResultsReport{Lease: t.order.Lease, Request: t.order.Request}
		if !snapshot.IsEmpty() {
			stored, err := sink.UploadResults(ctx, t.order, source)
			if sent += stored.Sent; err != nil {
				return err
			}
			if err := snapshot.Verify(ctx); err != nil {
				return readError{err}
			}
			report.Bundle = &wire.Bundle{ID: stored.ID, Files: snapshot.Files, Bytes: snapshot.Bytes}
		}
		return t.reportStored(ctx, sink, report)
	})
	return snapshot, sent, err
}

// reportStored sends a report. Without the response, the host would not know that the cluster has the results.
func (t *uploadTry) reportStored(ctx context.Context, sink resultsSink, report wire.ResultsReport) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	reporting, cancel := context.WithCancel(t.ctx)
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(reportGrace, cancel) })()
	return sink.ReportResults(reporting, model.JobID(t.order.Job), report)
}

// readError is an error of the directory during a request.
type readError struct{ error }

func (e readError) Unwrap() error { return e.error }

// persist repeats requests during an outage, which is no failure of the upload.
func (t *uploadTry) persist(ctx context.Context, requests func(resultsSink) error) error {
	for {
		sink, err := t.uploader.dial()
		if err == nil {
			err = requests(sink)
			sink.Close()
		}
		switch {
		case err == nil, ctx.Err() != nil:
			return err
		case errors.Is(err, client.ErrUploadNotWanted), errors.As(err, new(readError)), client.UnsavedOf(err) != 0:
			return err
		case !t.logged:
			t.logged = true
			t.log.Warn("cannot store the results of a job; trying again", "job", t.order.Job, "lease", t.order.Lease, "err", err)
		}
		if err := clock.Sleep(ctx, fetchPause); err != nil {
			return err
		}
	}
}

// unsavedOf returns the cause to report for the error of an upload. Its text may name a file, so it is only logged.
func unsavedOf(err error) model.Unsaved {
	switch refused := client.UnsavedOf(err); {
	case refused != 0:
		return refused
	case errors.Is(err, workdir.ErrDeleted):
		return model.UnsavedDeleted
	case errors.Is(err, pack.ErrTooLarge):
		return model.UnsavedTooLarge
	case errors.Is(err, pack.ErrChanged):
		return model.UnsavedChanged
	case errors.Is(err, fs.ErrPermission):
		return model.UnsavedUnreadable
	}
	return model.UnsavedFailed
}
