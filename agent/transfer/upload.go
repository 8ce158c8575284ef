package transfer

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"rcd/agent/workdir"
	"rcd/client"
	"rcd/internal/clock"
	"rcd/internal/files/bundle/pack"
	"rcd/model"
	"rcd/wire"
)

// The leader lists the results that the host must upload. Upload progress is not persisted: after a
// restart, the leader resends the list, and the controllers still have the objects sent so far.

const (
	// uploadsAtOnce limits concurrent uploads, separately for finished attempts and for rc save.
	// Allowing two keeps a large upload from blocking small ones.
	uploadsAtOnce = 2
	// retryFailedUpload is the delay before a failed upload is retried.
	retryFailedUpload = 10 * time.Minute
	// relistPause is the minimum delay before a finished upload is repeated. It gives the leader
	// time to remove the upload from its list.
	relistPause = 5 * time.Second
	// reportGrace is how long a report waits for its response after the upload is canceled. The
	// report makes the leader unlist the upload, and the new list can arrive before the response.
	reportGrace = 2 * time.Second
	// finalTries limits how often a finished attempt's results are read if they keep changing. A
	// hold or a copy job can still write to the directory.
	finalTries = 3
)

// uploadKey identifies an upload.
type uploadKey struct {
	generation uint64
	model.JobRef
	request uint32
	part    model.Part
}

// upload tracks an upload that the leader has requested, or that is still being canceled.
type upload struct {
	directory uint64
	save      bool
	// cancel stops the upload's goroutine, which then closes done. It is nil if none is running.
	cancel context.CancelFunc
	done   chan struct{}
	// ended is when the last uncanceled try finished, and pause is the delay before the next.
	ended time.Time
	pause time.Duration
	// unsaved is why that try failed, as reported to the leader.
	unsaved model.Unsaved
}

// due returns when to retry the upload. listed is the leader's current request for it.
func (u *upload) due(listed wire.Upload) time.Time {
	if listed.Failed && u.unsaved != 0 {
		return u.ended.Add(retryFailedUpload)
	}
	return u.ended.Add(u.pause)
}

func (m *Manager) wake() {
	select {
	case m.changed <- struct{}{}:
	default:
	}
}

// SetUploads replaces the uploads that the leader requests. It does not block.
func (m *Manager) SetUploads(list wire.Directories) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.list = list
	m.wake()
}

// Run starts and stops uploads until the agent stops, and then waits for them.
func (m *Manager) Run() {
	defer m.wait.Wait()
	for {
		jobsChanged := m.host.JobsChanged() // first, so that no change after MayUpload is missed
		next, listed := m.scheduleUploads()
		if !listed {
			jobsChanged = nil
		}
		timer := time.NewTimer(next)
		select {
		case <-m.changed:
		case <-jobsChanged:
		case <-timer.C:
		case <-m.ctx.Done():
			return
		}
		timer.Stop()
	}
}

// scheduleUploads starts and cancels uploads to match the leader's list. It returns the time until
// the next retry, and whether the list contains any uploads.
func (m *Manager) scheduleUploads() (next time.Duration, listed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	keyOf := func(order wire.Upload) uploadKey {
		return uploadKey{m.list.Generation, order.JobRef, order.Request, order.Part}
	}
	wanted, running := map[uploadKey]bool{}, map[bool]int{} // running is by upload.save
	for _, order := range m.list.Uploads {
		wanted[keyOf(order)] = true
	}
	// Cancel or forget uploads that are no longer listed, and count those still running.
	for key, each := range m.uploads {
		switch {
		case each.cancel != nil:
			running[each.save]++
			if !wanted[key] {
				each.cancel()
			}
		case !wanted[key]:
			delete(m.uploads, key)
		}
	}
	// Start the uploads that are due, up to the concurrency limit.
	next = retryFailedUpload
	for _, order := range m.list.Uploads {
		each := m.uploads[keyOf(order)]
		if each == nil {
			each = &upload{directory: order.Directory, save: order.Request != 0}
			m.uploads[keyOf(order)] = each
		}
		switch wait := time.Until(each.due(order)); {
		case each.cancel != nil:
		case wait > 0:
			next = min(next, wait)
		case running[each.save] < uploadsAtOnce && m.host.MayUpload(order):
			running[each.save]++
			m.startUpload(each, order)
		}
	}
	return next, len(wanted) > 0
}

// startUpload tries an upload in the background. The caller holds mu.
func (m *Manager) startUpload(each *upload, order wire.Upload) {
	ctx, cancel := context.WithCancel(m.ctx)
	each.cancel, each.done = cancel, make(chan struct{})
	try := &uploadTry{Manager: m, order: order, generation: m.list.Generation, maxBytes: m.list.MaxBytes}
	if order.Failed {
		try.known = each.unsaved
	}
	m.wait.Go(func() {
		defer m.wake()
		defer cancel()
		if order.Request == 0 { // scanning the directory now would delay the next job's start
			m.host.AwaitStarts(ctx)
		}
		unsaved := try.run(ctx)
		m.mu.Lock()
		defer m.mu.Unlock()
		if ctx.Err() == nil {
			each.ended, each.pause, each.unsaved = time.Now(), min(max(2*each.pause, relistPause), retryFailedUpload), unsaved
		}
		each.cancel = nil
		close(each.done)
	})
}

