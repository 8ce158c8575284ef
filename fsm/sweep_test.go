package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// silent returns a sweep of an old epoch about one detached agent.
func silent(host, instance string, ms int64) *command.Sweep {
	return &command.Sweep{EpochMS: max(hourMS, ms), Silent: []command.AgentSilence{{Host: host, Instance: instance, SilenceMS: ms, DetachedMS: ms}}}
}

func TestSilenceHasNoEffectInTheHoldoff(t *testing.T) {
	l := box(t)
	j := l.queued(pinned("box:gpu1"))
	l.ok(started(j, "i1"))
	l.advanceMS(hourMS)
	l.lead() // the new leader reports an hour of silence from before its epoch
	l.ok(silent("box", "i1", hourMS))
	l.wantDevice("box:gpu1", model.DeviceBusy, model.ReasonNone) // not even unknown, because the epoch has just begun
	l.advanceMS(3000)
	l.ok(silent("box", "i1", hourMS))
	l.wantDevice("box:gpu1", model.DeviceUnknown, model.ReasonNone)
	unnamed := &command.Sweep{EpochMS: hourMS, Missing: []command.MissingLease{{Lease: j.Lease, MissingMS: hourMS}}}
	l.advanceMS(26_999)
	l.ok(silent("box", "i1", hourMS))
	l.ok(unnamed)
	l.wantJob(j.Number, model.JobRunning)
	// The holdoff is over, and silence still counts from the start of the epoch.
	l.advanceMS(60_000)
	l.ok(silent("box", "i1", hourMS))
	l.wantJob(j.Number, model.JobRunning)
	l.advanceMS(5*minuteMS - 29_999 - 60_000)
	l.ok(silent("box", "i1", hourMS))
	l.wantJob(j.Number, model.JobLost)
	l.wantDevice("box:gpu1", model.DeviceUnhealthy, model.ReasonWorkerLost)
	l.wantDevice("box:gpu0", model.DeviceUnhealthy, model.ReasonWorkerLost)
}

func TestTheHoldoffAlsoUsesTheLeadersClock(t *testing.T) {
	l := box(t)
	j := l.queued(pinned("box:gpu1"))
	l.advanceMS(hourMS)
	s := silent("box", "i1", hourMS)
	s.EpochMS = 29_999
	l.ok(s)
	l.wantJob(j.Number, model.JobAssigned)
	l.wantDevice("box:gpu1", model.DeviceUnknown, model.ReasonNone)
}

func TestSweepsOfEarlierEpochsAreRejected(t *testing.T) {
	l := box(t)
	l.advanceMS(hourMS)
	l.term++ // another leader
	before := l.m.Digest()
	r := l.applyAs(l.term-1, encode(t, command.Request{}, silent("box", "i1", hourMS)))[0]
	if r.Code != command.StaleEpoch {
		t.Fatalf("code %q", r.Code)
	}
	// The term is right, but its epoch has not begun.
	if r := l.one(silent("box", "i1", hourMS)); r.Code != command.StaleEpoch {
		t.Fatalf("code %q", r.Code)
	}
	if l.m.Digest() != before {
		t.Error("a row or a clock changed")
	}
}

func TestSilenceOfAnotherInstanceIsNoEvidence(t *testing.T) {
	l := box(t)
	l.advanceMS(hourMS)
	l.ok(silent("box", "i0", hourMS))
	l.ok(silent("nowhere", "i1", hourMS))
	l.wantDevice("box:gpu0", model.DeviceReady, model.ReasonNone)
	// Silence from before the registration does not count either.
	l.ok(register("box", "i2", spec("gpu0", 3600), spec("gpu1", 0)))
	l.ok(silent("box", "i2", hourMS))
	l.wantDevice("box:gpu0", model.DeviceReady, model.ReasonNone)
}

