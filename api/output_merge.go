package api

import (
	"context"

	"rcd/fsm/command"
	"rcd/model"
)

// mergeOutput gives one pipe to the jobs that can have it, see wire.HeaderMerge.
func (s *server) mergeOutput(ctx context.Context, jobs []model.JobSpec) error {
	// The level only rises, so the local state is enough, and the submit does not wait for a read.
	v, err := s.viewOnce(ctx, ReadOptions{Stale: true})
	if err != nil || v.FeatureLevel() < command.LevelMerge {
		return err
	}
	for i := range jobs {
		// The stdout of rc's own programs carries a protocol.
		jobs[i].Merge = jobs[i].Kind == model.KindJob && !jobs[i].OwnProgram()
	}
	return nil
}
