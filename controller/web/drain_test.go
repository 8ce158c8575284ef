package web

import (
	"strings"
	"testing"
	"time"

	"rcd/model"
	"rcd/wire"
)

func TestTheDrainFormNamesTheVolumesOfTheHost(t *testing.T) {
	api := &fakeAPI{bodies: busyNode()}
	api.bodies["/v1/hosts/node/drain"] = wire.DrainPlan{}
	api.bodies["/v1/volumes:list"] = wire.VolumeInventory{Hosts: []wire.HostVolumes{{
		Host: "node", State: wire.InventoryPartial, Message: "a home is unreadable",
		Volumes:  []wire.StoredVolume{{Owner: "ann", Dir: "rc-volumes/ann/yolo/runs", Size: &wire.VolumeSize{Bytes: 900}}},
		Recorded: []wire.RecordedVolume{{Owner: "bob", Dir: "/data/out"}, {Owner: "eve", Dir: "/shared", AnyHost: true}},
	}}}
	b := open(t, api, false)
	if _, page := b.get("/hosts/node"); strings.Contains(page, `action="/hosts/node/drain"`) {
		t.Error("the host's page drains without showing the volumes")
	}
	_, page := b.get("/hosts/node/drain")
	for _, want := range []string{"ann's <code>rc-volumes/ann/yolo/runs", "900 B", "bob's <code>/data/out", "a home is unreadable", `action="/hosts/node/drain"`} {
		if !strings.Contains(page, want) {
			t.Errorf("the form lacks %q:\n%s", want, page)
		}
	}
	if strings.Contains(page, "/shared") || len(api.posted) > 0 {
		t.Errorf("the form names a volume on shared storage, or has sent %q", api.posted)
	}
}

func TestTheDrainFormSaysWhatHappensToEachJob(t *testing.T) {
	drained := func(j wire.Job, when model.DrainStop, then model.DrainOutcome) wire.DrainedJob {
		return wire.DrainedJob{Job: j, Effect: model.DrainEffect{When: when, Then: then}}
	}
	plan := wire.DrainPlan{Jobs: []wire.DrainedJob{
		drained(wire.Job{ID: "j-1", Kind: "job", Submitter: "ann"}, model.StopsAtDeadline, model.DrainEnds),
		drained(wire.Job{ID: "j-2", Kind: "job", Submitter: "bob", Hosts: 2}, model.StopsNow, model.DrainRequeues),
		drained(wire.Job{ID: "j-4", Kind: "job", Submitter: "eve", Service: "qwen"}, model.StopsToMove, model.DrainRestarts),
	}}
	api := &fakeAPI{bodies: busyNode()}
	api.bodies["/v1/hosts/node/drain"] = plan
	b := open(t, api, false)
	b.reads(map[string][]string{"/hosts/node/drain": {
		"j-1 ann job continues until it ends",
		"j-2 bob job is stopped immediately, and returns to the queue (on all 2 of its hosts)",
		"j-4 eve service job " + plan.EffectText(plan.Jobs[2]),
		"!Running jobs continue",
	}})
	b.shows("/hosts/node/drain", 200, "<td>continues", `<td class="warn">is stopped immediately`)
	b.shows("/hosts/none/drain", 404)
}

func TestPagesShowTheDeadlineOfADrain(t *testing.T) {
	drain := &wire.Drain{Since: now, By: "dana", Reason: "new fans", Deadline: at(20 * time.Minute)}
	effect := model.DrainEffect{When: model.StopsAtDeadline, Then: model.DrainEnds}
	bodies := lab(1, 1, 1)
	host := &bodies["/v1/hosts"].([]wire.Host)[0]
	host.State, host.Drain = wire.HostDraining, drain
	device := bodies["/v1/devices/box0:gpu0/describe"].(wire.Describe)
	device.Drain = drain
	job := bodies["/v1/jobs/j-1"].(wire.JobView)
	job.Drain = &wire.JobDrain{Host: "box0", Drain: *drain, Effect: effect, EndsBy: at(21 * time.Minute)}
	bodies["/v1/devices/box0:gpu0/describe"], bodies["/v1/jobs/j-1"] = device, job
	bodies["/v1/hosts/box0/drain"] = wire.DrainPlan{Drain: drain, Jobs: []wire.DrainedJob{{Job: job.Job, Effect: effect}}}
	b := open(t, &fakeAPI{bodies: bodies}, false)
	for _, path := range []string{"/hosts/box0", "/hosts/box0/drain", "/devices", "/devices/box0:gpu0", "/jobs/j-1", "/cluster"} {
		b.shows(path, 200, drain.Deadline.Format(time.RFC3339), "!Drained", "!>drained<")
	}
	const fate = "is stopped if it runs past the deadline, and does not run again"
	b.shows("/hosts/box0", 200, ">draining<", fate)
	b.shows("/jobs/j-1", 200, fate, `Ends by</dt><dd class="num"><time datetime="`+job.Drain.EndsBy.Format(time.RFC3339))
}

func TestTheDrainFormNamesTheResultsThatOnlyTheHostHas(t *testing.T) {
	bodies := busyNode()
	bodies["/v1/hosts/node/drain"] = wire.DrainPlan{}
	b := open(t, &fakeAPI{bodies: bodies}, false)
	b.reads(map[string][]string{"/hosts/node/drain": {"results that only this host has are unknown", "Drain this host"}})
	bodies["/v1/hosts/node/results"] = []wire.UnstoredResults{{JobID: "j-7", Submitter: "eve", Bytes: new(int64(5e6)), Needed: true}}
	b.reads(map[string][]string{"/hosts/node/drain": {"the only copy", "eve's job j-7: 5.0 MB, needed by an unfinished job", "!has are unknown"}})
}
