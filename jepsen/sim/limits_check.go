package sim

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"

	"rcd/fsm"
	"rcd/model"
	"rcd/scheduler"
)

// This file checks the hard limits.

// limitOf returns the hard limit that applies to a job.
func (r rules) limitOf(j *model.Job) (devices int, limited bool) {
	n, limited := r.max[j.Submitter]
	if !limited {
		n, limited = r.max[model.EveryUser]
	}
	return int(n), limited && !j.Preemptible
}

// common returns the devices that are not on a host of a job's owner.
func (r rules) common(j *model.Job, devices []string) []string {
	return filter(devices, func(id string) bool { return !r.owns(j, hostOf(id)) })
}

// sizeOf returns the number of devices that a job needs on all its hosts.
func sizeOf(j *model.Job) int { return j.PerHost() * int(max(j.Hosts, 1)) }

// reservations returns the first reservation and the further ones.
func reservations(v *fsm.View) (all []scheduler.Reservation) {
	if r := v.Reservation(); r != nil {
		all = append(all, *r)
	}
	return append(all, v.FurtherReservations()...)
}

// share is what one job has of the common devices, by its leases, its claim or a promise.
type share struct {
	job     *model.Job // its first rank
	devices []string
	left    []string // those of devices that only jobs inside an earlier attempt still have
}

// shares returns what the ordinary jobs of a user have, by their numbers.
func (x *checker) shares(v *fsm.View, user string) map[uint64]share {
	shares := map[uint64]share{}
	add := func(j *model.Job, devices []string) {
		if j.Submitter == user && !j.Preemptible && len(devices) > 0 {
			had := shares[j.FirstRank()]
			shares[j.FirstRank()] = share{j, slices.Concat(had.devices, devices), had.left}
		}
	}
	for _, l := range v.Leases() {
		job, counts := x.commonLeases[l.Number]
		if !counts {
			continue
		}
		j := *x.rows[job]
		onlyInside := l.Jobs[0] != job
		if onlyInside { // those jobs are no service
			j.Serves = nil
		}
		add(&j, l.Devices)
		if s, added := shares[j.FirstRank()]; added && onlyInside {
			s.left = slices.Concat(s.left, l.Devices)
			shares[j.FirstRank()] = s
		}
	}
	for _, d := range v.Devices() {
		if j := v.Job(d.ClaimedBy); j != nil {
			add(j, x.rules.common(j, []string{d.ID}))
		}
	}
	if r := v.Reservation(); r != nil && r.Promise {
		add(v.Job(r.Job), x.rules.common(v.Job(r.Job), r.Devices))
	}
	return shares
}

// counted returns the number of devices in shares. A device counts once, and so do the two jobs of a service.
func counted(shares map[uint64]share) int {
	devices, services := map[string]bool{}, map[string][]int{}
	serviceOf := map[string]string{}
	for _, s := range shares {
		for _, id := range s.devices {
			if s.job.Serves == nil {
				devices[id] = true
			} else if other, ok := serviceOf[id]; ok && other != s.job.Serves.Service { // either can keep it
				devices[id] = true
			} else {
				serviceOf[id] = s.job.Serves.Service
			}
		}
	}
	for _, number := range slices.Sorted(maps.Keys(shares)) {
		s := shares[number]
		further := filter(s.devices, func(id string) bool { return !devices[id] })
		if s.job.Serves != nil && len(further) > 0 {
			services[s.job.Serves.Service] = append(services[s.job.Serves.Service], len(further))
		}
		for _, id := range further {
			devices[id] = true
		}
	}
	n := len(devices)
	for _, jobs := range services {
		if len(jobs) == 2 {
			n -= slices.Min(jobs)
		}
	}
	return n
}

// describe lists shares for a failure.
func describe(shares map[uint64]share) (text string) {
	for _, number := range slices.Sorted(maps.Keys(shares)) {
		s := shares[number]
		text += fmt.Sprintf("job %d (%s, service: %t) %v ", number, s.job.State, s.job.Serves != nil, s.devices)
	}
	return text
}

// hardLimits checks that a job gets common devices only if its owner then has no more than the limit.
func (s *step) hardLimits() {
	for _, user := range []string{"ann", "bob"} {
		limit, limited := s.rules.limitOf(&model.Job{JobSpec: model.JobSpec{Submitter: user}})
		if !limited {
			continue
		}
		was, is := s.shares(s.old, user), s.shares(s.now, user)
		has := counted(is)
		for _, number := range slices.Sorted(maps.Keys(is)) {
			s.gained(was[number], is[number], has, limit)
		}
		for _, l := range s.newLeases() {
			if l.Holder == user && l.OnOwnHost && !l.Preemptible && has >= limit {
				s.w.count("member at the limit on an own host")
			}
			if l.Holder == user && l.Preemptible && has >= limit {
				s.w.count("preemptible job at the limit")
			}
		}
		if has > limit && len(s.newLeases()) == 0 && len(s.rulesAfter) == 1 && s.changed == 0 {
			s.w.count("jobs continue above a lowered limit")
		}
	}
}

