package web

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"rcd/model"
	"rcd/wire"
)

func TestJobPageShowsWhereTheResultsAreButNoPath(t *testing.T) {
	until, box := time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC), []string{"box"}
	for _, c := range []struct {
		state     string
		work      wire.Work
		want, not string
	}{
		{"succeeded", wire.Work{Hosts: box, Stored: &wire.StoredResults{Files: 2, Complete: true, Until: &until}}, `2 files, .*on the controllers, until .*2030-01-02`, "only on"},
		{"killed", wire.Work{Hosts: box, Notes: []wire.WorkNote{{Message: "attempt 2 lacks <files>"}}}, `attempt 2 lacks &lt;files.*only on box.*until they are fetched`, "on the controllers"},
		{"failed", wire.Work{Hosts: box, OnHosts: &wire.HostResults{State: wire.ResultsCounted, Files: 2, Until: &until}}, `only on box .2 files, .*until .*2030-01-02`, "until they are fetched"},
		{"failed", wire.Work{Hosts: box, OnHosts: &wire.HostResults{State: wire.ResultsDeleted}}, `were on box`, "until they are fetched"},
		{"queued", wire.Work{Hosts: box, BoundTo: "box", Unsaved: "too_large", UnsavedText: "they are large"}, `can start only on host .*box.*because they are large`, "until they are fetched"},
		{"failed", wire.Work{Hosts: box, Served: true, Unsaved: "too_large", UnsavedText: "they are large"}, `until they are fetched.*fetch them from there`, "not stored"},
		{"succeeded", wire.Work{Hosts: box, Served: true, Sizes: &model.ResultSizes{Files: 1, RestFiles: 2}}, `Outside --results.*2 files.*only on box.*30 days`, "were on"},
		{"queued", wire.Work{FetchFrom: "box", AwaySince: &until, Saved: &wire.StoredResults{At: until}}, `unreachable host.*Last rc save.*Needs files from`, "only on"},
		{"lost", wire.Work{Hosts: box, Unsaved: "host_lost", Stored: &wire.StoredResults{Files: 1, Attempt: 1, At: until}}, `1 file, .*attempt 1.*were on box`, "until they are fetched"},
	} {
		bodies := lab(1, 1, 1)
		if c.work.OnHosts != nil {
			bodies["/v1/jobs/j-3/results/size"], c.work.OnHosts = *c.work.OnHosts, nil
		}
		bodies["/v1/jobs/j-3"] = wire.JobView{Job: wire.Job{
			ID: "j-3", Kind: "job", State: c.state, Work: &c.work, Results: []string{"secret"}, From: []string{"a-1"}, Resume: "j-2",
		}}
		_, page := open(t, &fakeAPI{bodies: bodies}, false).get("/jobs/j-3")
		if want := "(?s)" + c.want + ".*/arrays/a-1.*/jobs/j-2"; !regexp.MustCompile(want).MatchString(page) {
			t.Errorf("the page does not match %s:\n%s", want, page)
		}
		if strings.Contains(page, c.not) || strings.Contains(page, "secret") {
			t.Errorf("the page contains %q or a path:\n%s", c.not, page)
		}
	}
}
