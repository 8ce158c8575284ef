package scheduler

import "rcd/model"

// A job that is pinned to a host uses a separate target, which matches only that host's devices.
// These targets often last only as long as an upload, so they are deleted with their last job and
// are not counted as selectors.

// boundPrefix starts the key of a host-specific target. No selector or device ID contains it.
const boundPrefix = "=\x01"

// boundTo returns the host to which j's target is restricted, or "". A job that names its devices
// needs no restriction, because the names already determine the host.
func boundTo(j *model.Job) string {
	if j.Pinned != "" {
		return ""
	}
	return j.BoundTo()
}

// keepHost restricts a new target to one host. The restriction also applies to later device
// changes.
func (f *fleet) keepHost(t *target, host string) {
	t.host = host
	for _, slot := range f.byID {
		if f.slots[slot].device.Host != host {
			t.matched.set(slot, false)
			t.stable.set(slot, false)
		}
	}
}
