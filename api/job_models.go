package api

import (
	"context"
	"slices"
	"strings"

	"rcd/api/internal/catalog"
	"rcd/fsm/command"
	"rcd/model"
)

// resolveModels replaces the short names of models in the jobs of a command, so that the log has
// only selectors that all builds match in the same way.
func (s *server) resolveModels(ctx context.Context, body any, requests ...command.Request) error {
	var specs []*model.JobSpec
	switch b := body.(type) {
	case *command.JobEnqueue:
		for i := range b.Jobs {
			specs = append(specs, &b.Jobs[i])
		}
	case *command.ServiceSet:
		specs = append(specs, &b.Spec)
	}
	if !slices.ContainsFunc(specs, mayNameModel) { // the usual submit does not wait for a read
		return nil
	}
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil || v.repeats(requests) {
		return err
	}
	return v.resolveModels(specs...)
}

func mayNameModel(spec *model.JobSpec) bool {
	return !spec.NoGPU && strings.Contains(spec.Selector, catalog.Key)
}

// resolveModels replaces the short names of models in the selectors of jobs.
func (v *view) resolveModels(specs ...*model.JobSpec) error {
	if !slices.ContainsFunc(specs, mayNameModel) {
		return nil
	}
	models := catalog.New(v.Devices())
	for _, spec := range specs {
		if !mayNameModel(spec) {
			continue
		}
		resolved, err := models.Resolve(spec.Selector)
		if err != nil {
			return refuse(string(command.BadSelector), "%v", err)
		}
		spec.Selector = resolved
	}
	return nil
}
