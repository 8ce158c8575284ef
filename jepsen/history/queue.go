package history

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// checkQueue checks the rules of docs/reference/queue.md that apply to each single state (law 6). It
// reports only the first violation, because many reads return the same state.
func checkQueue(h *History) []Violation {
	for _, r := range h.Reads {
		if text := cmp.Or(wrongReservation(r), h.needlessWait(r), partialSet(r), wrongClaim(r)); text != "" {
			return []Violation{{Law: 6, Text: text, Steps: []Step{{r.Call, r.Return, r.Node + " returned this state"}}}}
		}
	}
	return nil
}

// wrongReservation describes a reservation that is not exactly the set of one queued job, or returns "".
// The job can be any: a large one takes no turns, and one whose user has since exceeded a quota keeps its reservation.
func wrongReservation(r Read) string {
	reserved := r.where(func(d Device) bool { return d.Reserved != "" })
	if len(reserved) == 0 {
		return ""
	}
	job := reserved[0].Reserved
	switch i := r.position(job); {
	case slices.ContainsFunc(reserved, func(d Device) bool { return d.Reserved != job }):
		return fmt.Sprintf("%s and another job had reservations at the same time", job)
	case i < 0 || r.Waiting[i].devices() == 1:
		return fmt.Sprintf("%s had a reservation, and was not queued for several devices", job)
	case len(reserved) != r.Waiting[i].devices() || !r.Waiting[i].fits(reserved):
		return fmt.Sprintf("the reservation of %s did not match its request: %s", job, names(reserved))
	}
	return ""
}

// needlessWait describes a queued job that could start, or returns "". A reservation keeps its devices from all
// other ordinary jobs, and from preemptible jobs shortly before its start. A preemptible job is no reason to wait for an
// ordinary one, unless that has a reservation with a known start: a claim could end later.
func (h *History) needlessWait(r Read) string {
	startUnknown := slices.ContainsFunc(r.Devices, func(d Device) bool { return d.Reserved != "" && d.Unlimited })
	for i, w := range r.Waiting {
		promised := !startUnknown && slices.ContainsFunc(r.Devices, func(d Device) bool { return d.Reserved == w.Job })
		free := r.where(func(d Device) bool {
			open := d.Usable || d.Claimable && !w.Preemptible && !promised
			allowed := d.Reserved == "" || d.Reserved == w.Job || w.Preemptible && startUnknown && !w.Fetches
			if !h.mayGet(r, w, d) || !w.mayShare(d.ID) {
				return false
			}
			return open && allowed && (w.Device == "" || w.Device == d.ID) && !h.mayAvoid(r, w, hostOf(d.ID))
		})
		if !w.Claims && w.fits(free) && !h.behindHiddenReservation(r, i) {
			return fmt.Sprintf("%s waited while enough devices were free: %s", w.Job, names(free))
		}
	}
	return ""
}

// mayAvoid reports whether a queued job may avoid a host, because its disk is or was full
// (docs/reference/hosts.md), or because it lacks the job's volumes.
func (h *History) mayAvoid(r Read, w Waiting, host string) bool {
	if h.lacksVolumes(host, w.Job) {
		return true
	}
	return slices.ContainsFunc(h.Faults, func(f Fault) bool {
		return f.Target == host && (w.Refused && f.fillsDisk(0, r.Return) || w.Directory && f.fillsDisk(r.Call-diskChecked, r.Return))
	})
}

// diskChecked is the interval at which a host checks its disk.
const diskChecked = time.Second

// behindHiddenReservation reports whether the job at an index of the queue may wait for a job above its quota. The
// reservation of such a job is not shown, and holds back only later jobs that are above their quota.
func (h *History) behindHiddenReservation(r Read, i int) bool {
	above := func(w Waiting) bool { return !w.Preemptible && !w.Claims && h.aboveQuota(r, w) }
	if !above(r.Waiting[i]) || slices.ContainsFunc(r.Devices, func(d Device) bool { return d.Reserved != "" }) {
		return false
	}
	return slices.ContainsFunc(r.Waiting, func(w Waiting) bool {
		return w.devices() > 1 && above(w) && w.fits(r.Devices) && !r.notBehind(i, w.Job)
	})
}

// partialSet describes a job that has devices of a host, but not the requested number, or returns "".
func partialSet(r Read) string {
	for _, d := range r.Devices {
		if d.Count <= 1 {
			continue
		}
		set := r.where(func(e Device) bool { return e.Job == d.Job && hostOf(e.ID) == hostOf(d.ID) })
		if len(set) != d.Count {
			return fmt.Sprintf("%s requested %d devices of one host, and had %s", d.Job, d.Count, names(set))
		}
	}
	return ""
}

// checkRanks checks that a job on several hosts got devices on all of them or on none (law 6). Reads
// cannot show that, because each host frees its devices separately.
func checkRanks(h *History) (found []Violation) {
	ranks := map[string][]Job{} // by mark
	for _, j := range h.Jobs {
		if j.Hosts > 1 {
			ranks[j.Mark] = append(ranks[j.Mark], j)
		}
	}
	for _, j := range h.Jobs {
		// The list has pages, so ranks that have not ended can be from different states.
		if j.Hosts <= 1 || j.Rank > 0 || slices.ContainsFunc(ranks[j.Mark], func(rank Job) bool { return !rank.Ended }) {
			continue
		}
		hosts := map[string]bool{}
		for _, rank := range ranks[j.Mark] {
			for _, d := range rank.Devices {
				hosts[hostOf(d)] = true
			}
		}
		if len(hosts) > 0 && len(hosts) < j.Hosts {
			found = append(found, Violation{Law: 6, Text: fmt.Sprintf("%s got devices on %d of %d hosts", j.ID, len(hosts), j.Hosts)})
		}
	}
	return found
}

