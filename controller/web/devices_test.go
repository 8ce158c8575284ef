package web

import (
	"fmt"
	"html"
	"regexp"
	"strings"
	"testing"
	"time"

	"rcd/wire"
)

var markup = regexp.MustCompile(`<[^>]*>`)

// wordsOf returns the text of a page that a person reads, with single spaces.
func (b *browser) wordsOf(path string) string {
	b.Helper()
	status, page := b.get(path)
	if status != 200 {
		b.Fatalf("%s: status %d\n%s", path, status, page)
	}
	text := strings.Join(strings.Fields(html.UnescapeString(markup.ReplaceAllString(page, " "))), " ")
	return strings.ReplaceAll(text, " ,", ",")
}

// reads checks the text of pages. A text that begins with ! must be absent.
func (b *browser) reads(pages map[string][]string) {
	b.Helper()
	for path, wants := range pages {
		text := b.wordsOf(path)
		for _, want := range wants {
			if part, absent := strings.CutPrefix(want, "!"); strings.Contains(text, part) == absent {
				b.Errorf("%s: want %q in\n%s", path, want, text)
			}
		}
	}
}

// busyNode has the job j-1 on gpu0 to gpu7, the hold j-3 on gpu8, a fault on gpu9 and the free gpu10 and gpu11.
func busyNode() map[string]any {
	bodies := lab(1, 1, 1)
	job := wire.Job{ID: "j-1", Kind: "job", State: "running", Submitter: "ann", Command: []string{"torchrun"}, StartedAt: at(-2 * time.Hour)}
	hold := wire.Job{ID: "j-3", Kind: "hold", State: "running", Submitter: "bo", Command: []string{"hold"}, Reason: "profiling the loader", DeviceID: "node:gpu8", StartedAt: at(-time.Hour)}
	labels := []wire.Label{{Key: "model", Value: "old", Source: "declared"}, {Key: "model", Value: "NVIDIA H100", Source: "detected"}, {Key: "vram", Value: "81559M"}}
	var views []wire.DeviceView
	timeline := wire.Timeline{From: now.Add(-time.Hour), Now: now, To: now.Add(time.Hour)}
	for _, n := range []int{0, 1, 10, 11, 2, 3, 4, 5, 6, 7, 8, 9} { // as the API sorts them
		d := wire.DeviceView{Device: wire.Device{ID: fmt.Sprint("node:gpu", n), Host: "node", Name: fmt.Sprint("gpu", n), State: "ready", Labels: labels}}
		lane := wire.DeviceTimeline{DeviceID: d.Device.ID}
		switch {
		case n < 8:
			d.Device.State, d.JobID, d.Kind, d.Holder, d.Command = "busy", job.ID, job.Kind, job.Submitter, job.Command
			job.Devices = append(job.Devices, d.Device.ID)
			lane.Periods = []wire.Period{{Kind: wire.PeriodJob, JobID: job.ID, Name: "pretrain", Start: *job.StartedAt, End: at(3 * time.Hour)}}
		case n == 8:
			d.Device.State, d.JobID, d.Kind, d.Holder, d.Command, d.Reason = "busy", hold.ID, hold.Kind, hold.Submitter, hold.Command, hold.Reason
			lane.Periods = []wire.Period{{Kind: wire.PeriodHold, JobID: hold.ID, Start: *hold.StartedAt, IdleSince: at(-time.Hour)}}
		case n == 9:
			d.Device.State, d.QuarantineReason = "unhealthy", "XID 79"
			lane.Periods = []wire.Period{{Kind: wire.PeriodOut, Start: *at(-5 * time.Hour), End: at(-3 * time.Hour), Reason: "fan"}}
		}
		views, timeline.Devices = append(views, d), append(timeline.Devices, lane)
		bodies["/v1/devices/"+d.Device.ID+"/describe"] = wire.Describe{DeviceView: d, Labels: labels, RecentJobs: []wire.Job{hold}}
	}
	job.DeviceID = strings.Join(job.Devices, ",")
	bodies["/v1/devices"], bodies["/v1/timeline"] = views, timeline
	bodies["/v1/hosts"] = []wire.Host{{Name: "node", State: wire.HostReady, Jobs: []string{"j-1", "j-3"}}}
	bodies["/v1/jobs"] = wire.JobList{Jobs: []wire.Job{hold, job}}
	bodies["/v1/jobs/j-1"], bodies["/v1/jobs/j-3"] = wire.JobView{Job: job}, wire.JobView{Job: hold}
	bodies["/v1/jobs/j-1/gpus"] = []wire.GPUUse{{Device: "node:gpu0", Utilization: new(97), MemoryUsed: 60 << 30, MemorySize: 80 << 30}}
	bodies["/v1/jobs/j-3/gpus"] = []wire.GPUUse{{Device: "node:gpu8", Utilization: new(0)}}
	return bodies
}