// gained checks what a job has got in the entry. Its owner has so many devices now.
func (s *step) gained(was, is share, has, limit int) {
	j := is.job
	old := cmp.Or(s.old.Job(j.Number), j) // a lease can last longer than the row of its first job
	if was.job != nil && (old.Attempt == j.Attempt || s.hasOnlyOldLeases(is)) && len(is.devices) <= len(was.devices) {
		if has > limit && old.State == model.JobQueued && j.State.Active() {
			s.w.count("claim or promise started above a lowered limit")
		}
		return
	}
	allows := func(r rules) bool { n, limited := r.limitOf(j); return !limited || has <= n }
	switch {
	case s.inherits(is):
		if has >= limit {
			s.w.count("devices inherited at the limit")
		}
	case s.replaces(is):
		if has >= limit {
			s.w.count("service replaced at the limit")
		}
	case !s.atSomePoint(allows):
		s.fail("job %d gets %v, so that %s has %d common devices; the limit is %d; before: %s; now: %s",
			j.Number, is.devices, j.Submitter, has, limit, describe(s.shares(s.old, j.Submitter)), describe(s.shares(s.now, j.Submitter)))
	case has == limit:
		s.w.count("limit reached")
		if j.Hosts > 1 {
			s.w.count("limit reached on several hosts")
		}
		if j.State == model.JobQueued {
			s.w.count("limit reached by a claim or a promise")
		}
	}
}

// hasOnlyOldLeases reports whether all devices of a share belong to leases that began before the
// current log entry. A requeued job keeps its old lease until the jobs nested in that lease have
// ended. Such a lease is not a new allocation for the job's next attempt.
func (s *step) hasOnlyOldLeases(is share) bool {
	devices := 0
	for _, l := range s.now.Leases() {
		job, counts := s.commonLeases[l.Number]
		if counts && s.rows[job].FirstRank() == is.job.FirstRank() && s.old.Lease(l.Number) != nil {
			devices += len(l.Devices)
		}
	}
	return devices == len(is.devices)
}

// inherits reports whether a job has only the devices of its predecessor, for which they have counted.
func (s *step) inherits(is share) bool {
	from := is.job.HeldAfter
	if is.job.Takeover != nil {
		from = is.job.Takeover.Hold
	}
	before := s.rows[from]
	if before == nil || s.wasOnOwnHost(before) {
		return false
	}
	return !slices.ContainsFunc(is.devices, func(id string) bool {
		return !slices.Contains(before.Devices, id) && !slices.Contains(before.PinnedDevices(), id)
	})
}

// replaces reports whether an earlier job of the same service has had as many devices until this entry.
func (s *step) replaces(is share) bool {
	for _, was := range s.shares(s.old, is.job.Submitter) {
		if was.job.Number != is.job.Number && sameService(was.job, is.job) && len(was.devices) >= len(is.devices) {
			return true
		}
	}
	return false
}

func sameService(a, b *model.Job) bool {
	return a.Serves != nil && b.Serves != nil && a.Serves.Service == b.Serves.Service
}

// wasOnOwnHost reports whether the last lease of a job has begun on a host of its owner.
func (x *checker) wasOnOwnHost(j *model.Job) bool {
	_, common := x.commonLeases[j.Lease]
	return j.Lease != 0 && !common
}

// mayInherit reports whether the rules certainly let the devices of a job go to a successor.
func (s *step) mayInherit(j *model.Job) bool {
	if !s.rules.admits(j, j.Host) {
		return false
	}
	beginsToCount := s.wasOnOwnHost(j) && !s.rules.owns(j, j.Host)
	return !beginsToCount || !s.exceedsLimit(s.old, j, len(j.Devices))
}

// exceedsLimit reports whether a queued job would exceed the limit of its owner with so many common devices.
func (x *checker) exceedsLimit(v *fsm.View, j *model.Job, devices int) bool {
	return x.rules.exceeded(x.shares(v, j.Submitter), j, devices)
}

// exceeded is exceedsLimit beside some shares, which it changes.
func (r rules) exceeded(others map[uint64]share, j *model.Job, devices int) bool {
	limit, limited := r.limitOf(j)
	if !limited {
		return false
	}
	has := counted(others)
	next := share{job: j, devices: slices.Clone(others[j.Number].left)} // a new attempt does not replace these
	for i := range devices {
		next.devices = append(next.devices, fmt.Sprint("next", i))
	}
	others[j.Number] = next
	return counted(others) > max(limit, has) // it may replace what counts already
}

