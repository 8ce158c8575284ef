package web

import (
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/client"
	"rcd/wire"
)

// failedOnSecondHost returns the responses for the job j-5, which was killed on box0 because it
// failed on box1 as j-6. It also returns the two ranks, newest first.
func failedOnSecondHost() (map[string]any, []wire.Job) {
	first := wire.Job{
		ID: "j-5", Kind: "job", Submitter: "ann", Command: []string{"torchrun"}, Hosts: 2, DeviceID: "box0:gpu0", Lease: "l-1",
		StartedAt: at(-time.Hour), FinishedAt: at(-time.Minute), State: "killed", Message: "killed with rank 1", AfterOtherRank: true,
	}
	second := first
	second.ID, second.Rank, second.DeviceID, second.AfterOtherRank = "j-6", 1, "box1:gpu0", false
	second.State, second.Message = "failed", "failed with exit code 3"
	ranks := []wire.Job{second, first}

	bodies := lab(2, 1, 1)
	bodies["/v1/jobs/j-5"] = wire.JobView{Job: first, Ranks: []wire.Job{first, second}}
	bodies["/v1/jobs"] = func(q url.Values) any {
		return wire.JobList{Jobs: slices.DeleteFunc(slices.Clone(ranks), func(j wire.Job) bool {
			return !strings.HasPrefix(j.State, q.Get("state")) || !strings.HasPrefix(j.DeviceID, q.Get("device"))
		})}
	}
	timeline := wire.Timeline{From: *at(-2 * time.Hour), Now: now, To: *at(time.Hour)}
	for _, j := range ranks {
		bodies["/v1/devices/"+j.DeviceID+"/describe"] = wire.Describe{DeviceView: wire.DeviceView{Device: wire.Device{ID: j.DeviceID}}, RecentJobs: []wire.Job{j}}
		timeline.Devices = append(timeline.Devices, wire.DeviceTimeline{DeviceID: j.DeviceID, Periods: []wire.Period{{
			Kind: wire.PeriodJob, JobID: j.ID, Start: *j.StartedAt, End: j.FinishedAt, State: j.State, Message: j.Message, Hosts: j.Hosts, Rank: j.Rank,
		}}})
	}
	bodies["/v1/timeline"] = timeline
	return bodies, ranks
}

// part returns the element of a page with an ID, up to the end of its section.
func (b *browser) part(path, id string) string {
	b.Helper()
	_, page := b.get(path)
	_, rest, found := strings.Cut(page, `id="`+id+`"`)
	if !found {
		b.Fatalf("%s has no element %q:\n%s", path, id, page)
	}
	part, _, _ := strings.Cut(rest, "</section>")
	return part
}

func TestAFailedMultiNodeJobIsOneFailedJobInEveryList(t *testing.T) {
	bodies, ranks := failedOnSecondHost()
	outcome := client.JoinRanks(ranks)[0].Message // as in rc jobs
	b := open(t, &fakeAPI{bodies: bodies}, false)
	for _, list := range []struct{ path, id string }{
		{"/jobs", "jobs"}, {"/jobs?state=failed", "jobs"}, {"/jobs?device=box0:gpu0", "jobs"}, {"/jobs?device=box1:gpu0", "jobs"},
		{"/jobs?q=torchrun", "jobs"}, {"/jobs?q=box1", "jobs"}, {"/users/ann", "jobs"}, {"/", "mine"}, {"/", "recent"},
		{"/devices/box0:gpu0", "recent"}, {"/devices/box1:gpu0", "recent"},
	} {
		part := b.part(list.path, list.id)
		if strings.Count(part, outcome) != 1 || !strings.Contains(part, `bad">`) || strings.Contains(part, "killed") || strings.Contains(part, "j-6") {
			t.Errorf("#%s of %s: want only j-5, with %q:\n%s", list.id, list.path, outcome, part)
		}
	}
	b.shows("/jobs?state=killed", 200, "!j-5", "!j-6")
	b.shows("/jobs?device=box1:gpu0", 200, `href="/devices/box1:gpu0"`, "one of 2 hosts")
}

func TestAMultiNodeJobAtTheEndOfAPageIsListedOnce(t *testing.T) {
	bodies, ranks := failedOnSecondHost()
	bodies["/v1/jobs"] = func(q url.Values) any {
		if q.Has("cursor") {
			return wire.JobList{Jobs: ranks[1:]}
		}
		return wire.JobList{Jobs: []wire.Job{{ID: "j-7", Kind: "job"}, ranks[0]}, NextCursor: "6"}
	}
	b := open(t, &fakeAPI{bodies: bodies}, false)
	b.shows("/jobs", 200, "j-7", "!j-6", "!j-5")
	b.shows("/jobs?cursor=6", 200, "j-5", ">failed<")
}
