package scheduler

import "rcd/model"

// A job that is bound to a host has a target of its own, which matches only devices of that host. Such targets
// come and go with the uploads, so they are not kept without jobs, and do not count as selectors.

// boundPrefix begins the key of such a target. No selector or device ID contains it.
const boundPrefix = "=\x01"

// boundTo returns the host of the target of a job, or "". Named devices are on one host already.
func boundTo(j *model.Job) string {
	if j.Pinned != "" {
		return ""
	}
	return j.BoundTo()
}

// keepHost removes the devices of other hosts from a new target, now and when devices change.
func (f *fleet) keepHost(t *target, host string) {
	t.host = host
	for _, slot := range f.byID {
		if f.slots[slot].device.Host != host {
			t.matched.set(slot, false)
			t.stable.set(slot, false)
		}
	}
}
