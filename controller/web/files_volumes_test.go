package web

import (
	"testing"

	"rcd/model"
	"rcd/wire"
)

var outputVolume = model.Volumes{{Path: "out", Dir: "volumes/out", Mode: model.VolumeOutputs}, {Path: "data", Dir: "/data", Mode: model.VolumeReadOnly}}

func TestAnUnreachableVolumeIsNotShownAsEmpty(t *testing.T) {
	a, b := withResults(t, map[string]string{"loss.png": pngStart, "out/hidden.txt": "beneath the mount"})
	a.job.Volumes = outputVolume
	b.shows("/jobs/j-3/results", 200, "loss.png", "are not shown", "box0 is not responding", "!hidden.txt")
	if copies := a.copies.Load(); copies != 1 {
		t.Errorf("%d file transfers, want one for the output volume", copies)
	}
	a.job.Work, a.job.Results, a.job.DeviceID = nil, nil, "box0:gpu0"
	b.shows("/jobs/j-3/results", 200, "box0 is not responding", "!no results")
	b.shows("/jobs/j-3/results/download?stored&path=loss.png", 404)
}

func TestOnlyTheOwnerReadsAnOutputVolume(t *testing.T) {
	a, b := withResults(t, nil)
	a.job.Volumes = outputVolume
	refused := func() {
		t.Helper()
		for _, route := range []string{"?", "/download?", "/picture?"} {
			b.shows("/jobs/j-3/results"+route+"path=out/loss.png", 403)
		}
	}
	for _, who := range []wire.Whoami{{Role: "admin", Name: "bob"}, {Role: "client", Name: "bob"}, {Role: "viewer", Name: "ann"}} {
		a.bodies["/v1/whoami"] = who
		refused()
	}
	if copies := a.copies.Load(); copies != 0 {
		t.Errorf("other users have started %d file transfers", copies)
	}
	// The name matches, but the controllers know the job's token.
	a.bodies["/v1/whoami"], a.copyRefusal = wire.Whoami{Role: "client", Name: "ann"}, codeNotOwner
	refused()
}
