package fsm

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
)

const today = startOfTime / dayMS

// wantUsage compares the usage since a day. Each line has the name, the device time, the measured
// and the idle time, the jobs, the lost ones, and the wait in the median and of 95 %.
func (l *log) wantUsage(by model.UsageBy, day int64, want ...string) {
	l.tb.Helper()
	var got []string
	rows, _ := l.m.View().Usage(by, day*dayMS+hourMS, l.stamp/nsPerMS)
	for _, u := range rows {
		ms := func(n int64) time.Duration { return time.Duration(n) * time.Millisecond }
		got = append(got, fmt.Sprintln(u.Name, ms(u.DeviceMS), ms(u.MeasuredMS), ms(u.IdleMS), u.Jobs(), u.Lost, u.Wait(50), u.Wait(95)))
	}
	for i := range want {
		want[i] += "\n"
	}
	if !slices.Equal(got, want) {
		l.tb.Errorf("usage by %s:\n%q, want\n%q", by, got, want)
	}
}

// TestUsageCountsWhatEachJobHeld includes jobs that still run, and those whose rows were pruned.
func TestUsageCountsWhatEachJobHeld(t *testing.T) {
	l := box(t)
	l.ok(register("far", "i9", spec("gpu0", 0)))
	first := l.queued(pinned("box:gpu1"))
	second := pinned("box:gpu1")
	second.Submitter = "bob"
	next := l.queued(second)
	hold := l.queued(holdOf("far:gpu0", 7200))
	l.ok(submit(inside(hold), inside(hold)))
	l.advanceMS(40 * minuteMS)
	done := exited(first, "i1", 0)
	done.GPU = &model.GPUUse{MeasuredMS: 30 * minuteMS, IdleMS: 10 * minuteMS}
	l.ok(done)
	l.advanceMS(20 * minuteMS)
	check := func() {
		t.Helper()
		l.wantUsage(model.UsageByUser, today, "ann 1h40m0s 30m0s 10m0s 2 0 0s 0s", "bob 20m0s 0s 0s 1 0 45m0s 45m0s")
		l.wantUsage(model.UsageByHost, today, "box 1h0m0s 30m0s 10m0s 2 0 0s 45m0s", "far 1h0m0s 0s 0s 1 0 0s 0s")
	}
	check()
	l.ok(exited(l.job(next.Number), "i1", 0))
	for _, j := range l.m.View().LiveInside(hold.Number) {
		l.ok(exited(j, "i9", 0))
	}
	l.ok(exited(hold, "i9", 0))
	check()
	l.ok(configured("max_finished", 0))
	l.ok(&command.JobPrune{Limit: 100})
	if c := l.m.View().Counts(); c.Jobs != 0 {
		t.Fatalf("%+v", c)
	}
	check()
	restored(t, l.m)
}

// TestUsageOfALostJob: its devices count until the job is lost.
func TestUsageOfALostJob(t *testing.T) {
	l := box(t)
	l.ok(started(l.queued(pinned("box:gpu1")), "i1"))
	l.advanceMS(hourMS)
	l.ok(silent("box", "i1", hourMS))
	l.advanceMS(hourMS)
	l.wantUsage(model.UsageByHost, today, "box 1h0m0s 0s 0s 1 1 0s 0s")
}

// TestAJobThatReturnsToTheQueueCountsOnce: its wait ends with the lease under which it ran.
func TestAJobThatReturnsToTheQueueCountsOnce(t *testing.T) {
	l := box(t)
	l.advanceMS(hourMS)
	j := l.queued(pinned("box:gpu1"))
	l.advanceMS(minuteMS)
	dead := silent("box", "i1", 3000)
	dead.Unordered = []uint64{j.Number}
	l.ok(dead)
	l.wantJob(j.Number, model.JobQueued)
	l.wantUsage(model.UsageByUser, today, "ann 1m0s 0s 0s 0 0 0s 0s")
	l.advanceMS(minuteMS)
	l.ok(register("box", "i2", spec("gpu0", 0), spec("gpu1", 0)))
	l.wantUsage(model.UsageByUser, today, "ann 1m0s 0s 0s 1 0 2m0s 2m0s")
}

// TestUsageIsSplitByDay: a report since a day contains only the time since then.
func TestUsageIsSplitByDay(t *testing.T) {
	l := box(t)
	l.advanceMS((today+1)*dayMS - startOfTime - 6*hourMS)
	j := l.queued(pinned("box:gpu1"))
	l.advanceMS(40 * hourMS) // 6, 24 and 10 hours
	done := exited(j, "i1", 0)
	done.GPU = &model.GPUUse{MeasuredMS: 20 * hourMS, IdleMS: 10 * hourMS}
	l.ok(done)
	l.wantUsage(model.UsageByUser, 0, "ann 40h0m0s 20h0m0s 10h0m0s 1 0 0s 0s")
	l.wantUsage(model.UsageByUser, today+1, "ann 34h0m0s 17h0m0s 8h30m0s 1 0 0s 0s")
	l.wantUsage(model.UsageByUser, today+2, "ann 10h0m0s 5h0m0s 2h30m0s 1 0 0s 0s")
	l.wantUsage(model.UsageByUser, today+3)
	for since, first := range map[int64]int64{0: today, today + 1: today + 1, today + 3: today + 3} {
		if _, from := l.m.View().Usage(model.UsageByUser, since*dayMS, l.stamp/nsPerMS); from != first*dayMS {
			t.Errorf("since day %d: from day %d, want %d", since, from/dayMS, first)
		}
	}
}

// TestUsageOfALease has several devices, and a report of the host that is impossible.
func TestUsageOfALease(t *testing.T) {
	lease := &model.Lease{Devices: []string{"a:1", "a:2", "a:3"}, AcquiredAtMS: 7000}
	days := new(View).usageOf(&model.Job{State: model.JobLost, GPU: &model.GPUUse{MeasuredMS: 1 << 62, IdleMS: -5}}, lease, 9000)
	if len(days) != 1 || days[0].DeviceMS != 6000 || days[0].GPUUse != (model.GPUUse{MeasuredMS: 6000}) || days[0].Lost != 1 {
		t.Errorf("%+v", days)
	}
	lease.AcquiredAtMS = 0 // the clock has jumped
	if days := new(View).usageOf(&model.Job{}, lease, startOfTime); len(days) != usageDays+1 {
		t.Errorf("%d days", len(days))
	}
}

// TestTheTableOfUsageIsLimited deletes the oldest rows, by age and by number.
func TestTheTableOfUsageIsLimited(t *testing.T) {
	l := box(t)
	run := func() {
		l.ok(exited(l.queued(pinned("box:gpu1")), "i1", 0))
	}
	run()
	l.advanceMS(usageDays * dayMS)
	run()
	if n := l.m.View().usage.len(); n != 5 { // two for each job, and one for the capacity of the host
		t.Errorf("%d rows after %d days, want those of both", n, usageDays)
	}
	l.advanceMS(dayMS)
	run()
	l.wantUsage(model.UsageByUser, 0, "ann 0s 0s 0s 2 0 0s 0s")

	v := emptyView()
	for i := range int64(usageRows) {
		v.usage.put(model.Usage{Day: i})
	}
	tx := &txn{View: v}
	tx.countUsage(model.Usage{Day: usageRows}, model.UsageByUser, "ann")
	if first, _, _ := v.usage.tree.Min(); v.usage.len() > usageRows || first <= usageKey(0, 0, "") {
		t.Errorf("%d rows", v.usage.len())
	}
}