func TestContactReturnsDevicesAndSchedules(t *testing.T) {
	l := box(t)
	running := l.queued(pinned("box:gpu1"))
	l.ok(started(running, "i1"))
	l.advanceMS(minuteMS)
	l.ok(silent("box", "i1", 3000))
	waiting := l.queued(pinned("box:gpu0"))
	if waiting.State != model.JobQueued {
		t.Fatal("an unknown device got a job")
	}
	both := silent("box", "i1", hourMS)
	both.Contacts = []command.AgentContact{{Host: "box", Instance: "i1"}}
	l.ok(both) // contact has priority over silence in one sweep
	l.wantDevice("box:gpu1", model.DeviceBusy, model.ReasonNone)
	l.wantJob(waiting.Number, model.JobAssigned)
	l.wantJob(running.Number, model.JobRunning)
}

func TestAttachedSilenceTakesLongerThanDetachment(t *testing.T) {
	l := box(t)
	l.advanceMS(hourMS)
	attached := func(ms int64) *command.Sweep {
		return &command.Sweep{EpochMS: hourMS, Silent: []command.AgentSilence{{Host: "box", Instance: "i1", SilenceMS: ms}}}
	}
	l.ok(attached(29_999))
	l.wantDevice("box:gpu0", model.DeviceReady, model.ReasonNone)
	l.ok(attached(30_000))
	l.wantDevice("box:gpu0", model.DeviceUnknown, model.ReasonNone)
}

func TestAJobOnASilentHostIsLostAfterADay(t *testing.T) {
	l := box(t)
	retain(l)
	j := l.queued(pinned("box:gpu1"))
	l.ok(started(j, "i1"))
	l.advanceMS(dayMS - minuteMS)
	l.ok(silent("box", "i1", dayMS))
	l.wantJob(j.Number, model.JobRunning)
	l.wantDevice("box:gpu1", model.DeviceUnhealthy, model.ReasonWorkerLost)
	if v := l.m.View(); v.WriteOffDue("box", dayMS-minuteMS, dayMS) || !v.WriteOffDue("box", dayMS+minuteMS, dayMS) {
		t.Error("WriteOffDue does not include the end of retained jobs")
	}
	l.advanceMS(2 * minuteMS)
	l.ok(silent("box", "i1", dayMS))
	l.wantJob(j.Number, model.JobLost)
	l.wantDevice("box:gpu1", model.DeviceUnhealthy, model.ReasonWorkerLost)
}

func TestJobsAreLostWhenRetentionIsTurnedOff(t *testing.T) {
	l := box(t)
	retain(l)
	j := l.queued(pinned("box:gpu1"))
	l.ok(started(j, "i1"))
	l.advanceMS(hourMS)
	l.ok(silent("box", "i1", hourMS))
	l.wantJob(j.Number, model.JobRunning)
	l.ok(configured("retain_disconnected_jobs", 0))
	l.ok(silent("box", "i1", hourMS))
	l.wantJob(j.Number, model.JobLost)
}

func TestAMissingLeaseEndsAlsoUnderRetain(t *testing.T) {
	l := box(t)
	l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "retain_disconnected_jobs", Value: 1}}})
	unstarted, begun := l.queued(pinned("box:gpu0")), l.queued(pinned("box:gpu1"))
	l.ok(started(begun, "i1"))
	sweep := func(ms int64) {
		t.Helper()
		l.ok(&command.Sweep{EpochMS: 10 * hourMS, Missing: []command.MissingLease{
			{Lease: unstarted.Lease, MissingMS: ms}, {Lease: begun.Lease, MissingMS: ms}, {Lease: 999, MissingMS: ms},
		}})
	}
	sweep(hourMS) // longer than the lease exists, so it is ignored
	l.wantJob(unstarted.Number, model.JobAssigned)
	l.advanceMS(hourMS)
	sweep(5*minuteMS - 1)
	l.wantJob(unstarted.Number, model.JobAssigned)
	sweep(5 * minuteMS)
	l.wantJob(unstarted.Number, model.JobLost)
	l.wantDevice("box:gpu0", model.DeviceUnhealthy, model.ReasonLeaseExpired)
	l.wantJob(begun.Number, model.JobRunning)
	// A silent agent reports nothing, and other rules apply.
	l.ok(silent("box", "i1", 3000))
	sweep(hourMS)
	l.wantJob(begun.Number, model.JobRunning)
	l.ok(&command.Sweep{Contacts: []command.AgentContact{{Host: "box", Instance: "i1"}}})
	sweep(15 * minuteMS)
	l.wantJob(begun.Number, model.JobLost)
}

