package fsm

import (
	"slices"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// This file tests the rules of the queue on parts of a GPU.

// withParts returns a cluster whose host box has gpu0 in n parts, and these whole GPUs of 80G.
func withParts(t *testing.T, n int, whole ...string) *log {
	l := began(t)
	b := registerDivided("i1", n)
	for _, name := range whole {
		b.Devices = append(b.Devices, spec(name, 0, "vram", "80G"))
	}
	l.ok(b)
	return l
}

func neededBy(user string, gib int64) model.JobSpec {
	s := needing(gib)
	s.Submitter = user
	return s
}

func TestAPartCountsAsOneDeviceTowardAHardLimit(t *testing.T) {
	l := withParts(t, 4, "gpu1")
	l.ok(atMost(2))
	first := l.running(l.queued(needing(10)))
	l.wantOn(l.queued(selecting("vram")), "box:gpu1")
	l.wantCounted(2)
	third := l.queued(needing(10))
	l.wantJob(third.Number, model.JobQueued)
	l.wantOn(l.queued(neededBy("bob", 10)), "box:gpu0-2of4")

	// A part from before a change counts until its job ends.
	b := registerDivided("i1", 2, first)
	b.Devices = append(b.Devices, spec("gpu1", 0, "vram", "80G"))
	l.ok(b)
	l.wantCounted(2)
	l.finish(first)
	l.wantCounted(1)
}

func TestAUserAboveAQuotaOfPartsGoesLast(t *testing.T) {
	l := withParts(t, 4)
	l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "fair_turns", Value: 0}}})
	l.ok(&command.QuotaSet{User: "ann", Devices: 1})
	l.queued(needing(10))
	var ofBob *model.Job
	for range 3 {
		ofBob = l.running(l.queued(neededBy("bob", 10)))
	}
	over, within := l.queued(needing(10)), l.queued(neededBy("bob", 10))
	l.finish(ofBob)
	l.wantJob(within.Number, model.JobAssigned)
	l.wantJob(over.Number, model.JobQueued)
}

func TestAReservationLeavesPartsToSmallJobs(t *testing.T) {
	l := withParts(t, 2, "gpu1", "gpu2")
	busy := l.running(l.queued(selecting("vram")))
	pair := needing(10)
	pair.Count = 2
	set := l.queued(pair)
	l.wantOn(l.queued(needing(10)), "box:gpu0-1of2")
	l.wantOn(l.queued(needing(10)), "box:gpu0-2of2")
	l.wantJob(l.queued(needing(10)).Number, model.JobQueued) // the free GPU is reserved
	l.finish(busy)
	l.wantOn(l.job(set.Number), "box:gpu1,box:gpu2")
}

func TestUsageAndCapacityCountEachPart(t *testing.T) {
	l := withParts(t, 4)
	jobs := []*model.Job{l.running(l.queued(needing(10))), l.running(l.queued(needing(10)))}
	l.advanceMS(hourMS)
	for _, j := range jobs {
		l.finish(j)
	}
	v := l.m.View()
	rows, _ := v.Usage(model.UsageByUser, 0, l.nowMS())
	if len(rows) != 1 || rows[0].DeviceMS != 2*hourMS {
		t.Errorf("the usage is %+v, want two hours", rows)
	}
	if got := v.Capacity(0, l.nowMS()).TotalMS; got != 4*hourMS {
		t.Errorf("the capacity is %d ms, want four hours", got)
	}
}

func TestOnlyAJobThatFitsPreemptsOnAPart(t *testing.T) {
	l := withParts(t, 2, "gpu1")
	l.running(l.queued(selecting("vram")))
	neighbor := l.running(l.queued(needing(10)))
	background := needing(10)
	background.Preemptible = true
	victim := l.running(l.queued(background))
	for _, s := range []model.JobSpec{selecting("vram"), needing(40)} {
		if j := l.queued(s); len(j.Claim) > 0 {
			t.Fatalf("a job for %q claims %v", j.Selector, j.Claim)
		}
	}
	small := l.queued(needing(10))
	if stopped := l.stopVictims(); !slices.Equal(stopped, []uint64{victim.Number}) {
		t.Fatalf("%v were stopped, want job %d", stopped, victim.Number)
	}
	l.wantOn(l.job(small.Number), victim.Device())
	l.wantUndisturbed(neighbor)
}

func TestAnIdlePartIsReclaimedOnlyForAJobThatFits(t *testing.T) {
	l := withParts(t, 2, "gpu1")
	l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "idle_after_ms", Value: hourMS}}})
	l.running(l.queued(selecting("vram")))
	holds := []*model.Job{l.heldFor("box:gpu0-1of2"), l.heldFor("box:gpu0-2of2")}
	l.queued(selecting("vram"))
	l.queued(needing(40))
	l.notified(holds...)
	l.wantEnded(l.reportIdle(2*hourMS, holds...))
	l.queued(needing(10))
	l.wantEnded(l.reportIdle(2*hourMS, holds...), holds[0])
}

func TestACommandOfAJobStaysOnItsPart(t *testing.T) {
	l := withParts(t, 2)
	hold := l.heldFor("box:gpu0-1of2")
	s := inside(hold)
	s.VRAMBytes = 10 << 30
	j := l.withToken(l.queued(s))
	if c := l.wantOn(l.ok(commandOf(j, j)).Jobs[0], hold.Device()); c.VRAMBytes != j.VRAMBytes {
		t.Errorf("the command has %d bytes of GPU memory, want %d", c.VRAMBytes, j.VRAMBytes)
	}
	l.refused(command.NotJobOwner, commandOf(j, j, func(s *model.JobSpec) { s.Pinned = "box:gpu0-2of2" }))
	s.VRAMBytes = 40 << 30
	l.refused(command.NoMatchingDevice, submit(s))
}

func TestARerunTakesOverAKeptPartOnlyIfItFits(t *testing.T) {
	for gib, fits := range map[int64]bool{15: true, 30: false} {
		l := withParts(t, 4, "gpu1")
		s := needing(10)
		s.KeepS = 600
		hold := l.fail(l.running(l.queued(s)))
		if j := l.repeat(hold, needing(gib)); (j.Takeover != nil) != fits {
			t.Errorf("a rerun with %dG has the takeover %+v", gib, j.Takeover)
		}
	}
}
