package fsm

import (
	"cmp"
	"encoding/binary"
	"maps"
	"math"
	"math/bits"
	"slices"
	"time"

	"rcd/model"
)

// Limits of the table of usage, which contains a row per day for each user and each host with jobs.
// usageDays allows to compare a month with that of the year before. usageRows is enough for 30 days
// of 10,000 hosts and 3,000 users. The oldest rows are deleted first.
const (
	usageDays = 400
	usageRows = 400_000
)

// usageKey sorts the rows by day.
func usageKey(day int64, by model.UsageBy, name string) string {
	key := binary.BigEndian.AppendUint64(make([]byte, 0, 64), uint64(day))
	return string(append(append(key, byte(by)), name...))
}

// addUsage records what a job that leaves its lease has used. A job that returns to the queue is
// counted when it ends.
func (t *txn) addUsage(l *model.Lease, job uint64) {
	j := t.mustJob(job)
	days := t.usageOf(j, l, t.NowMS())
	if len(days) > 0 && stopping(j) && t.retried(j) {
		last := &days[len(days)-1]
		last.Lost = 0 // it needs no retry
		if j.Rank == 0 && j.KillCause == model.KillPreempted {
			last.Preemptions = 1
		}
	}
	for _, u := range days {
		t.countUsage(u, model.UsageByUser, l.Holder)
		t.countUsage(u, model.UsageByHost, l.Host)
	}
}

func (t *txn) countUsage(u model.Usage, by model.UsageBy, name string) {
	u.By, u.Name = by, name
	if old := t.usage.get(usageKey(u.Day, by, name)); old != nil {
		u.Add(*old)
	} else {
		t.pruneUsage()
	}
	t.usage.put(u)
}

// pruneUsage deletes old rows before a new one is added. Two per new row are enough, and keep the
// entry small after a limit was lowered or a clock has jumped.
func (t *txn) pruneUsage() {
	oldest := usageKey(t.TimeBefore(t.NowMS()/dayMS*dayMS, usageDays*dayMS)/dayMS, 0, "")
	for range 2 {
		key, _, ok := t.usage.tree.Min()
		if !ok || key >= oldest && t.usage.len() < usageRows {
			return
		}
		t.usage.remove(key)
	}
}

// usageOf returns what a job has used under its lease until now, by day and without a name. The
// last day counts the job. A job inside a hold has used nothing, because the hold has the devices, and
// a copy and a job in a slot use none. Only uptime counts.
func (v *View) usageOf(j *model.Job, l *model.Lease, nowMS int64) (days []model.Usage) {
	if j.Hold != 0 || model.CountDevices(l.Devices) == 0 {
		return nil
	}
	held, devices := max(v.uptimeBetween(l.AcquiredAtMS, nowMS), 1), int64(len(l.Devices))
	var use model.GPUUse
	if j.GPU != nil {
		use.MeasuredMS = min(max(j.GPU.MeasuredMS, 0), held*devices)
		use.IdleMS = min(max(j.GPU.IdleMS, 0), use.MeasuredMS)
	}
	for at := max(l.AcquiredAtMS, v.TimeBefore(nowMS, usageDays*dayMS)); ; {
		u := model.Usage{Day: at / dayMS}
		end := min((u.Day+1)*dayMS, nowMS)
		usedMS := v.uptimeBetween(at, end)
		u.DeviceMS = usedMS * devices
		if j.Preemptible {
			u.BackgroundMS = u.DeviceMS
		}
		u.MeasuredMS, u.IdleMS = portion(use.MeasuredMS, usedMS, held), portion(use.IdleMS, usedMS, held)
		if at = end; at < nowMS {
			if usedMS > 0 {
				days = append(days, u)
			}
			continue
		}
		switch {
		case j.State == model.JobQueued || j.Rank != 0 || j.Attempt != 0: // count each submit once
		case j.Preemptible: // it waits on purpose
			u.BackgroundJobs = 1
		default:
			u.CountWait(time.Duration(v.uptimeBetween(j.QueuedAtMS, l.AcquiredAtMS)) * time.Millisecond)
		}
		if j.State == model.JobLost && j.RetriesUsed() >= j.Retries {
			u.Lost = 1
		}
		return append(days, u)
	}
}

// portion returns n × part / whole, rounded down. part is at most whole.
func portion(n, part, whole int64) int64 {
	high, low := bits.Mul64(uint64(n), uint64(part))
	quotient, _ := bits.Div64(high, low, uint64(whole))
	return int64(quotient)
}

// Usage returns the usage of each user or host since a time, most device time first, and the start of
// the day with which it begins: the day of that time, or of the first record. It includes the
// jobs that hold devices now. Its cost grows with the rows since that day and the leases. The
// caller owns the slice.
func (v *View) Usage(by model.UsageBy, sinceMS, nowMS int64) (rows []model.Usage, fromMS int64) {
	return v.UsageBetween(by, sinceMS, math.MaxInt64, nowMS)
}

// UsageBetween is Usage for the days that begin before untilMS.
func (v *View) UsageBetween(by model.UsageBy, sinceMS, untilMS, nowMS int64) (rows []model.Usage, fromMS int64) {
	nowMS = max(nowMS, v.NowMS())
	since, first := max(sinceMS, 0)/dayMS, nowMS/dayMS
	if oldest, _, ok := v.usage.tree.Min(); ok {
		first = min(first, v.usage.get(oldest).Day)
	}
	totals := map[string]model.Usage{}
	v.eachUsage(by, nowMS, since, func(u model.Usage, name string) {
		if first = min(first, u.Day); u.Day < since || u.Day*dayMS >= untilMS {
			return
		}
		sum := totals[name]
		sum.By, sum.Name = by, name
		sum.Add(u)
		totals[name] = sum
	})
	rows = slices.SortedFunc(maps.Values(totals), func(a, b model.Usage) int {
		return cmp.Or(cmp.Compare(b.DeviceMS, a.DeviceMS), cmp.Compare(a.Name, b.Name))
	})
	return rows, max(since, first) * dayMS
}

// eachUsage calls add with the use of each user or host on each day since a day, including the jobs that hold
// devices now. Theirs can begin earlier.
func (v *View) eachUsage(by model.UsageBy, nowMS, sinceDay int64, add func(u model.Usage, name string)) {
	for _, u := range v.usage.from(usageKey(sinceDay, 0, "")) {
		if u.By == by {
			add(*u, u.Name)
		}
	}
	for _, l := range v.leases.scan {
		name := l.Holder
		if by == model.UsageByHost {
			name = l.Host
		}
		for _, u := range v.usageOf(v.jobs.get(l.Jobs[0]), l, nowMS) {
			add(u, name)
		}
	}
}

// DailyUsage returns the device time of each user or host in milliseconds, for each day from that of fromMS
// to that of nowMS.
func (v *View) DailyUsage(by model.UsageBy, fromMS, nowMS int64) map[string][]int64 {
	nowMS = max(nowMS, v.NowMS())
	first := max(fromMS, 0) / dayMS
	days := map[string][]int64{}
	v.eachUsage(by, nowMS, first, func(u model.Usage, name string) {
		if at := u.Day - first; at >= 0 && u.Day <= nowMS/dayMS {
			if days[name] == nil {
				days[name] = make([]int64, nowMS/dayMS-first+1)
			}
			days[name][at] += u.DeviceMS
		}
	})
	return days
}
