package web

import (
	"cmp"
	"net/url"
	"strconv"
	"testing"

	"rcd/model"
	"rcd/wire"
)

// Each look at the results on a host adds copies, which soon fill several pages of the API.
func TestListsOfJobsLeaveOutCopiesAndConnections(t *testing.T) {
	api := &fakeAPI{bodies: lab(1, 1, 1)}
	api.bodies["/v1/jobs"] = func(q url.Values) any {
		var list wire.JobList
		n, _ := strconv.Atoi(cmp.Or(q.Get("cursor"), "120"))
		for ; n > 0 && strconv.Itoa(len(list.Jobs)) != q.Get("limit"); n-- {
			j := wire.Job{ID: "j-" + strconv.Itoa(n), Kind: "copy", Submitter: "ann"}
			switch n {
			case 1:
				j.Kind, j.Command = "job", []string{"train"}
			case 2:
				j.Kind, j.Hold, j.Command = "job", "j-1", []string{"nvidia-smi"}
			case 3:
				j.Kind, j.Hold, j.Command = "job", "j-1", model.ForwardCommand
			}
			list.Jobs = append(list.Jobs, j)
		}
		if n > 0 {
			list.NextCursor = strconv.Itoa(n)
		}
		return list
	}
	b := open(t, api, false)
	for _, path := range []string{"/jobs", "/users/ann", "/jobs?q=ann"} {
		b.shows(path, 200, `href="/jobs/j-1"`, `href="/jobs/j-2"`, `!href="/jobs/j-3"`, `!href="/jobs/j-120"`)
	}
}

func TestListsOfJobsShowAHostWithoutContact(t *testing.T) {
	for silent, want := range map[bool]string{true: "no contact with host", false: "!no contact with host"} {
		bodies := lab(1, 1, 1)
		bodies["/v1/jobs"] = wire.JobList{Jobs: []wire.Job{{ID: "j-1", Kind: "job", State: "running", Submitter: "ann", NoContact: silent}}}
		open(t, &fakeAPI{bodies: bodies}, false).reads(map[string][]string{"/jobs": {want}, "/users/ann": {want}})
	}
}

func TestADeviceWithOnlyConnectionsAmongItsLastJobsIsNotCalledUnused(t *testing.T) {
	api := &fakeAPI{bodies: lab(1, 1, 1)}
	const path = "/v1/devices/box0:gpu0/describe"
	device := api.bodies[path].(wire.Describe)
	device.RecentJobs = []wire.Job{{ID: "j-3", Kind: "job", Hold: "j-1", Command: model.ForwardCommand}}
	api.bodies[path] = device
	open(t, api, false).shows("/devices/box0:gpu0", 200, "all jobs", "!No jobs have run on this device")
}
