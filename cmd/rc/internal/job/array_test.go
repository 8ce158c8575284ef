package job

import (
	"slices"
	"testing"

	"rcd/wire"
)

func TestAnArrayIsStoppedOnceAfterQueuedJobsAndBeforeRunningOnes(t *testing.T) {
	state := &wire.State{
		Jobs:   []wire.Job{{ID: "j-1"}, {ID: "j-2", Array: "a-2"}},
		Queued: []wire.Job{{ID: "j-3", Array: "a-2"}, {ID: "j-4"}},
	}
	if steps := StopOrder(state, JobsOf(state, "")); !slices.EqualFunc(steps, [][]string{{"j-4"}, {"a-2"}, {"j-1"}}, slices.Equal) {
		t.Errorf("steps %q", steps)
	}
}

func TestADeviceOfAHostWithTheNameOfAnArrayStaysADevice(t *testing.T) {
	isDevice := func(id string) bool { return id == "a-1:gpu0" }
	for arg, want := range map[string]Remote{
		"a-1:gpu0:data": {Device: "a-1:gpu0", Path: "data"},
		"a-1:12:30.log": {Job: "a-1", Path: "12:30.log"},
	} {
		if got, _ := ParseRemote(arg, isDevice); got != want {
			t.Errorf("%s: %+v", arg, got)
		}
	}
}