func TestDevicesShowModelMemoryUseAndEnd(t *testing.T) {
	resetNow()
	end := "ann j-1 for 2 h, ends by " + at(3*time.Hour).Format("15:04 MST") + " pretrain torchrun"
	host := []string{
		"12 × NVIDIA H100, 79.6 GiB", end + " gpu0 97 % busy 60.0 GiB of 80.0 GiB gpu1 79.6 GiB gpu2",
		"bo j-3 for 1 h, no time limit idle for 1 h hold profiling the loader gpu8 0 % busy", "out of service XID 79 gpu9 free gpu10 gpu11",
	}
	b := open(t, &fakeAPI{bodies: busyNode()}, false)
	b.reads(map[string][]string{
		"/devices": host, "/hosts/node": host,
		"/devices/node:gpu0":   {"busy " + end, "Model NVIDIA H100 Memory 60.0 GiB of 80.0 GiB Utilization 97 % busy"},
		"/devices/node:gpu8":   {"node:gpu8 busy", "Utilization 0 % busy"},
		"/devices/node:gpu9":   {"node:gpu9 out of service", "Memory 79.6 GiB", "fan for 2 h"},
		"/devices?q=PROFILING": {"gpu8", "!gpu0"},
	})
	if n := strings.Count(b.wordsOf("/devices"), "j-1"); n != 1 {
		t.Errorf("the job with 8 GPUs is shown %d times", n)
	}
}

func TestDevicesOfDifferentModelsEachNameTheirs(t *testing.T) {
	bodies := busyNode()
	bodies["/v1/devices"].([]wire.DeviceView)[3].Device.Labels = []wire.Label{{Key: "model", Value: "L4"}, {Key: "vram", Value: "24G"}}
	open(t, &fakeAPI{bodies: bodies}, false).reads(map[string][]string{
		"/devices": {"11 × NVIDIA H100, 79.6 GiB; 1 × L4, 24.0 GiB", "gpu10 79.6 GiB NVIDIA H100 gpu11 24.0 GiB L4"},
	})
}

func TestADrainedDeviceIsNotReadyOrFree(t *testing.T) {
	bodies, drain := busyNode(), &wire.Drain{By: "dana", Reason: "new fans", Since: now}
	d := bodies["/v1/devices/node:gpu10/describe"].(wire.Describe)
	d.Drain = drain
	bodies["/v1/devices/node:gpu10/describe"], bodies["/v1/devices"] = d, []wire.DeviceView{d.DeviceView}
	bodies["/v1/hosts"] = []wire.Host{{Name: "node", State: wire.HostDrained, Drain: drain}}
	open(t, &fakeAPI{bodies: bodies}, false).reads(map[string][]string{
		"/devices": {"drained new fans drained gpu10"}, "/cluster": {"node drained new fans"}, "/devices/node:gpu10": {"node:gpu10 drained", "new fans"},
	})
}

func TestALargeClusterIsAskedForTheUseOfOnlySomeJobs(t *testing.T) {
	bodies := lab(1, maxSampledJobs+1, 1)
	views := bodies["/v1/devices"].([]wire.DeviceView)
	for i := range views {
		views[i].JobID = fmt.Sprint("j-", i+1)
		bodies["/v1/jobs/"+views[i].JobID+"/gpus"] = []wire.GPUUse{{Device: views[i].Device.ID, Utilization: new(i)}}
	}
	open(t, &fakeAPI{bodies: bodies}, false).reads(map[string][]string{
		"/devices":         {fmt.Sprintf("!%d %% busy", maxSampledJobs), "only for the first jobs"},
		"/devices?q=gpu64": {fmt.Sprintf("%d %% busy", maxSampledJobs), "!only for the first jobs"},
	})
}

func TestListsNameAHostOnceAndShowReasonsAndDurations(t *testing.T) {
	both := []string{"hold profiling the loader node:gpu8 running", "torchrun node:gpu0-7 running " + at(-2*time.Hour).Format("15:04 MST") + " 2 h"}
	open(t, &fakeAPI{bodies: busyNode()}, false).reads(map[string][]string{
		"/jobs": both, "/users/ann": both, "/hosts/node": both, "/devices/node:gpu9": both[:1], "/jobs?q=loader": {both[0], "!torchrun"},
		"/jobs/j-1": {"Devices node:gpu0-7", "Duration 2 h"},
	})
}