func TestJobsOfADeadHostReturnToTheQueue(t *testing.T) {
	l := box(t)
	l.ok(register("spare", "s1", spec("g", 0, "rack", "r3")))
	busy := l.queued(pinned("spare:g"))
	s := selecting("rack=r3")
	s.Priority, s.MaxRuntimeS = 3, 3600
	placed := l.queued(s)
	killed := l.queued(pinned("box:gpu1"))
	l.ok(&command.JobKill{Job: killed.Number, By: "ann"})
	behind := l.queued(selecting("rack=r3"))
	sweep := &command.Sweep{Unordered: []uint64{placed.Number, killed.Number, 999}}
	l.ok(sweep) // its host is in contact, so an order may still be sent
	l.wantJob(placed.Number, model.JobAssigned)

	l.advanceMS(minuteMS)
	sweep.Silent, sweep.EpochMS = silent("box", "i1", 3000).Silent, minuteMS
	l.ok(sweep)
	back := l.wantJob(placed.Number, model.JobQueued)
	if back.QueueAtMS != placed.QueueAtMS || back.QueueAtMS >= behind.QueueAtMS || back.Lease != 0 {
		t.Errorf("it did not return to its place: %+v", back)
	}
	if j := l.wantJob(killed.Number, model.JobKilled); j.EndReason != "killed by ann" {
		t.Errorf("reason %q", j.EndReason)
	}
	l.ok(exited(busy, "s1", 0))
	if j := l.wantJob(placed.Number, model.JobAssigned); j.Device() != "spare:g" || j.Lease <= placed.Lease {
		t.Errorf("%+v", j)
	}
	l.refused(command.StaleLease, exited(placed, "i1", 0))
}

func TestAPlacementOfAnotherEpochIsKept(t *testing.T) {
	l := box(t)
	j := l.queued(pinned("box:gpu1"))
	l.lead() // the previous leader may have sent the order
	l.advanceMS(minuteMS)
	s := silent("box", "i1", 3000)
	s.Unordered = []uint64{j.Number}
	l.ok(s)
	l.wantJob(j.Number, model.JobAssigned)
}

func TestTheHoldoffHoldsWhereItIsTheLongestBound(t *testing.T) {
	l := box(t)
	l.ok(&command.ConfigSet{Settings: []command.Setting{
		{Name: "holdoff_ms", Value: 10 * minuteMS}, {Name: "write_off_after_ms", Value: minuteMS},
		{Name: "lease_unnamed_ms", Value: minuteMS}, {Name: "lease_unstarted_ms", Value: minuteMS},
	}})
	silentJob := l.queued(pinned("box:gpu1"))
	l.ok(register("far", "f1", spec("g", 0)))
	unnamedJob := l.queued(pinned("far:g"))
	sweep := func() {
		s := silent("box", "i1", hourMS)
		s.Missing = []command.MissingLease{{Lease: unnamedJob.Lease, MissingMS: hourMS}}
		l.ok(s)
	}
	l.advanceMS(10*minuteMS - 1)
	sweep()
	l.wantJob(silentJob.Number, model.JobAssigned)
	l.wantJob(unnamedJob.Number, model.JobAssigned)
	l.lead() // the holdoff starts again
	l.advanceMS(10*minuteMS - 1)
	sweep()
	l.wantJob(silentJob.Number, model.JobAssigned)
	l.wantJob(unnamedJob.Number, model.JobAssigned)
	l.advanceMS(1)
	sweep()
	l.wantJob(silentJob.Number, model.JobLost)
	l.wantJob(unnamedJob.Number, model.JobLost)
}