// mayWaitForLimit reports whether the limit can keep a job from a free device: it would exceed the limit, alone or
// together with an earlier job or a service of its owner, which could fit later.
func (s *step) mayWaitForLimit(j *model.Job, d *model.Device) bool {
	limit, limited := s.rules.limitOf(j)
	if !limited || s.rules.owns(j, d.Host) {
		return false
	}
	if s.exceedsLimit(s.now, j, 1+s.promisedAndHeld(j.Submitter)) {
		return true
	}
	return j.Serves == nil && slices.ContainsFunc(slices.Collect(s.now.Queued()), func(earlier *model.Job) bool {
		if earlier.Submitter != j.Submitter {
			return false
		}
		if earlier.Serves == nil && !s.before(earlier, j) {
			return false
		}
		return earlier.PerHost() <= limit && s.exceedsLimit(s.now, earlier, sizeOf(earlier)+1)
	})
}

// promisedAndHeld returns how many devices of a user's promise the user's other jobs still have. These count twice
// for a job that waits, because the promise can move to other devices.
func (s *step) promisedAndHeld(user string) (n int) {
	r := s.now.Reservation()
	if r == nil || !r.Promise {
		return 0
	}
	shares := s.shares(s.now, user)
	promised := shares[r.Job].devices
	delete(shares, r.Job)
	for _, other := range shares {
		n += len(filter(other.devices, func(id string) bool { return slices.Contains(promised, id) }))
	}
	return n
}

// mayDemand reports whether a queued job is a reason to end an idle job on a device.
func (s *step) mayDemand(v *fsm.View, j *model.Job, d *model.Device) bool {
	return s.canUse(j, d) && (s.rules.owns(j, d.Host) || !s.exceedsLimit(v, j, j.PerHost()))
}

// hasEndedReservation reports whether a job has taken the room of a set of its owner, which may have had the
// reservation during the pass.
func (s *step) hasEndedReservation(got *model.Job) bool {
	return slices.ContainsFunc(slices.Collect(s.now.Queued()), func(j *model.Job) bool {
		if j.Submitter != got.Submitter || sizeOf(j) == 1 {
			return false
		}
		return s.exceedsLimit(s.now, j, sizeOf(j)) && !s.exceedsLimit(s.old, j, sizeOf(j))
	})
}

// passesAsBackfill reports whether backfilling explains why the job got received device d ahead of
// the longer job other. That is the case if d was reserved for a multi-device job of the same
// owner, and that job was within the owner's limit until got was placed. The checker must infer the
// reservation: if the same log entry also made room for the multi-device job, neither the state
// before the entry nor the state after it shows one.
func (s *step) passesAsBackfill(got, other *model.Job, d *model.Device, turns *turns) bool {
	if !backfillsSooner(got, other, d) {
		return false
	}
	return slices.ContainsFunc(slices.Collect(s.now.Queued()), func(set *model.Job) bool {
		if set.Submitter != got.Submitter || sizeOf(set) == 1 || !s.canHave(s.now, set, d) || turns.ahead(other, set) {
			return false
		}
		return slices.ContainsFunc(s.countedSizes(set), func(devices int) bool {
			before := s.shares(s.now, got.Submitter)
			delete(before, got.FirstRank())
			return !s.rules.exceeded(before, set, devices) && s.exceedsLimit(s.now, set, devices)
		})
	})
}

// countedSizes returns the possible numbers of devices that a job's reservation counts toward its
// owner's hard limit. Devices on hosts of the owner's groups do not count, but the checker does not
// know how many of those hosts the job can reserve.
func (s *step) countedSizes(j *model.Job) (sizes []int) {
	own := filter(s.hostsLeft(j), func(host string) bool { return s.rules.owns(j, host) })
	for devices := sizeOf(j); devices > 0 && len(sizes) <= len(own); devices -= j.PerHost() {
		sizes = append(sizes, devices)
	}
	return sizes
}

// backfillsSooner reports whether some gap before a reservation of d is long enough to backfill job
// a, but too short for job b. It rounds their run time limits as the scheduler does.
func backfillsSooner(a, b *model.Job, d *model.Device) bool {
	limitA, limitB := cmp.Or(a.MaxRuntimeS, d.MaxRuntimeS), cmp.Or(b.MaxRuntimeS, d.MaxRuntimeS)
	tooShortForB := int64(math.MaxInt64)
	if limitB != 0 {
		tooShortForB = scheduler.OccupationMS(limitB) - 1
	}
	return a.FetchFrom() == "" && limitA != 0 && limitA <= scheduler.LongestLimit(tooShortForB)
}

// fitsAlone reports whether a job could run on some of these hosts if its owner had no other job.
func (r rules) fitsAlone(j *model.Job, hosts []string) bool {
	usable := len(hosts)
	if limit, limited := r.limitOf(j); limited {
		own := len(filter(hosts, func(host string) bool { return r.owns(j, host) }))
		usable = min(usable, own+limit/j.PerHost())
	}
	return usable >= int(max(j.Hosts, 1))
}
