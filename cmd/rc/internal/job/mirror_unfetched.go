package job

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/mirror"
	"rcd/model"
	"rcd/wire"
)

// nameUnfetched warns about finished jobs whose results have not been fetched, and which the new
// job will therefore not see. open lists the jobs to check.
func (r *Tracker) nameUnfetched(open []mirror.Job) {
	ctx, cancel := context.WithTimeout(r.ctx, adviceTimeout)
	defer cancel()
	ids := make([]string, len(open))
	var requests sync.WaitGroup
	for i, each := range open {
		if r.outgoing.Array || slices.Contains(model.SourceIDs(r.outgoing.Sources), each.ID) {
			continue
		}
		requests.Go(func() {
			j, err := r.Client.Job(ctx, each.ID)
			finished := err == nil && mirror.JobOf(j) == each && client.Terminal(j)
			if finished && r.mayHaveResults(ctx, j) && !r.volumesCoverResults(ctx, j) {
				ids[i] = j.ID
			}
		})
	}
	requests.Wait()
	if ids = strings.Fields(strings.Join(ids, " ")); len(ids) > 0 {
		r.note(fmt.Sprintf("this job will not see the results of %s, which you have not fetched. Fetch: rc fetch %s", strings.Join(ids, ", "), strings.Join(ids, " && rc fetch ")))
	}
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
	return !onHosts.Unchanged
}

// volumesCoverResults reports whether everything that j changed lies under the new job's volumes, as
// after rc volume add has copied j's results. Fetching j would then not affect the new job.
func (r *Tracker) volumesCoverResults(ctx context.Context, j *wire.Job) bool {
	// A job's results are never in its own volumes.
	sameVolumes := slices.Equal(MountPoints(r.Volumes), MountPoints(j.Volumes))
	if sameVolumes || r.ChangedPaths == nil {
		return false
	}
	changed, complete := r.ChangedPaths(ctx, r.Client, j.ID)
	return complete && !slices.ContainsFunc(changed, func(name string) bool {
		_, covered := r.Volumes.At(name)
		return !covered
	})
}
