package job

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/gob"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/internal/net/overload"
	"rcd/internal/text/slashpath"
	"rcd/model"
	"rcd/wire"
)

// This file finds out what a project's earlier jobs have changed. Listing a job's results starts a
// transfer job on its host, so the answer for a finished job is cached.

// listingTimeout limits the listing of one job's results. It is longer than a leader election.
const listingTimeout = 30 * time.Second

// earlierJob is what a submission needs to know about an earlier job. The cache stores its exported
// fields with gob, because file names need not be valid UTF-8.
type earlierJob struct {
	mirror.Job
	Bundle  string
	Sources []string // the values of --from, and the job of --resume
	Results []string
	// Dir and Sent are the uploaded directory and the submission time on this machine, if known.
	Dir  string
	Sent time.Time
	// Request is the request ID of the submission, if it was on this machine.
	Request      string
	Run          runDigest
	OutsideModel *model.OutsideModel

	// Changed and Sizes are the results of files.ChangedPaths, once listChanges has succeeded.
	Changed map[string]time.Time
	Sizes   map[string]int64

	state *wire.Job // nil if the job comes from the cache, or is not in the cluster's history
}

func earlierJobOf(state *wire.Job) *earlierJob {
	from := originOf(state)
	j := &earlierJob{Job: mirror.JobOf(state), Results: state.Results, Dir: from.Sync, Sent: from.At, Request: from.Request, state: state}
	j.Run = digestRun(state.Command, state.Env, state.Cwd)
	if j.Sources = state.FromPaths; j.Sources == nil {
		j.Sources = state.From
	}
	if state.Resume != "" {
		j.Sources = append(slices.Clip(j.Sources), state.Resume)
	}
	if state.Work != nil {
		j.OutsideModel = state.Work.OutsideModel
	}
	if state.Bundle != nil {
		j.Bundle = state.Bundle.ID
	}
	return j
}

// keeps reports whether rc fetch applies the job's change to a path.
func (j *earlierJob) keeps(name string) bool {
	return len(j.Results) == 0 || slashpath.WithinAny(name, j.Results)
}

// lookUp returns the current state of a job, or nil if the cluster does not know the job.
func (r *Tracker) lookUp(ctx context.Context, id mirror.Job) (*wire.Job, error) {
	state, err := r.Client.Job(ctx, id.ID)
	switch {
	case err != nil && failure.CodeOf(err) != failure.ExitNotFound:
		return nil, err
	case err != nil, mirror.JobOf(state) != id:
		return nil, nil
	}
	return state, nil
}

// listChanges sets the Changed field of a finished job whose state is known.
func (r *Tracker) listChanges(ctx context.Context, j *earlierJob) error {
	if cached := r.cachedJob(j.Job, cacheListed); cached != nil {
		j.Changed, j.Sizes = cached.Changed, cached.Sizes
		return nil
	}
	ctx, cancel := overload.WithTimeout(ctx, listingTimeout)
	defer cancel()
	if r.mayHaveResults(ctx, j.state) {
		// Hosts list results only for their owner.
		owner := r.Client.With(r.Config.WithDefaults(client.Options{Submitter: j.state.Submitter}))
		defer owner.Close()
		var err error
		if j.Changed, j.Sizes, err = files.ChangedPaths(ctx, owner, j.ID); err != nil {
			return err
		}
	}
	r.cacheJob(j, cacheListed)
	return nil
}

// mayHaveResults reports whether fetching a finished job could change the project. If a host does not
// respond, it assumes so.
func (r *Tracker) mayHaveResults(ctx context.Context, j *wire.Job) bool {
	if describe.LastHosts(j) == nil || j.Work == nil || j.Work.Gone() {
		return false
	}
	if stored := j.Work.StoredVersion(); stored != nil && stored.Files > 0 {
		return true
	}
	onHosts, err := r.Client.ResultsSize(ctx, j.ID)
	if err != nil {
		return true
	}
	return !onHosts.Unchanged && onHosts.State != wire.ResultsDeleted
}

// cacheKind is what the cache knows about a job. It is a part of the file's name.
type cacheKind string

const (
	cacheFinished cacheKind = "finished" // the job has finished, but its changes are unknown
	cacheListed   cacheKind = "listed"   // earlierJob.Changed is complete
)

// jobCachePath returns the cache file of a job, or "". It expires with the job's origin. The name
// includes the cluster, because another cluster reports the job as unknown.
func (r *Tracker) jobCachePath(id mirror.Job, kind cacheKind) string {
	path := originPath(id.ID, time.UnixMilli(id.SubmittedMS))
	if path == "" {
		return ""
	}
	cluster := sha256.Sum256(fmt.Append(nil, r.Config.Pin.String(), r.Config.Controllers))
	return fmt.Sprintf("%s.%s-%x", path, kind, cluster[:8])
}

// cachedJob returns a job that an earlier submission has stored, or nil.
func (r *Tracker) cachedJob(id mirror.Job, kind cacheKind) *earlierJob {
	var j earlierJob
	data, err := os.ReadFile(r.jobCachePath(id, kind))
	if err != nil || gob.NewDecoder(bytes.NewReader(data)).Decode(&j) != nil {
		return nil
	}
	return &j
}

// cacheJob stores a finished job. After an error or a partial write, the next submission asks again.
func (r *Tracker) cacheJob(j *earlierJob, kind cacheKind) {
	if j.state != nil && j.state.Work != nil && model.ParseUnsaved(j.state.Work.Unsaved) == model.UnsavedHostLost {
		return // the host may return with the job's results
	}
	var data bytes.Buffer
	path := r.jobCachePath(j.Job, kind)
	if path != "" && gob.NewEncoder(&data).Encode(j) == nil && os.MkdirAll(filepath.Dir(path), 0o700) == nil {
		_ = os.WriteFile(path, data.Bytes(), 0o600)
	}
}