func TestALeaseIsNotMissingForLongerThanItExists(t *testing.T) {
	l := box(t)
	l.advanceMS(hourMS)
	l.ok(&command.Sweep{})
	j := l.queued(pinned("box:gpu1"))
	l.advanceMS(5*minuteMS - 1)
	l.ok(&command.Sweep{EpochMS: 2 * hourMS, Missing: []command.MissingLease{{Lease: j.Lease, MissingMS: hourMS}}})
	l.wantJob(j.Number, model.JobAssigned)
}

func TestARequeuedNoWaitJobEnds(t *testing.T) {
	l := box(t)
	s := pinned("box:gpu1")
	s.NoWait = true
	j := l.queued(s)
	l.advanceMS(minuteMS)
	sweep := silent("box", "i1", 3000)
	sweep.Unordered = []uint64{j.Number}
	l.ok(sweep)
	if end := l.wantJob(j.Number, model.JobKilled); end.EndReason != "no-wait: device busy" {
		t.Errorf("reason %q", end.EndReason)
	}
}

// TestTheLastContactIsNotTheStartOfTheEpoch: a leader counts silence from the start of its epoch,
// which is not the time of the last contact.
func TestTheLastContactIsNotTheStartOfTheEpoch(t *testing.T) {
	l := began(t)
	l.ok(register("box", "i1", spec("g", 0)))
	registered := l.m.View().Agent("box").LastContactMS
	l.advanceMS(hourMS)
	l.lead()
	l.advanceMS(10_000)
	l.ok(&command.Sweep{EpochMS: 10_000, Silent: []command.AgentSilence{{Host: "box", Instance: "i1", SilenceMS: 10_000, DetachedMS: 10_000}}})
	if a := l.m.View().Agent("box"); !a.Silent || a.LastContactMS != registered {
		t.Errorf("last contact at %d, registered at %d: %+v", a.LastContactMS, registered, a)
	}
	l.ok(&command.Sweep{EpochMS: 10_000, Contacts: []command.AgentContact{{Host: "box", Instance: "i1"}}})
	l.advanceMS(20_000)
	l.ok(&command.Sweep{EpochMS: 30_000, Silent: []command.AgentSilence{{Host: "box", Instance: "i1", SilenceMS: 5_000, DetachedMS: 4_000}}})
	if a, now := l.m.View().Agent("box"), l.m.View().NowMS(); a.LastContactMS != now-5_000 {
		t.Errorf("last contact %d ms ago, want 5000", now-a.LastContactMS)
	}
}

// TestALeaseIsNotMissingSinceBeforeTheRegistration: a registration lists the jobs of the
// host, so an older sweep must not end jobs that the new agent has just adopted.
func TestALeaseIsNotMissingSinceBeforeTheRegistration(t *testing.T) {
	l := began(t)
	l.ok(register("box", "i1", spec("gpu0", 0)))
	j := l.queued(pinned("box:gpu0"))
	l.ok(started(j, "i1"))
	l.advanceMS(16 * minuteMS)
	b := register("box", "i2", spec("gpu0", 0))
	b.Jobs = []model.JobRef{ref(j)}
	l.ok(b)
	sweep := &command.Sweep{EpochMS: hourMS, Missing: []command.MissingLease{{Lease: j.Lease, MissingMS: 16 * minuteMS}}}
	l.ok(sweep)
	l.wantJob(j.Number, model.JobRunning)
	l.advanceMS(15*minuteMS - 1)
	l.ok(sweep)
	l.wantJob(j.Number, model.JobRunning)
	l.advanceMS(1)
	l.ok(sweep)
	l.wantJob(j.Number, model.JobLost)
}
