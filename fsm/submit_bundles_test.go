package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// withBundle returns a job with a bundle whose ID is one digit, repeated.
func withBundle(s model.JobSpec, digit string) model.JobSpec {
	s.Bundle = &model.Bundle{ID: strings.Repeat(digit, 64)}
	return s
}

// bundleHost registers a host with one GPU and an agent of this protocol.
func (l *log) bundleHost(host string, protocol uint32) {
	r := register(host, "i1", spec("gpu0", 0, "vram", "80G", "name", host))
	r.Protocol = protocol
	l.ok(r)
}

func TestABundleIsNeededUntilItsLastJobHasEnded(t *testing.T) {
	l := began(t)
	l.bundleHost("box", 4)
	want := func(want ...string) {
		t.Helper()
		var got []string
		for _, b := range l.m.View().NeededBundles() {
			if b.Owner != b.Job.OwnerKey() || b.ID != b.Job.Bundle.ID {
				t.Errorf("%+v", b)
			}
			got = append(got, fmt.Sprint(b.Job.ID(), " ", b.ID[:1]))
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("needed are %q, want %q", got, want)
		}
	}
	a := withBundle(selecting("vram"), "a")
	ofBob := a
	ofBob.Submitter = "bob"
	l.ok(submit(a, a, ofBob, withBundle(a, "b"), selecting("vram")))
	want("j-1 a", "j-3 a", "j-4 b")
	l.ok(exited(l.job(1), "i1", 0))
	want("j-2 a", "j-3 a", "j-4 b")
	for _, job := range []uint64{3, 4} {
		l.ok(&command.JobKill{Job: job, Admin: true})
	}
	l.ok(exited(l.job(2), "i1", 0))
	want()
}

func TestABundleThatOnlyOlderHostsWouldGetIsRejected(t *testing.T) {
	l := began(t)
	l.bundleHost("old", 3)
	l.bundleHost("new", 4)
	hold := l.queued(model.JobSpec{Kind: model.KindHold, Pinned: "old:gpu0", Submitter: "ann", MaxRuntimeS: 60})
	inside, onTwo := pinned(""), selecting("vram")
	inside.Hold, onTwo.Hosts = hold.Number, 2
	for _, s := range []model.JobSpec{pinned("old:gpu0"), selecting("name=old"), inside, onTwo} {
		l.refused(command.BundleUnsupported, submit(withBundle(s, "a")))
	}
	l.refused(command.NoMatchingDevice, submit(withBundle(selecting("name=none"), "a")))
	if j := l.queued(withBundle(selecting("vram"), "a")); j.Host != "new" || j.AwaitsFiles() || hasSession(j) {
		t.Errorf("%+v", j)
	}
}

func TestEachRankAndEachCopyHasTheDirectoryOfTheBundle(t *testing.T) {
	l := began(t)
	l.bundleHost("a", 4)
	l.bundleHost("b", 4)
	s := withBundle(selecting("vram"), "a")
	s.Hosts, s.Cwd = 2, "recipe"
	l.ok(submit(s))
	start, end := started(l.job(1), "i1"), exited(l.job(2), "i1", 0) // the second is too short for a report of its start
	start.Directory, end.Directory = "/files/j-1", "/files/j-2"
	l.ok(start)
	l.ok(end)
	for _, j := range []*model.Job{l.job(1), l.job(2)} {
		if j.Bundle == nil || j.Directory != "/files/"+j.ID() {
			t.Errorf("%s has the bundle %v in %q", j.ID(), j.Bundle, j.Directory)
		}
		c := l.queued(model.JobSpec{Kind: model.KindCopy, Of: j.Number, Stdio: model.StdioPipe, Submitter: "ann"})
		if !c.Files || c.Bundle != nil || c.Cwd != "recipe" || c.Host != j.Host || c.ValidateProcess() != nil {
			t.Errorf("the copy of %s is %+v", j.ID(), c)
		}
	}
}

func TestAJobWithABundleIsRetriedOnAnotherHost(t *testing.T) {
	l := began(t)
	l.bundleHost("a", 4)
	s := withBundle(selecting("vram"), "a")
	s.Retries = 1
	j := l.queued(s)
	start := started(j, "i1")
	start.Directory = "/files/j-1"
	l.ok(start)
	l.bundleHost("b", 4)
	end := exited(j, "i1", 1)
	end.Origin, end.Faults = model.OriginDevice, []model.Fault{{Detail: "fell off the bus"}}
	l.ok(end)
	if j = l.wantJob(j.Number, model.JobAssigned); j.Host != "b" || j.Directory != "" || len(l.m.View().NeededBundles()) != 1 {
		t.Errorf("%+v", j)
	}
}
