package session

import (
	"reflect"
	"slices"
	"testing"

	"rcd/internal/testing/nonzero"
	"rcd/model"
)

func TestEachFieldOfASpecIsSentChangedOrWithheld(t *testing.T) {
	sent := []string{
		"Kind", "Pinned", "Selector", "Cwd", "Submitter", "ClientKey", "Priority", "MaxRuntimeS", "IdleTimeoutS", "Stdio", "Note",
		"NoWait", "Hold", "SessionS", "StartWithinMS", "SessionQueue", "ClientCwd", "ClientVenv", "Count", "Hosts", "Of", "Files",
		"Image", "Mounts", "Entrypoint", "NoEntrypoint", "Pull", "Notify", "Bundle", "Name", "NoGPU", "MemoryBytes", "CPUs",
		"Requeue", "Preemptible", "KeepS", "Results", "NoResults", "From", "FromPaths", "Resume", "ResumeSaved", "Secrets", "Serves", "Merge",
		"Setup", "Rebuild", "Mirror", "Screen", "VolumeSubdir", "Volumes", "Umask", "PrivateGroup", "VRAMBytes",
	}
	changed := map[string]any{
		"Command": []string{"train", "0.1"},
		"Env":     map[string]string{"OUT": "runs/0.1", "RC_EACH_LR": "0.1", "RC_ARRAY_INDEX": "0", "RC_ARRAY_ID": "a-1"},
		"Retries": uint32(5),
	}
	withheld := []string{"After"}

	// The job exercises every field that is changed for the host: it is an array member, and three
	// of its four restarts (a requeue and two preemptions) did not count against its retries.
	newRow := func() *model.Job {
		spec := nonzero.All[model.JobSpec]()
		spec.Command = []string{"train", "{lr}"}
		spec.Env = map[string]string{"OUT": "runs/{lr}"}
		spec.Retries = 2
		return &model.Job{
			Number: 1, Array: 1, State: model.JobAssigned, JobSpec: spec, Attempt: 4, Requeues: 1, Preemptions: 2,
			Template: &model.Template{Spec: spec, Each: []model.Axis{{Name: "lr", Values: []string{"0.1"}}}},
		}
	}
	row := newRow()
	spec := specForHost(row)
	if !reflect.DeepEqual(row, newRow()) {
		t.Errorf("the row was changed: %+v", row)
	}

	for field := range reflect.TypeFor[model.JobSpec]().Fields() {
		var wants []any
		if slices.Contains(sent, field.Name) {
			wants = append(wants, reflect.ValueOf(row.JobSpec).FieldByName(field.Name).Interface())
		}
		if value, ok := changed[field.Name]; ok {
			wants = append(wants, value)
		}
		if slices.Contains(withheld, field.Name) {
			wants = append(wants, reflect.Zero(field.Type).Interface())
		}
		if len(wants) != 1 {
			t.Errorf("JobSpec.%s is in %d lists; list it once, as sent, changed or withheld (see model/ADD-AN-OPTION.md)", field.Name, len(wants))
			continue
		}
		if got := reflect.ValueOf(spec).FieldByName(field.Name).Interface(); !reflect.DeepEqual(got, wants[0]) {
			t.Errorf("the host receives %v as JobSpec.%s, want %v", got, field.Name, wants[0])
		}
	}
}
