package fsm

import (
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// fourHosts returns a cluster with four hosts of four GPUs each.
func fourHosts(t *testing.T) *log {
	l := sets(t)
	for _, host := range []string{"c", "d"} {
		r := register(host, "i1")
		for _, name := range []string{"g0", "g1", "g2", "g3"} {
			r.Devices = append(r.Devices, spec(name, 0, "vram", "80G"))
		}
		l.ok(r)
	}
	return l
}

// faulty is the end of a job because of its device.
func faulty(j *model.Job) *command.JobFinish {
	b := exited(j, "i1", 1)
	b.Origin = model.OriginDevice
	return b
}

// onTwoHosts runs a job that needs all devices of two hosts, with one retry.
func onTwoHosts(l *log) (first, second *model.Job) {
	l.tb.Helper()
	jobs := l.ok(submit(retried(gpus(4, 2, 60), 1))).Jobs
	return l.running(jobs[0]), l.running(jobs[1])
}

func TestAJobIsRetriedWhenAllItsHostsFailAtOnce(t *testing.T) {
	l := fourHosts(t)
	first, second := onTwoHosts(l)
	l.advanceMS(10 * minuteMS)
	both := silent(first.Host, "i1", 10*minuteMS)
	both.Silent = append(both.Silent, silent(second.Host, "i1", 10*minuteMS).Silent...)
	l.ok(both)
	for _, j := range []*model.Job{first, second} {
		if j = l.wantJob(j.Number, model.JobAssigned); j.Attempt != 1 || j.Host == "a" || j.Host == "b" {
			t.Errorf("%+v", j)
		}
	}
}

// TestAJobIsNotRetriedWithoutItsOtherHosts: one has ended successfully, and its row was pruned.
func TestAJobIsNotRetriedWithoutItsOtherHosts(t *testing.T) {
	l := fourHosts(t)
	first, second := onTwoHosts(l)
	l.ok(exited(second, "i1", 0))
	l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "max_finished", Value: 0}}})
	l.ok(&command.JobPrune{Limit: 10})
	l.ok(faulty(first))
	if j := l.wantJob(first.Number, model.JobFailed); !strings.Contains(j.EndReason, "ended on another host") {
		t.Errorf("%+v", j)
	}
}

func TestAKillEndsAJobThatIsAboutToBeRetried(t *testing.T) {
	l := fourHosts(t)
	first, second := onTwoHosts(l)
	l.ok(faulty(second))
	l.ok(&command.JobKill{Job: first.Number, By: "ann"})
	l.wantJob(second.Number, model.JobKilled)
	l.ok(exited(first, "i1", 143))
	if j := l.job(first.Number); !j.State.Terminal() {
		t.Errorf("%+v", j)
	}

	one := l.running(l.queued(retried(gpus(1, 0, 60), 1)))
	if r := l.many(faulty(one), &command.JobKill{Job: one.Number, By: "ann"}); r[1].Code != command.OK {
		t.Errorf("in the entry of the failure: %+v", r[1])
	}
	l.wantJob(one.Number, model.JobKilled)
}

// TestAFailedJobIsNotPrunedBeforeItsRetry, by a command of the same entry.
func TestAFailedJobIsNotPrunedBeforeItsRetry(t *testing.T) {
	l := sets(t)
	l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "max_finished", Value: 0}}})
	j := l.running(l.queued(retried(gpus(1, 0, 60), 1)))
	l.many(faulty(j), &command.JobPrune{Limit: 10})
	l.wantJob(j.Number, model.JobAssigned)
}

// TestARetriedJobEndsWithTheHostThatItNames instead of waiting for a device that no longer exists.
func TestARetriedJobEndsWithTheHostThatItNames(t *testing.T) {
	l := sets(t)
	j := l.running(l.queued(retried(pinned("a:g0"), 1)))
	l.advanceMS(minuteMS)
	l.ok(silent("a", "i1", minuteMS))
	l.ok(&command.DeviceRetire{Host: "a"})
	l.wantJob(j.Number, model.JobKilled)
}

