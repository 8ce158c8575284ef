package web

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"rcd/wire"
)

// timelineOf returns the last six and the next four hours of devices, so that an hour is 10 % of a lane.
func timelineOf(periods []wire.Period, ids ...string) *wire.Timeline {
	t := &wire.Timeline{From: *at(-6 * time.Hour), Now: now, To: *at(4 * time.Hour)}
	for _, id := range ids {
		t.Devices = append(t.Devices, wire.DeviceTimeline{DeviceID: id, Periods: periods})
	}
	return t
}

func TestTheTimelineHasWholeNamesInTheOrderOfTheirNumbers(t *testing.T) {
	long := strings.Repeat("long-", 12) + "01"
	page := string(lanes(timelineOf(nil, "gpu-node-01:gpu10", "gpu-node-01:gpu2", "gpu-node-02:gpu0", long+":gpu0-mig-1g.10gb-6"), ""))
	if want := ">gpu-node-01<.*>gpu2<.*>gpu10<.*>gpu-node-02<.*>" + long + "<.*>gpu0-mig-1g.10gb-6<"; !regexp.MustCompile(want).MatchString(page) {
		t.Errorf("the timeline does not match %s:\n%s", want, page)
	}
}

func TestALaneThatIsNotFreeIsFilledAfterNow(t *testing.T) {
	start := *at(-time.Hour)
	for name, c := range map[string]struct {
		period wire.Period
		want   string
	}{
		"a job with a limit":       {wire.Period{Kind: wire.PeriodJob, JobID: "j-1", Start: start, End: at(time.Hour)}, `"bar rest" x="60.00%" y="0" width="10.00%"`},
		"a job without one":        {wire.Period{Kind: wire.PeriodJob, JobID: "j-1", Start: start}, `"bar rest" x="60.00%" y="0" width="40.00%"`},
		"one that has just begun":  {wire.Period{Kind: wire.PeriodJob, JobID: "j-1", Start: now}, `"bar rest" x="60.00%" y="0" width="40.00%"`},
		"a hold":                   {wire.Period{Kind: wire.PeriodHold, JobID: "j-1", Start: start}, `"bar hold rest" x="60.00%" y="0" width="40.00%"`},
		"a queued job without one": {wire.Period{Kind: wire.PeriodExpected, JobID: "j-1", Start: *at(time.Hour)}, `"bar expected" x="70.00%" y="0" width="30.00%"`},
		"a fault or a drain":       {wire.Period{Kind: wire.PeriodOut, Start: now}, `"out" x="60.00%" y="0" width="40.00%"`},
	} {
		if page := string(lanes(timelineOf([]wire.Period{c.period}, "box:gpu0"), "ann")); !strings.Contains(page, c.want) {
			t.Errorf("%s: no %s in\n%s", name, c.want, page)
		}
	}
	bodies := lab(1, 1, 1)
	bodies["/v1/timeline"] = timelineOf(nil, "box:gpu0", "box:gpu1")
	bodies["/v1/status"] = wire.Status{Problems: []wire.Problem{{Code: wire.ProblemUsedOutside, Devices: []string{"box:gpu1"}}}}
	if _, page := open(t, &fakeAPI{bodies: bodies}, false).get("/"); !strings.Contains(page, `"bar outside" x="75.00%" y="16" width="25.00%"`) {
		t.Errorf("a device that is used outside rc looks free:\n%s", page)
	}
}

func TestAJobIsOneBarOnAdjacentLanesAndDoesNotHideADrain(t *testing.T) {
	timeline := timelineOf([]wire.Period{
		{Kind: wire.PeriodJob, JobID: "j-1", Submitter: "bob", Name: "pretrain", Start: *at(-5 * time.Hour)},
		{Kind: wire.PeriodOut, Start: *at(-time.Hour), Reason: "new fans"},
	}, "box:gpu0", "box:gpu1", "box:gpu2", "box:gpu3")
	timeline.Devices[2].Periods = nil
	page := string(lanes(timeline, "ann"))
	for _, want := range []string{`"bar" x="10.00%" y="0" width="50.00%" height="32"`, `"bar" x="10.00%" y="48" width="50.00%" height="16"`, ">pretrain<", "no new jobs on gpu0-1,gpu3: new fans"} {
		if !strings.Contains(page, want) {
			t.Errorf("no %s in\n%s", want, page)
		}
	}
}