// StopUploads stops the uploads of a directory in which a job is about to start. It returns a channel
// for each, which is closed when it has stopped. Host.MayUpload must refuse them before the call, or
// they start again.
func (m *Manager) StopUploads(directory uint64) (stopped []<-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, each := range m.uploads {
		if each.directory == directory && each.cancel != nil {
			each.cancel()
			stopped = append(stopped, each.done)
		}
	}
	return stopped
}

// uploadTry is one try at uploading an attempt's results and reporting the outcome.
type uploadTry struct {
	*Manager
	order      wire.Upload
	generation uint64
	maxBytes   int64
	known      model.Unsaved // the failure already recorded in the lease table
	logged     bool          // an outage was logged
}

// run performs the upload and returns the failure recorded in the lease table. It returns 0 if the
// upload succeeded, is no longer wanted, or its failure could not be reported.
func (t *uploadTry) run(ctx context.Context) model.Unsaved {
	begun := time.Now()
	snapshot, sent, err := t.store(ctx)
	for tries := 1; errors.Is(err, pack.ErrChanged) && t.order.Request == 0 && tries < finalTries; tries++ {
		if err = clock.Sleep(ctx, retryPause); err == nil {
			snapshot, sent, err = t.store(ctx)
		}
	}
	if err == nil {
		t.log.Info("stored the results of a job", "job", t.order.Job, "lease", t.order.Lease, "save", t.order.Request, "part", t.order.Part,
			"files", snapshot.Files, "bytes", snapshot.Bytes, "sent", sent, "took", time.Since(begun).Round(time.Millisecond))
		if t.order.Request == 0 {
			_ = snapshot.MarkStored() // a failure only delays the directory's eviction
		}
		return 0
	}
	if ctx.Err() != nil || errors.Is(err, client.ErrUploadNotWanted) {
		return 0
	}
	unsaved := unsavedOf(err)
	t.log.Warn("failed to store the results of a job", "job", t.order.Job, "lease", t.order.Lease, "save", t.order.Request, "part", t.order.Part, "cause", unsaved, "err", err)
	if unsaved == t.known {
		return unsaved
	}
	report := t.newReport(ctx)
	report.Unsaved = unsaved.String()
	if t.persist(ctx, func(sink Controllers) error { return sink.ReportResults(ctx, model.JobID(t.order.Job), report) }) != nil {
		return 0
	}
	return unsaved
}

func (t *uploadTry) attempt() workdir.Attempt {
	return workdir.Attempt{
		Cluster: t.files.Table().Cluster, Number: t.order.Directory, Owner: t.order.Owner, Generation: t.generation, Lease: t.order.Lease,
	}
}

// newReport returns a report without an outcome.
func (t *uploadTry) newReport(ctx context.Context) wire.ResultsReport {
	report := wire.ResultsReport{Lease: t.order.Lease, Request: t.order.Request, Part: t.order.Part}
	if t.order.Served {
		report.Sizes = t.files.Sizes(ctx, t.attempt(), t.order.Results)
	}
	return report
}

// store reads the results, sends them, and reports them. sent is in bytes.
func (t *uploadTry) store(ctx context.Context) (snapshot *workdir.Snapshot, sent int64, err error) {
	read := t.files.Snapshot
	if t.order.Request != 0 {
		read = t.files.LiveSnapshot
	}
	if snapshot, err = read(ctx, t.attempt(), workdir.Selection{Paths: t.order.Results, Part: t.order.Part}, t.maxBytes); err != nil {
		return nil, 0, err
	}
	source := client.BundleSource{Manifest: snapshot.Manifest, Object: func(sum [32]byte) ([]byte, error) {
		object, err := snapshot.Object(sum)
		if err != nil {
			return nil, readError{err}
		}
		return object, nil
	}}
	err = t.persist(ctx, func(sink Controllers) error {
		var all *wire.Bundle
		if !snapshot.IsEmpty() {
			stored, err := sink.UploadResults(ctx, t.order, source)
			sent += stored.Sent
			if err != nil {
				return err
			}
			if err := snapshot.Verify(ctx); err != nil {
				return readError{err}
			}
			all = &wire.Bundle{ID: stored.ID, Files: snapshot.Files, Bytes: snapshot.Bytes}
		}
		report := t.newReport(ctx)
		report.Bundle = all
		return t.reportStored(ctx, sink, report)
	})
	return snapshot, sent, err
}

// reportStored reports a successful upload. It outlives ctx by reportGrace, because only the
// response tells the host that the cluster has stored the results.
func (t *uploadTry) reportStored(ctx context.Context, sink Controllers, report wire.ResultsReport) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	reporting, cancel := context.WithCancel(t.ctx)
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(reportGrace, cancel) })()
	return sink.ReportResults(reporting, model.JobID(t.order.Job), report)
}

// readError wraps a failure to read local files, which persist must not retry as an outage.
type readError struct{ error }

func (e readError) Unwrap() error { return e.error }

// persist retries requests until an outage ends, so that the outage does not fail the upload.
func (t *uploadTry) persist(ctx context.Context, requests func(Controllers) error) error {
	for {
		sink, err := t.host.Dial()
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
		if err := clock.Sleep(ctx, retryPause); err != nil {
			return err
		}
	}
}

// unsavedOf maps an upload error to a cause that is safe to report. The error text may contain a
// file name, so it is only logged.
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