// TestTheEndOfAQueuedJobIsReportedOnce for each of its hosts.
func TestTheEndOfAQueuedJobIsReportedOnce(t *testing.T) {
	l := fourHosts(t)
	l.queued(gpus(4, 0, 0))
	job := l.queued(gpus(4, 4, 0))
	l.ok(&command.JobKill{Job: job.Number, By: "ann"})
	ended := 0
	for _, e := range l.events {
		if e.Kind == command.EventJobEnded {
			ended++
		}
	}
	if ended != 4 {
		t.Errorf("%d events for 4 hosts", ended)
	}
}

// TestAnExtensionRespectsEveryHostOfAJob: the ceilings of all of them, and their present limits.
func TestAnExtensionRespectsEveryHostOfAJob(t *testing.T) {
	l := began(t)
	l.ok(register("a", "i1", spec("g0", 3600, "vram", "80G"), spec("g1", 3600, "vram", "80G")))
	l.ok(register("b", "i1", spec("g0", 7200, "vram", "80G")))
	jobs := l.ok(submit(gpus(1, 2, 60))).Jobs
	if b := l.job(jobs[1].Number); b.Host != "b" {
		t.Fatalf("%+v", b)
	}
	l.refused(command.RuntimeAboveLimit, &command.LeaseExtend{Job: jobs[1].Number, By: "ann", MaxRuntimeS: 7000})
	set := l.queued(gpus(2, 0, 60))
	l.refused(command.NoMatchingDevice, &command.LeaseExtend{Job: set.Number, By: "ann", MaxRuntimeS: 7000})
	l.ok(&command.JobKill{Job: set.Number, By: "ann"})
}

// TestARestoredControllerAcceptsTheSameJobs: whether a job could use reserved devices depends on the
// time of the entry, not on that of the latest pass.
func TestARestoredControllerAcceptsTheSameJobs(t *testing.T) {
	l := sets(t)
	l.check = false // the checks run passes, too
	// The reservation includes the free device, because its host becomes free first.
	for _, limitS := range []int64{7200, 7200, 7200, 7200, 3600, 3600, 3600} {
		l.running(l.queued(forS(selecting("vram"), limitS)))
	}
	l.queued(gpus(4, 0, 3600))
	l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "max_queued", Value: 1}}})
	l.advanceMS(40 * minuteMS)
	l.ok(&command.Sweep{})
	other := restored(t, l.m)
	l.ok(&command.Sweep{})
	last := func() logged { return l.entries[len(l.entries)-1] }
	apply := func() {
		if _, _, err := other.Apply(last().index, last().term, last().data); err != nil {
			t.Fatal(err)
		}
	}
	apply()
	l.refused(command.QueueFull, submit(forS(selecting("vram"), 1800)))
	apply()
	if l.m.Digest() != other.Digest() {
		t.Error("the digests differ")
	}
}

// TestListsOfDevicesCountAsSelectors, because the scheduler compares each changed device with all of
// them.
func TestListsOfDevicesCountAsSelectors(t *testing.T) {
	l := sets(t)
	for range 8 {
		l.queued(selecting("vram"))
	}
	l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "max_selectors", Value: 2}}})
	l.ok(submit(pinned("a:g0,a:g1")))
	l.ok(submit(pinned("a:g0,a:g2")))
	l.ok(submit(pinned("a:g0,a:g2")))
	l.ok(submit(pinned("a:g0")))
	l.refused(command.TooManySelectors, submit(pinned("a:g0,a:g3")))
}

