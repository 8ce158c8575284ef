package sim

import (
	"slices"

	"rcd/fsm"
	"rcd/model"
	"rcd/model/selector"
	"rcd/scheduler"
)

// This file decides for all checks which devices a job can get.

// canHave reports whether the scheduler may place a job on a free device: the job can use it and
// the host is not drained. A device that is paused for its submitter is allowed only if the job names
// it, or if too few healthy devices match.
func (x *checker) canHave(v *fsm.View, j *model.Job, d *model.Device) bool {
	if d.Drain != nil || !x.mayUse(v, j, d) || x.shunned(v, j, d) {
		return false
	}
	healthy := func(e *model.Device) bool {
		working := e.State == model.DeviceReady || e.State == model.DeviceBusy
		inService := working && !e.Absent && e.BlockedBy == "" && e.Drain == nil && e.Suspect == ""
		return inService && x.mayUse(v, j, e) && !x.shunned(v, j, e)
	}
	if !d.PausedFor(j.Submitter) || j.Pinned != "" {
		return true
	}
	on, hosts := map[string]int{}, 0
	for _, e := range v.Devices() {
		if healthy(e) {
			if on[e.Host]++; on[e.Host] == j.PerHost() {
				hosts++
			}
		}
	}
	return hosts < int(max(j.Hosts, 1))
}

// mayUse is canUse without the GPUs that are kept for jobs with a time limit.
func (x *checker) mayUse(v *fsm.View, j *model.Job, d *model.Device) bool {
	return x.canUse(j, d) && !x.skipsAsShort(v, j, d)
}

// skipsAsShort reports whether a job states no time limit, the GPU allows an hour at most, and other
// GPUs could run the job if they were free and in service.
func (x *checker) skipsAsShort(v *fsm.View, j *model.Job, d *model.Device) bool {
	isShort := func(d *model.Device) bool { return exceeds(d, 3601) && !d.IsSlot() }
	if j.RuntimeRequested || j.Pinned != "" || !isShort(d) {
		return false
	}
	parsed := x.selectorOf(j)
	var hosts []string
	on := map[string]int{}
	for _, e := range v.Devices() {
		elsewhere := j.BoundTo() != "" && j.BoundTo() != e.Host
		allowed := x.rules.admits(j, e.Host) && j.RefusalOf(e.Host) == nil && !elsewhere
		matches := parsed.MatchStable(e.Label) && !scheduler.SkipsDisplay(parsed, e)
		if e.Absent || isShort(e) || !allowed || !matches {
			continue
		}
		if on[e.Host]++; on[e.Host] == j.PerHost() {
			hosts = append(hosts, e.Host)
		}
	}
	skips := x.rules.fitsAlone(j, hosts)
	if skips {
		x.w.count("short GPU skipped")
	}
	return skips
}

// shortens reports whether a job would inherit a shorter time limit from d than from these devices.
func shortens(v *fsm.View, j *model.Job, d *model.Device, devices []string) bool {
	if j.RuntimeRequested || d.MaxRuntimeS == 0 {
		return false
	}
	return !slices.ContainsFunc(devices, func(id string) bool { return exceeds(v.Device(id), d.MaxRuntimeS+1) })
}

// canUse reports whether a job could run on a device if it were free.
func (x *checker) canUse(j *model.Job, d *model.Device) bool {
	if j.RuntimeRequested && exceeds(d, j.MaxRuntimeS) {
		return false
	}
	if j.BoundTo() != "" && j.BoundTo() != d.Host {
		return false
	}
	if barred(j, d) || !scheduler.CanFetch(d, j) {
		return false
	}
	return x.matches(j, d) && (j.Kind == model.KindCopy || x.rules.admits(j, d.Host))
}

// matches reports whether a job names a device, or its selector does.
func (x *checker) matches(j *model.Job, d *model.Device) bool {
	if j.Pinned != "" {
		return slices.Contains(j.PinnedDevices(), d.ID)
	}
	parsed := x.selectorOf(j)
	return parsed.Match(d.Label) && !scheduler.SkipsDisplay(parsed, d)
}

func (x *checker) selectorOf(j *model.Job) selector.Selector {
	parsed, known := x.selectors[j.Selector]
	if !known {
		var err error
		if parsed, err = selector.Parse(j.Selector); err != nil {
			x.w.fail("the selector %q of a job does not parse: %v", j.Selector, err)
		}
		x.selectors[j.Selector] = parsed
	}
	return parsed
}
