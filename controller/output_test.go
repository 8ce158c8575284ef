package controller

import (
	"testing"

	"rcd/controller/copying"
	"rcd/model"
	"rcd/relay"
)

func TestAJobRequeuedBeforeItsStartHasCompleteOutput(t *testing.T) {
	ended := func(row *model.Job) relay.End {
		t.Helper()
		o := &output{conduit: relay.NewConduit(0)}
		if err := o.end(t.Context(), row); err != nil {
			t.Fatal(err)
		}
		record, err := o.conduit.Next(t.Context())
		end, ok := record.(relay.End)
		if err != nil || !ok {
			t.Fatalf("%v %v", record, err)
		}
		return end
	}
	if end := ended(&model.Job{State: model.JobKilled}); !end.Complete || end.Reason != "" || end.Length != 0 {
		t.Errorf("for a queued job: %+v", end)
	}
	if end := ended(&model.Job{State: model.JobLost, Host: "box"}); end.Complete || end.Reason != "host box is not connected" {
		t.Errorf("on a lost host: %+v", end)
	}
}

// The job ended after the host reported it as running and before the row was read. Its remaining
// output must not be reported as missing.
func TestReadingContinuesWhenTheJobEnds(t *testing.T) {
	running, ended := &model.Job{State: model.JobRunning}, &model.Job{State: model.JobSucceeded}
	var still, whole relay.End
	whole.Complete = true
	for _, c := range []struct {
		host        relay.End
		before, now *model.Job
		want        bool
	}{
		{still, running, running, false},
		{still, running, ended, true},
		{still, running, nil, true},
		{whole, running, ended, false},
		{still, ended, ended, false}, // the host has all output
	} {
		if got := endedSince(c.host, c.before, c.now); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

// The host of a job and the leader have failed before the output was copied. The reader reconnects where
// it was, and must get the output of the next attempt from its beginning.
func TestTheNextAttemptStartsAfterTheOutputThatReadersHave(t *testing.T) {
	c := &Controller{notify: &notifier{jobs: map[uint64]map[chan struct{}]*output{}}}
	k := copying.New(parts{c}, copying.Config{})
	reader := &output{job: 1, from: 10, conduit: relay.NewConduit(0)}
	_, stop := c.notify.watch(reader)
	if start := k.EarlierOutput(1, 2); start != 10 {
		t.Errorf("starts at %d", start)
	}
	if err := reader.conduit.Take(t.Context(), relay.Data{Offset: 10, Bytes: []byte("more")}); err != nil {
		t.Fatal(err)
	}
	_, stopOther := c.notify.watch(&output{job: 1, from: 1 << 60, conduit: relay.NewConduit(0)}) // an invalid offset
	if start := k.EarlierOutput(1, 2); start != 14 {
		t.Errorf("starts at %d", start)
	}
	stop()
	stopOther()
	if start := k.EarlierOutput(1, 2); start != 0 {
		t.Errorf("starts at %d", start)
	}
}

func TestTheEndStatesALostAttemptUnlessAShimHas(t *testing.T) {
	notStarted := int32(-1)
	for _, c := range []struct {
		name     string
		row      model.Job
		complete bool
	}{
		{"killed before its start", model.Job{}, false},
		{"killed after a return to the queue", model.Job{Attempt: 2}, false},
		{"failed to start", model.Job{ExitCode: &notStarted}, false},
		{"ran, with a gap of its own", model.Job{ExitCode: new(int32)}, true},
	} {
		row := c.row
		row.State, row.Output, row.Earlier = model.JobKilled, model.OutputPartial, []model.Attempt{{Number: 1, End: model.EndHostLost}}
		o := &output{conduit: relay.NewConduit(0)}
		if err := o.endWhole(t.Context(), &row); err != nil {
			t.Fatal(err)
		}
		record, err := o.conduit.Next(t.Context())
		if end, ok := record.(relay.End); err != nil || !ok || end.Complete != c.complete || !c.complete && end.State != "killed" {
			t.Errorf("%s: got %+v, error %v", c.name, record, err)
		}
	}
}