func TestTheOverviewNamesCausesAndResults(t *testing.T) {
	bodies := lab(1, 1, 1)
	bodies["/v1/timeline"] = timelineOf([]wire.Period{
		{Kind: wire.PeriodJob, JobID: "j-3", Submitter: "bob", Start: *at(-3 * time.Hour), End: at(-2 * time.Hour), State: "failed", Message: "failed with exit code 3"},
		{Kind: wire.PeriodHold, JobID: "j-4", Submitter: "bob", Start: *at(-time.Hour), Reason: "profiling", IdleSince: at(-time.Hour)},
	}, "box:gpu0", "box:gpu1")
	_, page := open(t, &fakeAPI{bodies: bodies}, false).get("/")
	for id, want := range map[string]string{"summary": "Needs attention", "needs": "no GPU activity on box:gpu0-1 (profiling)", "recent": "failed with exit code 3"} {
		_, part, _ := strings.Cut(page, `id="`+id+`"`)
		if part, _, _ = strings.Cut(part, "</section>"); !strings.Contains(part, want) {
			t.Errorf("no %q in %s", want, part)
		}
	}
	bodies["/v1/status"] = wire.Status{Health: wire.Healthy, Controllers: wire.Quorum{Voters: 3, Reachable: 3, Needed: 2}}
	if _, page := open(t, &fakeAPI{bodies: bodies}, false).get("/"); !strings.Contains(page, "3 of 3 controllers are reachable; the cluster tolerates 1 failure") {
		t.Errorf("a healthy cluster does not show its controllers:\n%s", page)
	}
}

func TestLongCommandsAreWholeOnlyOnTheirOwnPage(t *testing.T) {
	api := labWithArray()
	view := api.bodies["/v1/jobs/j-2"].(wire.JobView)
	view.Job.Command = []string{"echo", strings.Repeat("x", 100_000), "the-end"}
	queue, members := api.bodies["/v1/queue"].(wire.Queue), api.bodies["/v1/arrays/a-1/members"].(wire.ArrayMembers)
	queue.Jobs, queue.Arrays[0].Array.Command, members.Array.Command = []wire.JobView{view}, view.Job.Command, view.Job.Command
	api.bodies["/v1/queue"], api.bodies["/v1/arrays/a-1/members"] = queue, members
	api.bodies["/v1/jobs/j-2"], api.bodies["/v1/jobs"] = view, wire.JobList{Jobs: []wire.Job{view.Job}}
	b := open(t, api, false)
	for path, whole := range map[string]bool{"/": false, "/jobs": false, "/jobs?q=the-end": false, "/users/ann": false, "/jobs/j-2": true, "/arrays/a-1": true} {
		if _, page := b.get(path); !strings.Contains(page, "xxxxx") || strings.Contains(page, "x the-end") != whole || (!whole && len(page) > 20_000) {
			t.Errorf("%s has %d bytes; the command must be whole: %v", path, len(page), whole)
		}
	}
}

func TestTheOverviewOfAThousandDevicesIsBounded(t *testing.T) {
	bodies := lab(125, 8, 20_000)
	status := bodies["/v1/status"].(wire.Status)
	for i := range 1000 {
		status.Problems = append(status.Problems, wire.Problem{Headline: fmt.Sprint("fault ", i)})
	}
	bodies["/v1/status"] = status
	_, page := open(t, &fakeAPI{bodies: bodies}, false).get("/")
	if !strings.Contains(page, ">box124<") || !strings.Contains(page, "and 993 more") || len(page) > 700_000 {
		t.Errorf("%d bytes: %.3000s", len(page), page)
	}
	t.Logf("%d bytes", len(page))
}

func TestTheTimelineOfAnHourHasMinutesAndLittleFuture(t *testing.T) {
	bodies := lab(1, 1, 1)
	bodies["/v1/timeline"] = wire.Timeline{From: *at(-time.Hour), Now: now, To: *at(4 * time.Hour), Devices: []wire.DeviceTimeline{{DeviceID: "box0:gpu0"}}}
	_, page := open(t, &fakeAPI{bodies: bodies}, false).get("/?back=1h")
	if !strings.Contains(page, `aria-current="true">1h<`) || !strings.Contains(page, `x="75.00%" y="12">now`) || strings.Count(page, "data-time=") < 7 {
		t.Errorf("want the choice 1h, the present at 75 %% and a time every ten minutes in\n%s", page)
	}
}
