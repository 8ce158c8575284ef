package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/scheduler"
)

// A time limit of one minute must not count as leaving in time, and a late start must not renew the minimum runtime.
func TestAPreemptibleJobFetchesOnReservedDevicesAndLeavesInTime(t *testing.T) {
	for name, starts := range map[string]bool{"during its fetch": false, "just after its fetch": true} {
		t.Run(name, func(t *testing.T) {
			l := hostsThatServe(t, "a", "b")
			l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "preempt_after_ms", Value: 10 * minuteMS}}})
			reader := l.readerOf("a")
			l.running(l.queued(forS(pinned("a:gpu0"), 7200)))
			l.queued(gpus(1, 2, 3600))
			promisedMS := l.m.View().Reservation().UntilMS
			reader.Preemptible = true
			if starts {
				reader.MaxRuntimeS = 3600
			}
			j := l.wantOn(l.queued(reader), "b:gpu0")

			l.advanceMS(promisedMS - scheduler.StopAllowanceMS - minuteMS - l.m.View().UptimeMS())
			if starts {
				l.run(j)
			}
			l.ok(&command.Sweep{})
			if l.job(j.Number).KillRequested {
				t.Fatal("the job is stopped before that is necessary")
			}
			l.advanceMS(minuteMS)
			l.ok(&command.Sweep{})
			if cause := l.job(j.Number).KillCause; cause != model.KillPreempted {
				t.Errorf("the cause of its kill is %d, want a preemption", cause)
			}
			if r := l.m.View().Reservation(); r.UntilMS > promisedMS+secondMS {
				t.Errorf("the promised start has moved from %d to %d", promisedMS, r.UntilMS)
			}
		})
	}
}
