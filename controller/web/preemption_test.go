package web

import (
	"strings"
	"testing"
	"time"

	"rcd/model"
	"rcd/wire"
)

func TestTheTimelineMarksPastAndExpectedPreemptions(t *testing.T) {
	periods := []wire.Period{
		{Kind: wire.PeriodJob, Start: *at(-5 * time.Hour), End: at(-4 * time.Hour), Attempt: 1, Code: "preempted", Message: "preempted for j-7"},
		{Kind: wire.PeriodJob, Start: *at(-time.Hour), End: at(time.Hour), PreemptedFor: "j-8"},
		{Kind: wire.PeriodExpected, Start: *at(2 * time.Hour), End: at(3 * time.Hour), PreemptedFor: "j-9"},
	}
	for i := range periods {
		periods[i].JobID, periods[i].Submitter, periods[i].Preemptible = "j-1", "ann", true
	}
	timeline := timelineOf(periods, "box:gpu0")
	page := string(lanes(timeline, "ann"))
	for _, want := range []string{
		`"bar background" x="10.00%"`, `"preempted" x1="20.00%"`, "attempt 1: preempted for j-7",
		`"bar background rest" x="60.00%"`, `"preempted" x1="70.00%"`, "preempted for j-8 by",
		`"bar expected background" x="80.00%"`, `"preempted" x1="90.00%"`, "preempted for j-9 by",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("no %s in\n%s", want, page)
		}
	}
	if events := recent(&wire.Status{}, timeline); len(events) != 3 || events[0].Text != "started" || events[1].Result != "preempted for j-7" {
		t.Errorf("the recent events lack an attempt: %+v", events)
	}
}

func TestPagesShowVictimsClaimsAndBackgroundHours(t *testing.T) {
	bodies := lab(1, 2, 1)
	victim := bodies["/v1/jobs/j-1"].(wire.JobView)
	victim.Job.Preemptible, victim.Job.Preemptions, victim.Job.Requeues, victim.Job.Preemption = true, 2, 3, &wire.Preemption{For: "j-2"}
	bodies["/v1/jobs/j-1"], bodies["/v1/jobs"] = victim, wire.JobList{Jobs: []wire.Job{victim.Job}}
	bodies["/v1/devices"] = []wire.DeviceView{
		{Device: wire.Device{ID: "box0:gpu0", Host: "box0", Name: "gpu0", State: "busy"}, JobID: "j-1", ClaimedFor: "j-2", Preemptible: true, Preemption: victim.Job.Preemption},
		{Device: wire.Device{ID: "box0:gpu1", Host: "box0", Name: "gpu1", State: "ready"}, ClaimedFor: "j-2"},
	}
	bodies["/v1/status"] = wire.Status{Devices: wire.DeviceCounts{Total: 2, Busy: 1, Preemptible: 1, Claimed: 1}}
	bodies["/v1/queue"].(wire.Queue).Jobs[0].Job.Preemptible = true
	bob := wire.UsageRow{Name: "bob", DeviceSeconds: 5 * 3600, BackgroundSeconds: 3 * 3600, Jobs: 2, BackgroundJobs: 2, Preemptions: 4}
	bodies["/v1/usage"] = wire.Usage{By: "user", From: now, Total: bob, Rows: []wire.UsageRow{bob}}
	open(t, &fakeAPI{bodies: bodies}, false).reads(map[string][]string{
		"/":         {"1 busy (1 preemptible), 1 claimed", "!longest wait"},
		"/jobs":     {"being preempted for j-2", "preempted 2 times, requeued 3 times"},
		"/jobs/j-1": {"being preempted for j-2", "preempted 2 times", "Stop", "!Extend"},
		"/devices":  {"0 of 2 devices free", "being preempted for j-2", "claimed, kept for j-2"},
		"/usage":    {"bob 5.0 100 % 3.0 4 not measured 2 0 – –"},
	})
}

func TestPagesLinkAFailedJobItsHoldAndTheRepetition(t *testing.T) {
	bodies := lab(1, 1, 1)
	for _, job := range []wire.Job{
		{ID: "j-3", State: "failed", KeepSeconds: 900, KeptBy: "j-4"},
		{ID: "j-4", State: "running", Kind: "hold", Submitter: "ann", HeldAfter: "j-3", EndBy: at(time.Hour)},
		{ID: "j-5", State: "running", KeepSeconds: 900, TakesOver: "j-4"},
		{ID: "j-6", State: "failed", KeepSeconds: 900, NotKept: "its host is drained"},
		{ID: "j-7", State: "running", Kind: "hold", Submitter: "ann", HeldAfter: "j-3", HeldFor: "llm"},
		{ID: "j-8", State: "failed", Results: []string{"out"}, Work: &wire.Work{Hosts: []string{"box"}}, KeptBy: "j-9"},
		{ID: "j-9", State: "running", Kind: "hold", Submitter: "ann", HeldAfter: "j-8"},
	} {
		bodies["/v1/jobs/"+job.ID] = wire.JobView{Job: job}
	}
	open(t, &fakeAPI{bodies: bodies}, false).reads(map[string][]string{
		"/jobs/j-3": {"Devices kept by j-4", "!15 min"},
		"/jobs/j-4": {"Kept after failure of j-3", "rc again j-3", "!--resume", "must end by"},
		"/jobs/j-9": {"rc again j-8 --resume"},
		"/jobs/j-5": {"Took over j-4", "kept for 15 min"},
		"/jobs/j-6": {"not kept: its host is drained"},
		"/jobs/j-7": {"rc service set llm", "!rc again"},
	})
}

func TestTheOverviewHasMyJobsAndWhenANewOneWouldStart(t *testing.T) {
	bodies := lab(1, 2, 1)
	bodies["/v1/status"] = wire.Status{Devices: wire.DeviceCounts{Total: 2, Busy: 2, Preemptible: 2}, NextFree: &wire.NextFree{By: *at(time.Hour)}}
	bodies["/v1/explain"] = wire.Explain{ExpectedStart: wire.ExpectedStart{Latest: at(0)}}
	bodies["/v1/jobs"] = wire.JobList{Jobs: []wire.Job{{ID: "j-7", Submitter: "ann", Command: []string{"train"}, Mirror: &model.Mirror{Path: `C:\code\spirals`}}}}
	open(t, &fakeAPI{bodies: bodies}, false).reads(map[string][]string{
		"/": {"a new job would start within a minute", "!is free by", "Your jobs", "spirals/ train"},
	})
}
