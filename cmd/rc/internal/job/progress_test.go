package job

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/describe"
	"rcd/wire"
)

// printTo returns a function that writes events as rc prints them.
func printTo(out *bytes.Buffer) func(Event) {
	return func(e Event) { out.WriteString("rc: " + human.Clean(e.String()) + "\n") }
}

// Behind a job that has not started, the latest start changes constantly.
func TestLatestStartIsPrintedAgainOnlyAfterAChange(t *testing.T) {
	var out bytes.Buffer
	q := queueReporter{emit: printTo(&out), target: "box:gpu0"}
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	reasons := []wire.WaitReason{{Code: wire.WaitDeviceBusy, Message: "box:gpu0 is held by bob\x1b[31m with job j-1."}}
	lines := func(latest time.Duration) int {
		e := wire.ExpectedStart{Earliest: &now}
		if latest != 0 {
			at := now.Add(latest)
			e.Latest = &at
		}
		q.update(&wire.JobView{QueuePosition: 1, Waiting: &wire.Waiting{Reasons: reasons, ExpectedStart: e}})
		n := strings.Count(out.String(), "\n")
		out.Reset()
		return n
	}
	for _, step := range []struct {
		latest time.Duration
		want   int
	}{
		{time.Hour, 2}, // the place, and why
		{time.Hour + time.Second, 0},
		{time.Hour + 5*time.Minute, 0}, // under a tenth
		{time.Hour + 10*time.Minute, 1},
		{time.Hour + 10*time.Minute, 0},
		{2 * time.Minute, 1},
		{2*time.Minute + 30*time.Second, 0}, // under a minute
		{0, 1},
		{0, 0},
		{time.Minute, 1},
	} {
		if got := lines(step.latest); got != step.want {
			t.Errorf("at %v: %d lines, want %d", step.latest, got, step.want)
		}
	}
	reasons[0].Message = "box:gpu0 is held by\x1b eve."
	e := wire.ExpectedStart{Earliest: &now}
	q.update(&wire.JobView{QueuePosition: 1, Waiting: &wire.Waiting{Reasons: reasons, ExpectedStart: e}})
	if got := out.String(); got != "rc: box:gpu0 is held by\\x1b eve; no estimated start\n" {
		t.Errorf("%q", got)
	}
	q.update(&wire.JobView{QueuePosition: 1}) // from a controller of the ancestor
}

func TestABriefWaitWithoutAnEstimateIsNotExplained(t *testing.T) {
	for wait, want := range map[time.Duration]string{briefWait / 2: "", 2 * briefWait: "rc: It is busy; no estimated start\n"} {
		synctest.Test(t, func(t *testing.T) {
			var out bytes.Buffer
			update, stop := (&queueReporter{emit: printTo(&out)}).patiently()
			update(&wire.JobView{Waiting: &wire.Waiting{Reasons: []wire.WaitReason{{Code: wire.WaitDeviceBusy, Message: "It is busy."}}}})
			time.Sleep(wait)
			stop()
			time.Sleep(time.Minute)
			if out.String() != want {
				t.Errorf("after %v: got %q, want %q", wait, &out, want)
			}
		})
	}
}

// In this case the reason alone is sufficient.
func TestNoEstimatedStartIfNoDeviceCanRunTheJob(t *testing.T) {
	var out bytes.Buffer
	q := queueReporter{emit: printTo(&out), target: "box:gpu0"}
	reasons := []wire.WaitReason{{Code: wire.WaitNoDevice, Message: "It is gone."}}
	q.update(&wire.JobView{Waiting: &wire.Waiting{Reasons: reasons}})
	if got := out.String(); got != "rc: It is gone\n" {
		t.Errorf("%q", got)
	}
}

func TestLostContactWithTheHostIsReportedOnce(t *testing.T) {
	var stderr bytes.Buffer
	a := Cluster{Events: printTo(&stderr)}
	var reporter contactReporter
	since := time.Now()
	for _, view := range []wire.JobView{
		{Job: wire.Job{ID: "j-1", DeviceID: "box:gpu0", State: "running"}},
		{Job: wire.Job{ID: "j-1", DeviceID: "box:gpu0", State: "running"}, NoContactSince: &since},
		{Job: wire.Job{ID: "j-1", DeviceID: "box:gpu0", State: "running"}, NoContactSince: &since},
		{Job: wire.Job{ID: "j-1", DeviceID: "box:gpu0", State: "running"}},
		{Job: wire.Job{ID: "j-1", DeviceID: "box:gpu0", State: "running"}, NoContactSince: &since},
		{Job: wire.Job{ID: "j-1", State: "queued"}},
		{Job: wire.Job{ID: "j-1", DeviceID: "far:gpu0", State: "running"}},
		{Job: wire.Job{ID: "j-1", DeviceID: "far:gpu0", State: "running"}, NoContactSince: &since},
		{Job: wire.Job{ID: "j-1", DeviceID: "far:gpu0", State: "lost"}},
	} {
		reporter.update(a, &view)
	}
	want := `rc: no contact with host box; job j-1 may still be running
rc: contact with host box restored
rc: no contact with host box; job j-1 may still be running
rc: host box has failed; job j-1 will be retried
rc: no contact with host far; job j-1 may still be running
`
	if stderr.String() != want {
		t.Errorf("%s", &stderr)
	}
}

func TestIdleGPUsAreReportedOnce(t *testing.T) {
	var stderr bytes.Buffer
	now := time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	a := Cluster{Events: printTo(&stderr), Now: func() time.Time { return now }}
	used := wire.Job{ID: "j-1", Kind: "hold", State: "running"}
	idle, due := used, used
	idle.Idle = &wire.Idle{Since: now.Add(-35 * time.Minute), EndsAt: now.Add(25 * time.Minute)}
	due.Idle = &wire.Idle{Since: now.Add(-2 * time.Hour), EndsAt: now.Add(-time.Hour)}
	var reporter contactReporter
	for _, job := range []wire.Job{used, idle, idle, used, due} {
		reporter.update(a, &wire.JobView{Job: job})
	}
	want := `rc: hold j-1: no GPU use for 35m; it ends in 25m if another job needs its devices. Keep it: rc extend j-1
rc: hold j-1: no GPU use for 2h; it ends as soon as another job needs its devices. Keep it: rc extend j-1
`
	if stderr.String() != want {
		t.Errorf("%s", &stderr)
	}
	if got := describe.RowState(new(idle.Row(wire.RowsBrief)), now); got != "idle for 35m" {
		t.Errorf("%q", got)
	}
}
