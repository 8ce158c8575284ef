package fsm

import (
	"fmt"
	"slices"
	"sync"

	"rcd/model"
	"rcd/scheduler"
)

// This file repeats the scheduler's rule for short GPUs (scheduler/time_limits.go) for code that
// has only a View. TestSurveysAgreeWithTheScheduler compares the two.

// levelTimeLimits is the feature level from which a job without a time limit prefers the longest
// ceiling, and skips short GPUs.
const levelTimeLimits = 11

// skippedAsShort returns a predicate for the short GPUs that j may not use. The predicate examines
// all devices at most once, and only when it is given a short GPU.
func (v *View) skippedAsShort(j *model.Job) func(*model.Device) bool {
	if v.meta.Feature < levelTimeLimits || scheduler.Runtime(j) != 0 || j.Pinned != "" {
		return func(*model.Device) bool { return false }
	}
	hasOthers := sync.OnceValue(func() bool { return v.runsWithoutShort(j) })
	return func(d *model.Device) bool { return scheduler.IsShort(d) && hasOthers() }
}

// runsWithoutShort reports whether a job with a selector could run without short GPUs, if all
// devices were free and in service.
func (v *View) runsWithoutShort(j *model.Job) bool {
	parsed, err := v.parseSelector(j.Selector)
	if err != nil {
		return false // checked at submission
	}
	suits, whole, bound := v.suitable(j), scheduler.NeedsWhole(&j.JobSpec, parsed), j.BoundTo()
	hosts := int(max(j.Hosts, 1))
	commonLeft := hosts
	if most, limited := v.limitOf(j); limited {
		commonLeft -= scheduler.OwnHostsNeeded(hosts, j.PerHost(), most)
	}
	on := map[string]int{} // never iterated
	for _, d := range v.devices.scan {
		unwantedSlice := whole && scheduler.IsSlice(d)
		elsewhere := bound != "" && bound != d.Host
		if d.Absent || scheduler.IsShort(d) || unwantedSlice || elsewhere || !suits(d) {
			continue
		}
		on[d.Host]++
		if on[d.Host] != j.PerHost() || j.RefusalOf(d.Host) != nil {
			continue
		}
		switch access := v.accessOf(j, d.Host); {
		case access == model.AccessNone, access == model.AccessCommon && commonLeft == 0:
			continue
		case access == model.AccessCommon:
			commonLeft--
		}
		if hosts--; hosts == 0 {
			return true
		}
	}
	return false
}

// whyNoWaitSkips returns why a no-wait job has not started, if it skips a free GPU that matches.
// Otherwise it returns "".
func (t *txn) whyNoWaitSkips(j *model.Job) string {
	skips, matches := t.skippedAsShort(j), t.matchesStable(j)
	var free []*model.Device
	for _, d := range t.devices.scan {
		if d.Free() && skips(d) && matches(d) && t.accessOf(j, d.Host) != model.AccessNone {
			free = append(free, d)
		}
	}
	if len(free) < j.PerHost() {
		return ""
	}
	return shortText(free)
}

// shortText explains that a job skips these short GPUs, of which there is at least one. It names
// the one with the longest ceiling.
func shortText(gpus []*model.Device) string {
	d := slices.MaxFunc(gpus, func(a, b *model.Device) int { return int(a.MaxRuntimeS - b.MaxRuntimeS) })
	subject := d.ID + " is"
	if len(gpus) > 1 {
		subject = fmt.Sprintf("%d GPUs, such as %s, are", len(gpus), d.ID)
	}
	return fmt.Sprintf("%s only for jobs with --max-runtime %s or less", subject, model.Seconds(d.MaxRuntimeS))
}
