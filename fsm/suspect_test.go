package fsm

import (
	"cmp"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// withHolds returns a log with one device.
func withHolds(t *testing.T) *log {
	l := began(t)
	l.ok(register("box", "i1", spec("gpu0", 0)))
	return l
}

func TestWhichEndsMakeADeviceSuspect(t *testing.T) {
	startFailed := func(origin model.Origin) func(*log, *model.Job) {
		return func(l *log, j *model.Job) {
			f := exited(j, "i1", -1)
			f.End, f.Origin = model.EndStartFailed, origin
			l.ok(f)
		}
	}
	exit := func(l *log, j *model.Job) { l.ok(exited(j, "i1", 1)) }
	for name, c := range map[string]struct {
		end    func(*log, *model.Job)
		level  uint32 // 0: the highest
		inside bool
		counts bool
	}{
		"failure":                    {end: exit, counts: true},
		"start failed by the device": {end: startFailed(model.OriginDevice), counts: true},
		"start failed by the host":   {end: startFailed(model.OriginHost)},
		"host errors at level 2":     {end: startFailed(model.OriginHost), level: levelBlame - 1, counts: true},
		"start failed by the job":    {end: startFailed(model.OriginJob)},
		"failure on a full disk": {end: func(l *log, j *model.Job) {
			f := exited(j, "i1", 1)
			f.DiskFull = true
			l.ok(f)
		}},
		"failure inside a hold":                             {end: exit, inside: true},
		"start failed of a job inside":                      {end: startFailed(model.OriginHost), inside: true},
		"failure after 30 s whose start was never reported": {end: func(l *log, j *model.Job) { l.advanceMS(quickFailureMS); exit(l, j) }},
		"failure after an outage": {end: func(l *log, j *model.Job) {
			l.ok(started(j, "i1"))
			l.advanceMS(quickFailureMS)
			l.lead()
			exit(l, j)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			l := beganAt(t, cmp.Or(c.level, featureLevel))
			l.ok(register("box", "i1", spec("gpu0", 0)))
			s := pinned("box:gpu0")
			if c.inside {
				hold := l.queued(model.JobSpec{Kind: model.KindHold, Pinned: "box:gpu0", MaxRuntimeS: 60, Submitter: "ann"})
				s.Pinned, s.Hold = "", hold.Number
			}
			for range suspectAfter {
				c.end(l, l.queued(s))
			}
			if d := l.device("box:gpu0"); (d.Suspect != "") != c.counts {
				t.Errorf("suspect: %q", d.Suspect)
			}
		})
	}
}

func TestASuspectDeviceIsTrustedAgain(t *testing.T) {
	for name, c := range map[string]func(*log){
		"success": func(l *log) { l.ok(exited(l.queued(pinned("box:gpu0")), "i1", 0)) },
		"success inside a hold": func(l *log) {
			hold := l.queued(model.JobSpec{Kind: model.KindHold, Pinned: "box:gpu0", MaxRuntimeS: 60, Submitter: "ann"})
			l.ok(exited(l.queued(model.JobSpec{Hold: hold.Number, Command: []string{"true"}, Submitter: "ann"}), "i1", 0))
			l.ok(exited(hold, "i1", 143))
		},
		"clear": func(l *log) { l.ok(&command.DeviceClear{Device: "box:gpu0"}) },
		"clear while it is busy": func(l *log) {
			j := l.queued(pinned("box:gpu0"))
			l.ok(&command.DeviceClear{Device: "box:gpu0"})
			l.wantDevice("box:gpu0", model.DeviceBusy, model.ReasonNone)
			f := exited(j, "i1", 1)
			f.End = model.EndKilled
			l.ok(f)
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := withHolds(t)
			for range suspectAfter {
				l.ok(exited(l.queued(pinned("box:gpu0")), "i1", 1))
			}
			if l.device("box:gpu0").Suspect == "" {
				t.Fatal("the device is not suspect")
			}
			c(l)
			d := l.wantDevice("box:gpu0", model.DeviceReady, model.ReasonNone)
			if d.Suspect != "" || len(d.QuickFailures) != 0 {
				t.Errorf("still suspect: %q, %v", d.Suspect, d.QuickFailures)
			}
			l.refused(command.DeviceNotCleared, &command.DeviceClear{Device: "box:gpu0"})
		})
	}
}

// TestABadDeviceTakesThreeJobsOfABurst: a device that fails every job at once gets three jobs of
// the queue while the healthy devices are busy, and then one after each pause.
func TestABadDeviceTakesThreeJobsOfABurst(t *testing.T) {
	l := began(t)
	l.ok(register("box", "i1", spec("bad", 0), spec("gpu1", 0), spec("gpu2", 0)))
	for range 12 {
		l.ok(submit(selecting("!zz")))
	}
	lost := 0
	fail := func() {
		for l.device("box:bad").State == model.DeviceBusy {
			l.ok(exited(l.job(l.m.View().Lease(l.device("box:bad").Lease).Jobs[0]), "i1", 1))
			lost++
		}
	}
	if fail(); lost != 3 || l.m.View().Counts().Queued != 7 {
		t.Fatalf("%d jobs failed on the bad device, %d wait", lost, l.m.View().Counts().Queued)
	}
	for range 2 {
		at, ok := l.m.View().SweepAtMS()
		if !ok || at != l.m.View().UptimeMS()+suspectPauseMS {
			t.Fatalf("a sweep is due at %d %t, now it is %d", at, ok, l.m.View().UptimeMS())
		}
		l.advanceMS(suspectPauseMS - 1)
		l.ok(&command.Sweep{})
		l.wantDevice("box:bad", model.DeviceReady, model.ReasonNone)
		l.advanceMS(1)
		l.ok(&command.Sweep{})
		l.wantDevice("box:bad", model.DeviceBusy, model.ReasonNone)
		fail()
	}
	if lost != 5 {
		t.Errorf("%d jobs failed on the bad device after two pauses", lost)
	}
	l.ok(&command.DeviceClear{Device: "box:bad"})
	l.wantDevice("box:bad", model.DeviceBusy, model.ReasonNone)
	if _, ok := l.m.View().SweepAtMS(); ok {
		t.Error("a sweep is due although no device is paused")
	}
}