// checkQuotas checks that a job above its quota gets no device that another queued job could use (law
// 6). It compares jobs that were queued together for any one device. Their lease numbers show which
// one started first.
func checkQuotas(h *History) []Violation {
	above := h.leasesAboveQuota()
	submitted := h.submitted()
	lease, ordinary, device := map[string]uint64{}, map[uint64]bool{}, map[string]string{}
	for _, j := range h.Jobs {
		if len(j.Devices) > 0 {
			device[j.ID] = j.Devices[0]
		}
		s := submitted[j.ID]
		lease[j.ID], ordinary[j.Lease] = j.Lease, s == nil || !s.Preemptible
		if j.Limit != 0 { // it may fit on a reserved device, which the other job cannot use
			delete(above, j.Lease)
		}
	}
	// unordered reports whether a lease between a read and another lease makes the numbers useless. Its job may have
	// returned to the queue, so that no job has its number at the end. Or its job is preemptible, and a job that has
	// claimed its device leaves a free one to others.
	unordered := func(r Read, before uint64) bool {
		n := before - 1
		for ; n > 0 && ordinary[n]; n-- {
			if slices.ContainsFunc(r.Devices, func(d Device) bool { return d.Lease == n }) {
				return false
			}
		}
		return n > 0
	}
	for _, r := range h.Reads {
		if len(r.where(func(d Device) bool { return d.Preemptible || d.Claimed != "" })) > 0 {
			continue // a job that claims a device has its turn before it gets its lease
		}
		for _, first := range r.Waiting {
			step, ok := above[lease[first.Job]]
			if !ok || !first.anyDevice() {
				continue
			}
			for _, w := range r.Waiting {
				if w.Claims || h.mayAvoid(r, w, hostOf(device[first.Job])) || !w.mayShare(device[first.Job]) { // it does not compete for the device
					continue
				}
				if _, limited := h.Limits[w.User]; limited { // it may have been at its limit by then
					continue
				}
				if _, limited := h.Quotas[w.User]; !limited && !w.Preemptible && w.anyDevice() && lease[w.Job] > lease[first.Job] && !unordered(r, lease[first.Job]) {
					return []Violation{{Law: 6, Text: fmt.Sprintf("%s started above the quota of %s while %s waited", first.Job, first.User, w.Job), Steps: []Step{
						{r.Call, r.Return, r.Node + " returned that both were queued"}, step,
					}}}
				}
			}
		}
	}
	return nil
}

// leasesAboveQuota returns the leases that began above the quota of their user, each with a read that
// shows it: the older leases in that read already existed when it began.
func (h *History) leasesAboveQuota() map[uint64]Step {
	above := map[uint64]Step{}
	for _, r := range h.Reads {
		for _, d := range r.Devices {
			quota, limited := h.Quotas[d.User]
			if _, known := above[d.Lease]; known || !limited || d.Lease == 0 || d.Preemptible {
				continue
			}
			if held := r.where(func(e Device) bool { return e.User == d.User && !e.Preemptible && e.Lease <= d.Lease }); len(held) > quota {
				above[d.Lease] = Step{r.Call, r.Return, fmt.Sprintf("%s returned that %s had %s", r.Node, d.User, names(held))}
			}
		}
	}
	return above
}

// aboveQuota reports whether the start of a job would exceed the quota of its user. A user without
// devices can start a job of any size.
func (h *History) aboveQuota(r Read, w Waiting) bool {
	quota, limited := h.Quotas[w.User]
	held := len(r.where(func(d Device) bool {
		claims := d.Claimed != "" && r.Waiting[r.position(d.Claimed)].User == w.User
		return claims || d.User == w.User && !d.Preemptible
	}))
	return limited && held+w.devices() > quota && (held > 0 || quota == 0)
}

// notBehind reports whether the job at an index of the queue is certainly not behind another. With fair
// turns, the list has that one where it is after the earlier jobs of its user have started.
func (r Read) notBehind(i int, job string) bool {
	at := r.position(job)
	if i > at {
		return false
	}
	user := r.Waiting[at].User
	return r.Waiting[i].User == user || !slices.ContainsFunc(r.Waiting[:i], func(w Waiting) bool { return w.User == user })
}

// where returns the devices that match.
func (r Read) where(match func(Device) bool) (some []Device) {
	for _, d := range r.Devices {
		if match(d) {
			some = append(some, d)
		}
	}
	return some
}

// position returns the index of a job in the queue, or -1.
func (r Read) position(job string) int {
	return slices.IndexFunc(r.Waiting, func(w Waiting) bool { return w.Job == job })
}

// devices returns the number of devices that the job needs on all hosts.
func (w Waiting) devices() int { return max(w.Count, 1) * max(w.Hosts, 1) }

// anyDevice reports whether the job needs one device, and names none.
func (w Waiting) anyDevice() bool { return w.devices() == 1 && w.Device == "" }

// fits reports whether there are enough devices on enough hosts for the job.
func (w Waiting) fits(devices []Device) bool {
	count, hosts := map[string]int{}, 0
	for _, d := range devices {
		host := hostOf(d.ID)
		if count[host]++; count[host] == max(w.Count, 1) {
			hosts++
		}
	}
	return hosts >= max(w.Hosts, 1)
}

func hostOf(device string) string {
	host, _, _ := strings.Cut(device, ":")
	return host
}

func names(devices []Device) string {
	var ids []string
	for _, d := range devices {
		ids = append(ids, d.ID)
	}
	return strings.Join(ids, ", ")
}
