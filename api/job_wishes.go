package api

import (
	"context"
	"net/http"
	"slices"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// wishHeaders request what a submit can do without. Older controllers ignore them, and they do not count
// for the request ID.
var wishHeaders = []string{wire.HeaderMerge, wire.HeaderSurvive}

// wishesIn returns the wishHeaders that a request has set.
func wishesIn(r *http.Request) (names []string, _ error) {
	for _, name := range wishHeaders {
		n, err := numberIn(r, name)
		if err != nil {
			return nil, err
		}
		if n > 0 {
			names = append(names, name)
		}
	}
	return names, nil
}

// grantWishes changes the jobs to which a wish applies. All wishes need the same feature level.
func (s *server) grantWishes(ctx context.Context, wishes []string, jobs []model.JobSpec) error {
	// The level only rises, so the local state is enough, and the submit does not wait for a read.
	v, err := s.viewOnce(ctx, ReadOptions{Stale: true})
	if err != nil || v.FeatureLevel() < command.LevelMerge {
		return err
	}
	merge, survive := slices.Contains(wishes, wire.HeaderMerge), slices.Contains(wishes, wire.HeaderSurvive)
	for i := range jobs {
		j := &jobs[i]
		// The stdout of rc's own programs carries a protocol.
		j.Merge = merge && j.Kind == model.KindJob && !j.OwnProgram()
		if survive && j.Retries == 0 && (j.Preemptible || j.Requeue) && j.HasDirectory() && !j.NoResults {
			j.Retries = wire.SurvivalRetries
		}
	}
	return nil
}
