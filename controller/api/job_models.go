package api

import (
	"context"
	"slices"
	"strings"

	"rcd/controller/api/catalog"
	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/model"
)

// resolveModels expands short GPU model names, as in "model=A10", in the selectors of the jobs that
// the Raft command body submits. The Raft log then contains only full names, which every version of
// rc matches in the same way.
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
	if !slices.ContainsFunc(specs, mayNameModel) { // usually avoids reading the cluster state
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

// resolveModels expands short GPU model names in each job's selector, in place.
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
			return refuse(string(command.BadSelector), "%v", err).with(steps.ListDevices)
		}
		spec.Selector = resolved
	}
	return nil
}
