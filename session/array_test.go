package session

import (
	"maps"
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
