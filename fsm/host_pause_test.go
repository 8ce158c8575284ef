package fsm

import (
	"slices"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// atNewest returns a log with a host that has two devices.
func atNewest(t *testing.T) *log {
	t.Helper()
	l := began(t)
	l.ok(register("box", "i1", spec("gpu0", 0), spec("gpu1", 0)))
	return l
}

func ofUser(user string, s model.JobSpec) model.JobSpec {
	s.Submitter = user
	return s
}

// failOnGPU0 lets a job of each user fail at once.
func (l *log) failOnGPU0(users ...string) {
	l.tb.Helper()
	for _, user := range users {
		l.ok(exited(l.queued(ofUser(user, pinned("box:gpu0"))), "i1", 1))
	}
}

// failInSweeps is failOnGPU0 while the user has another job queued.
func (l *log) failInSweeps(users ...string) {
	l.tb.Helper()
	for _, user := range users {
		failing := l.queued(ofUser(user, pinned("box:gpu0")))
		s := ofUser(user, pinned("box:gpu0"))
		next := l.queued(s)
		l.ok(exited(failing, "i1", 1))
		l.ok(&command.JobKill{Job: next.Number, Admin: true})
		l.ok(exited(l.job(next.Number), "i1", 1))
	}
}

func TestASuspectDeviceKeepsNoJobWaitingThatHasNoOtherChoice(t *testing.T) {
	for _, c := range []struct {
		name   string
		failed []string
		user   string
		count  uint32 // with 1, the other device is busy
		starts bool
	}{
		{"all devices for another user", []string{"ann", "ann", "ann"}, "bob", 2, true},
		{"all devices for the same user", []string{"ann", "ann", "ann"}, "ann", 2, true},
		{"all devices after failures of three users", []string{"ann", "cid", "dan"}, "bob", 2, true},
		{"one device for another user", []string{"ann", "ann", "ann", "ann"}, "bob", 1, true},
		{"one device after an earlier failure of its own", []string{"bob", "ann", "ann"}, "bob", 1, true},
		{"one device for the same user", []string{"ann", "ann", "ann"}, "ann", 1, false},
		{"one device after a later failure of its own", []string{"ann", "ann", "ann", "bob"}, "bob", 1, false},
		{"one device after failures of three users", []string{"ann", "cid", "dan"}, "bob", 1, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := atNewest(t)
			l.failInSweeps(c.failed...)
			if c.count == 1 {
				l.queued(pinned("box:gpu1"))
			}
			s := ofUser(c.user, selecting("!zz"))
			s.Count = c.count
			v := l.m.View()
			e, err := v.Explain(s, v.NowMS())
			if err != nil {
				t.Fatal(err)
			}
			wantMS := v.NowMS()
			if !c.starts {
				wantMS += suspectPauseMS
			}
			blamed := slices.ContainsFunc(e.Reasons, func(r WaitReason) bool { return r.Code == WaitDeviceOut })
			if e.Start.AtMS != wantMS || blamed == c.starts {
				t.Errorf("expected in %d ms, because of %+v", e.Start.AtMS-v.NowMS(), e.Reasons)
			}
			if j := l.queued(s); (j.State == model.JobAssigned) != c.starts {
				t.Errorf("the job is %s", j.State)
			}
		})
	}
}

func TestAJobPassesThoseOfAUserForWhomTheDeviceIsPaused(t *testing.T) {
	l := atNewest(t)
	l.ok(configured("fair_turns", 0)) // else it would be the turn of bob anyway
	l.queued(pinned("box:gpu1"))
	var jobs []uint64
	for _, user := range []string{"ann", "ann", "ann", "ann", "bob"} {
		jobs = append(jobs, l.queued(ofUser(user, selecting("!zz"))).Number)
	}
	for _, number := range jobs[:suspectAfter] {
		l.ok(exited(l.job(number), "i1", 1))
	}
	l.wantJob(jobs[3], model.JobQueued)
	l.ok(exited(l.wantJob(jobs[4], model.JobAssigned), "i1", 0))
	l.wantJob(jobs[3], model.JobAssigned)
}

func TestAUserCannotProlongAPause(t *testing.T) {
	l := atNewest(t)
	l.failOnGPU0("ann", "bob", "cid")
	want := l.device("box:gpu0").PauseEndUptimeMS
	l.advanceMS(minuteMS)
	l.failOnGPU0("ann")
	if got := l.device("box:gpu0").PauseEndUptimeMS; got != want {
		t.Errorf("the pause ends at %d, want %d", got, want)
	}
}

func TestOwnErrorsPauseADeviceOnlyForAUserWithQueuedJobs(t *testing.T) {
	l := atNewest(t)
	want := func(alarm bool, paused ...string) {
		t.Helper()
		d := l.device("box:gpu0")
		got := slices.DeleteFunc([]string{"ann", "bob", "cid", "dan"}, func(user string) bool { return !d.PausedFor(user) })
		if d.Suspect == "" || d.SuspectWithoutAlarm() == alarm || !slices.Equal(got, paused) {
			t.Fatalf("%+v is paused for %v, want %v with alarm %v", d, got, paused, alarm)
		}
	}
	l.failOnGPU0("ann", "ann", "ann", "ann")
	want(false)
	other := l.wantOn(l.queued(ofUser("ann", selecting("!zz"))), "box:gpu1") // it is still used last
	l.ok(exited(l.wantOn(l.queued(ofUser("ann", selecting("!zz"))), "box:gpu0"), "i1", 1))
	l.finish(other)
	l.failInSweeps("bob")
	want(true, "bob")
	endMS := l.device("box:gpu0").PauseEndUptimeMS
	l.advanceMS(minuteMS)
	l.failOnGPU0("ann")
	want(true, "bob")
	if l.device("box:gpu0").PauseEndUptimeMS != endMS {
		t.Error("ann's error has prolonged bob's pause")
	}
	l.failInSweeps("ann")
	want(true, "ann", "bob")
	l.failOnGPU0("cid")
	want(true, "ann", "bob", "cid", "dan")
}

func TestAQueuedJobWithoutAGPUCausesNoPause(t *testing.T) {
	l := atNewest(t)
	l.ok(withSlots("cpu", 1))
	l.queued(inSlot("ann", 0))
	l.wantJob(l.queued(inSlot("ann", 0)).Number, model.JobQueued)
	l.failOnGPU0("ann", "ann", "ann")
	if d := l.device("box:gpu0"); d.Suspect == "" || d.PausedFor("ann") {
		t.Errorf("want a suspect device without a pause: %+v", d)
	}
}

func TestOwnErrorsPauseADeviceBelowTheirLevel(t *testing.T) {
	l := beganAt(t, levelOwnErrors-1)
	l.ok(register("box", "i1", spec("gpu0", 0), spec("gpu1", 0)))
	l.failOnGPU0("ann", "ann", "ann")
	l.raiseTo(levelOwnErrors)
	l.failOnGPU0("bob")
	if d := l.device("box:gpu0"); !d.PausedFor("ann") || d.PausedFor("bob") {
		t.Errorf("want a pause only for ann: %+v", d)
	}
}
