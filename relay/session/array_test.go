package session

import (
	"maps"
	"reflect"
	"slices"
	"testing"

	"rcd/model"
)

func TestTheOrderForAMemberHasItsValues(t *testing.T) {
	template := &model.Template{
		Spec: model.JobSpec{Command: []string{"train", "--lr={lr}"}, Env: map[string]string{"OUT": "runs/{lr}"}},
		Each: []model.Axis{{Name: "lr", Values: []string{"1e-3", "1e-4"}}},
	}
	table := jobsTable{2: {Number: 2, Array: 1, State: model.JobAssigned, JobSpec: template.Spec, Template: template, Combination: 1}}
	all, _ := DesiredJobs(table, "box2", 5, 0)
	want := map[string]string{"OUT": "runs/1e-4", "RC_EACH_LR": "1e-4", "RC_ARRAY_INDEX": "1", "RC_ARRAY_ID": "a-1"}
	if start := all[0].Start; !slices.Equal(start.Command, []string{"train", "--lr=1e-4"}) || !maps.Equal(start.Env, want) || len(template.Spec.Env) != 1 {
		t.Errorf("command %q, environment %q", start.Command, start.Env)
	}
}

func TestOnlyAnOrderExpandsTheSpecificationOfAMember(t *testing.T) {
	template := &model.Template{
		Spec: model.JobSpec{Command: []string{"train", "--lr={lr}"}, Env: map[string]string{"OUT": "runs/{lr}"}},
		Each: []model.Axis{{Name: "lr", Values: []string{"1e-3", "1e-4"}}},
	}
	member := jobsTable{2: {Number: 2, Array: 1, State: model.JobRunning, JobSpec: template.Spec, Template: template, Combination: 1}}
	single := jobsTable{2: {Number: 2, State: model.JobRunning, JobSpec: template.Spec}}
	allocations := func(table jobsTable) float64 {
		return testing.AllocsPerRun(10, func() { DesiredOutlines(table, "box2", 5, 0) })
	}
	if got, want := allocations(member), allocations(single); got != want {
		t.Errorf("the outline of a member needs %v allocations, want %v as for a single job", got, want)
	}
	outlines, _ := DesiredOutlines(member, "box2", 5, 0)
	complete, _ := DesiredJobs(member, "box2", 5, 0)
	if got, want := *startForHost(&outlines[0].Start, outlines), complete[0].Start; !reflect.DeepEqual(got, want) {
		t.Errorf("the order is %+v, want %+v", got, want)
	}
}
