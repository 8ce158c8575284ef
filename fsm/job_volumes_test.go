package fsm

import (
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// withVolume adds an output volume that is on the given hosts.
func withVolume(s model.JobSpec, path string, hosts ...string) model.JobSpec {
	s.Volumes = append(s.Volumes, model.Volume{Path: path, Hosts: hosts, Dir: path, Mode: model.VolumeOutputs})
	return withBundle(s, "a")
}

// volumeLog returns a log with the hosts a, b and c, which have one GPU each.
func volumeLog(t *testing.T) *log { return withVolumeHosts(began(t)) }

func withVolumeHosts(l *log) *log {
	for _, host := range []string{"a", "b", "c"} {
		r := register(host, "i1", spec("gpu0", 0, "vram", "80G", model.HostLabel, host))
		r.Protocol = model.ProtocolVolumes
		l.ok(r)
	}
	return l
}

func TestAJobRunsOnlyOnHostsWithAllItsVolumes(t *testing.T) {
	l := volumeLog(t)
	s := withVolume(withVolume(selecting("vram"), "data", "a", "b"), "out", "c", "b")
	if j := l.queued(s); j.Host != "b" || model.WithoutProtocol(j.Selector) != "vram" {
		t.Errorf("the job is on %q with the selector %q; want b and vram", j.Host, j.Selector)
	}
	waiting := l.wantJob(l.queued(s).Number, model.JobQueued)
	for _, want := range [][]string{{"a:gpu0", "c:gpu0"}, {"c:gpu0"}, nil} {
		reason := l.waiting(waiting.Number).reason(t, WaitVolume)
		wantWords(t, reason.Message, "its volumes restrict it to b")
		if strings.Contains(reason.Message, "idle") != (want != nil) || strings.Contains(reason.Message, "data") {
			t.Errorf("%q must mention idle devices only if there are any, and no path", reason.Message)
		}
		var idle []string
		for _, d := range reason.Devices {
			idle = append(idle, d.Device)
		}
		if !slices.Equal(idle, want) {
			t.Fatalf("the reasons list the idle devices %v; want %v", idle, want)
		}
		if want != nil {
			l.queued(pinned(want[0]))
		}
	}
}

func TestAVolumeOnEverySuitableHostIsNoReasonToWait(t *testing.T) {
	l := volumeLog(t)
	s := withVolume(selecting("host=b"), "out", "b")
	l.queued(s)
	for _, reason := range l.m.View().WaitingAt(l.wantJob(l.queued(s).Number, model.JobQueued).Number, 0) {
		if reason.Code == WaitVolume {
			t.Errorf("got the reason %q", reason.Message)
		}
	}
}

func TestAJobThatCannotReachItsVolumeIsRejected(t *testing.T) {
	l := volumeLog(t)
	hold := l.running(l.queued(holdOf("a:gpu0", 60)))
	multiNode := selecting("vram")
	multiNode.Hosts = 2
	for _, s := range []model.JobSpec{pinned("a:gpu0"), inside(hold), selecting("host=a"), multiNode} {
		if r := l.refused(command.NoMatchingDevice, submit(withVolume(s, "out", "b"))); !strings.Contains(r.Message, "volume") {
			t.Errorf("%q does not mention the volume", r.Message)
		}
		l.ok(submit(withVolume(s, "out", "a", "b")))
	}
}

func TestAMultiNodeJobIsToldToShareOrOmitItsVolumes(t *testing.T) {
	s := withVolume(withVolume(selecting("vram"), "out", "b"), "everywhere")
	s.Hosts = 2
	message := volumeLog(t).refused(command.NoMatchingDevice, submit(s)).Message
	wantWords(t, message, "with --volume out=,", "rc volume add out --on HOST,HOST --dir DIR")

	old := beganAt(t, levelMultiNodeAdvice-1)
	message = withVolumeHosts(old).refused(command.NoMatchingDevice, submit(s)).Message
	if want := "the job's volumes restrict it to b, but its requirements need other hosts; request less, or move the volumes with rc volume move"; message != want {
		t.Errorf("an older log replays as %q, want %q", message, want)
	}
}

func TestAJobWithAVolumeWaitsForAHostThatCanMountIt(t *testing.T) {
	l := began(t)
	l.bundleHost("old", model.ProtocolVolumes-1)
	l.refused(command.NoMatchingDevice, submit(withVolume(pinned("old:gpu0"), "out")))
	l.wantJob(l.queued(withVolume(selecting("vram"), "out")).Number, model.JobQueued)
}

func TestArrayMembersKeepTheirVolumeSubdirectoriesWhenResumed(t *testing.T) {
	l := volumeLog(t)
	next := uint64(1)
	sweep := func(resumes []uint64, want ...string) {
		t.Helper()
		array := seeds(len(want))
		array.Jobs[0].Selector = "vram"
		array.Jobs[0] = withVolume(array.Jobs[0], "out")
		array.Resumes = resumes
		l.ok(array)
		for _, subdir := range want {
			j := l.job(next)
			if j.VolumeSubdir != subdir {
				t.Errorf("%s has the subdirectory %q; want %q", j.ID(), j.VolumeSubdir, subdir)
			}
			next++
		}
		l.ok(&command.JobKill{Job: l.job(next - 1).Array, Array: true, Admin: true})
		for _, j := range l.m.View().ArrayMembers(l.job(next - 1).Array) {
			if j.State.Active() {
				l.ok(exited(j, "i1", 1))
			}
		}
	}
	sweep(nil, "a-1/j-1", "a-1/j-2")
	sweep([]uint64{2, 1}, "a-1/j-2", "a-1/j-1")
	sweep([]uint64{3}, "a-1/j-2")
	sweep(nil, "a-6/j-6")
	if j := l.queued(withVolume(selecting("vram"), "out")); j.VolumeSubdir != "" {
		t.Errorf("a single job has the subdirectory %q; want the whole volume", j.VolumeSubdir)
	}
}