// TestAProgramThatMissesItsPartnerIsRetried: it ends with an error of its own when the other host dies.
func TestAProgramThatMissesItsPartnerIsRetried(t *testing.T) {
	l := fourHosts(t)
	first, second := onTwoHosts(l)
	l.advanceMS(minuteMS)
	l.ok(silent(second.Host, "i1", minuteMS))
	l.ok(exited(first, "i1", 1))
	if j := l.wantJob(first.Number, model.JobQueued); !j.Retrying {
		t.Errorf("%+v", j)
	}
	l.advanceMS(10 * minuteMS)
	l.ok(silent(second.Host, "i1", 11*minuteMS))
	for _, j := range []*model.Job{first, second} {
		l.wantJob(j.Number, model.JobAssigned)
	}
}

// TestOnlyAJobThatStartsAgainIsLostEarly: another one may still run on its silent host.
func TestOnlyAJobThatStartsAgainIsLostEarly(t *testing.T) {
	for name, change := range map[string]func(*model.JobSpec){
		"last attempt": func(s *model.JobSpec) { s.Retries = 0 },
		"stdin":        func(s *model.JobSpec) { s.Stdio = model.StdioStdin },
		"retry":        func(*model.JobSpec) {},
	} {
		l := fourHosts(t)
		spec := retried(gpus(1, 0, 60), 1)
		change(&spec)
		j := l.running(l.queued(spec))
		l.advanceMS(10 * minuteMS)
		l.ok(silent(j.Host, "i1", 10*minuteMS))
		want := model.JobRunning
		if name == "retry" {
			want = model.JobAssigned
		}
		l.wantJob(j.Number, want)
	}
}

// TestNoJobWaitsForAHostThatHasSucceeded, to be retried with it.
func TestNoJobWaitsForAHostThatHasSucceeded(t *testing.T) {
	l := fourHosts(t)
	first, second := onTwoHosts(l)
	l.ok(&command.HostDrain{Host: second.Host, DeadlineMS: new(int64)})
	l.ok(faulty(first))
	l.wantJob(first.Number, model.JobQueued)
	l.ok(exited(second, "i1", 0))
	if j := l.wantJob(first.Number, model.JobKilled); !strings.Contains(j.EndReason, "rank 1 has succeeded") {
		t.Errorf("%+v", j)
	}
}

// TestAJobThatMayHaveReadItsInputIsNotRetried: its host does not know.
func TestAJobThatMayHaveReadItsInputIsNotRetried(t *testing.T) {
	for name, end := range map[string]func(l *log, j *model.Job){
		"reboot": func(l *log, j *model.Job) {
			r := register(j.Host, "i2")
			r.BootID = "later"
			l.ok(r)
		},
		"record lost": func(l *log, j *model.Job) {
			b := exited(j, "i1", 0)
			b.End, b.ExitCode, b.Origin = model.EndSupervisorDied, nil, model.OriginHost
			l.ok(b)
		},
	} {
		l := fourHosts(t)
		spec := retried(gpus(1, 0, 60), 1)
		spec.Stdio = model.StdioStdin
		j := l.running(l.queued(spec))
		end(l, j)
		if j := l.job(j.Number); !j.State.Terminal() || !strings.Contains(j.EndReason, "read input") {
			t.Errorf("%s: %+v", name, j)
		}
	}
}

// TestAJobThatReturnsToTheQueueIsNotKilledLater because of a host that it has left.
func TestAJobThatReturnsToTheQueueIsNotKilledLater(t *testing.T) {
	l := fourHosts(t)
	jobs := l.ok(submit(gpus(4, 2, 60))).Jobs
	first, second := jobs[0], jobs[1]
	l.ok(&command.HostDrain{Host: second.Host, DeadlineMS: new(int64)})
	if !l.job(second.Number).KillRequested {
		t.Fatal("the drain has no effect")
	}
	l.advanceMS(minuteMS)
	gone := silent(first.Host, "i1", minuteMS)
	gone.Unordered = []uint64{first.Number}
	l.ok(gone)
	for _, job := range jobs {
		if j := l.wantJob(job.Number, model.JobAssigned); j.KillRequested {
			t.Errorf("%+v", j)
		}
	}
}