func TestAResultHasItsOwnWord(t *testing.T) {
	resetNow()
	started := at(-3*time.Hour).Format("15:04 MST") + " 1 h 30 min"
	ended := func(kind, state, code, message string) wire.Job {
		return wire.Job{ID: "j-3", Kind: kind, State: state, Code: code, Message: message, Command: []string{"run"}, DeviceID: "a:gpu0", StartedAt: at(-3 * time.Hour), FinishedAt: at(-90 * time.Minute)}
	}
	for want, job := range map[string]wire.Job{
		"hold a:gpu0 released " + started:                            ended("hold", "killed", "released", "released"),
		"released by bo a:gpu0 released " + started:                  ended("hold", "killed", "released", "released by bo"),
		"a:gpu0 expired " + started:                                  ended("hold", "killed", "time_limit", "ended at its time limit"),
		"a:gpu0 timed out " + started:                                ended("job", "killed", "time_limit", "ended at its time limit"),
		"killed by bo a:gpu0 killed " + started:                      ended("job", "killed", "killed", "killed by bo"),
		"vllm:latest a:gpu0 running":                                 {ID: "j-3", State: "running", Image: "vllm:latest", DeviceID: "a:gpu0", StartedAt: &now},
		"run a:gpu0-1 cancelled submitted":                           {ID: "j-3", State: "killed", Code: "cancelled", Message: "cancelled", Command: []string{"run"}, DeviceID: "a:gpu0,a:gpu1", FinishedAt: &now},
		"run 8 GPUs on each of 2 hosts queued submitted waiting 4 h": {ID: "j-3", State: "queued", Command: []string{"run"}, Selector: "vram", Count: 8, Hosts: 2, QueuedAt: at(-4 * time.Hour)},
	} {
		bodies := lab(1, 1, 1)
		bodies["/v1/jobs"], bodies["/v1/jobs/j-3"] = wire.JobList{Jobs: []wire.Job{job}}, wire.JobView{Job: job}
		pages := map[string][]string{"/jobs": {want}}
		if job.Code == "released" {
			pages["/jobs/j-3"] = []string{"j-3 released", "!killed"}
		}
		open(t, &fakeAPI{bodies: bodies}, false).reads(pages)
	}
}

// TestEachButtonThatEndsSomethingAsks: its form is in a menu that the person opens first.
func TestEachButtonThatEndsSomethingAsks(t *testing.T) {
	drained := busyNode()
	drained["/v1/hosts"] = []wire.Host{{Name: "node", State: wire.HostDrained, Drain: &wire.Drain{}}}
	forms := regexp.MustCompile(`(</summary>)?<form method="post" action="/(?:jobs|arrays|devices|hosts)/[^"]*/(\w+)"`)
	for _, c := range []struct {
		bodies       map[string]any
		path, action string
	}{
		{busyNode(), "/devices/node:gpu9", "clear"}, {drained, "/hosts/node", "return"},
		{busyNode(), "/jobs/j-1", "kill"}, {busyNode(), "/jobs/j-3", "release"}, {labWithArray().bodies, "/arrays/a-1", "kill"},
	} {
		_, page := open(t, &fakeAPI{bodies: c.bodies}, false).get(c.path)
		if found := forms.FindAllStringSubmatch(page, -1); len(found) != 1 || found[0][1] == "" || found[0][2] != c.action {
			t.Errorf("%s has the forms %q, want %s in a menu", c.path, found, c.action)
		}
	}
}

func TestAReservedDeviceIsNotOfferedAsFree(t *testing.T) {
	bodies := lab(1, 2, 2)
	views, status := bodies["/v1/devices"].([]wire.DeviceView), bodies["/v1/status"].(wire.Status)
	views[1] = wire.DeviceView{Device: wire.Device{ID: "box0:gpu1", Host: "box0", Name: "gpu1", State: "ready"}, ReservedFor: "j-2"}
	status.Devices.Free, status.Devices.Reserved = 1, 1
	bodies["/v1/status"], bodies["/v1/devices/box0:gpu1/describe"] = status, wire.Describe{DeviceView: views[1]}
	b := open(t, &fakeAPI{bodies: bodies}, false)
	for _, test := range []struct{ path, want, unwanted string }{
		{"/", "0 of 2 devices free", "hold one now"},
		{"/", "1 reserved", "hold one now"},
		{"/devices", "reserved</b> for", ">free</b>"},
		{"/devices?free=1", "0 of 2 devices free", "gpu1"},
		{"/devices/box0:gpu1", "Reserved for", "Hold it"},
		{"/holds/new", "any free GPU", "box0:gpu1"},
	} {
		if _, page := b.get(test.path); !strings.Contains(page, test.want) || strings.Contains(page, test.unwanted) {
			t.Errorf("%s: want %q and not %q in\n%s", test.path, test.want, test.unwanted, page)
		}
	}
}
