package admin

import (
	"slices"
	"testing"
	"time"

	"rcd/model"
	"rcd/wire"
)

func TestADrainNamesEachRemainingJobOnce(t *testing.T) {
	var devices []wire.DeviceView
	for _, name := range []string{"gpu0", "gpu1"} {
		device := wire.Device{ID: "box:" + name, Host: "box", Name: name}
		devices = append(devices, wire.DeviceView{Device: device, JobID: "j-1", Holder: "ann"})
	}
	for withHosts, want := range map[bool]string{false: "ann's job j-1 on gpu0-1", true: "ann's job j-1 on box:gpu0-1"} {
		if got := Remaining(devices, withHosts); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestADrainNamesOnlyTheJobsThatItStops(t *testing.T) {
	drained := func(id string, when model.DrainStop) wire.DrainedJob {
		return wire.DrainedJob{Job: wire.Job{ID: id, Submitter: "ann"}, Effect: model.DrainEffect{When: when, Then: model.DrainRequeues}}
	}
	got := StoppedLines([]*wire.DrainPlan{
		{Drain: &wire.Drain{}, Jobs: []wire.DrainedJob{drained("j-1", model.StopsAtDeadline), drained("j-2", model.StopsAlready)}},
		{Drain: &wire.Drain{Deadline: &time.Time{}}, Jobs: []wire.DrainedJob{drained("j-3", model.StopsAtDeadline), drained("j-4", model.StopsAlready)}},
	})
	want := []string{
		"each of ann's job j-2, ann's job j-4 is being stopped, and returns to the queue",
		"ann's job j-3 is stopped if it runs past the deadline, and returns to the queue",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
