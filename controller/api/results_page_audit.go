package api

import (
	"context"
	"fmt"
	"slices"

	"rcd/controller/api/auth"
	"rcd/controller/api/logtext"
	"rcd/fsm/command"
	"rcd/internal/net/progress"
)

// recordRead adds an entry to the audit log for the first page of a fetch that names these jobs and
// arrays. It does not wait, because a full disk can delay the entry. The proposal ends by itself
// within recordWithin.
func (s *server) recordRead(ctx context.Context, v *view, who auth.Identity, fetch, by string, jobs []*pageJob) {
	b := &command.ResultsRead{By: by}
	for _, j := range jobs {
		switch {
		case !j.asksHost() && !j.asksStore():
		case j.job.InArray():
			b.Arrays = append(b.Arrays, j.job.Array)
		default:
			b.Jobs = append(b.Jobs, j.job.FirstRank())
		}
	}
	if len(b.Jobs)+len(b.Arrays) == 0 || v.FeatureLevel() < command.LevelResultsRead {
		return
	}
	slices.Sort(b.Jobs)
	slices.Sort(b.Arrays)
	b.Jobs, b.Arrays = slices.Compact(b.Jobs), slices.Compact(b.Arrays)
	// The ID covers the jobs, so that reusing a fetch ID cannot hide reads of other jobs.
	id := fmt.Sprintf("read %q %q %s", fetch, by, logtext.ReadTargets(b))
	ctx = progress.Unobserved(context.WithoutCancel(ctx))
	s.Reads.records.DoChan(who.Scope+" "+id, func() (any, error) {
		return nil, s.recordAction(ctx, &call{who: who}, id, b) // it logs its error
	})
}
