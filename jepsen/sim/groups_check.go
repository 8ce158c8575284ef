package sim

import (
	"maps"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/model"
)

// This file checks who uses the hosts of groups.

// team is a group, as the accepted commands have set it.
type team struct {
	members, hosts []string
	noGuests       bool
}

// rules are the groups and the hard limits, as the accepted commands have set them. A change makes a copy.
type rules struct {
	teams map[string]team  // by name
	max   map[string]int64 // by user, or model.EveryUser
}

// with returns the rules after a command.
func (r rules) with(body any) rules {
	switch b := body.(type) {
	case *command.GroupSet:
		t := r.teams[b.Name]
		if b.SetMembers {
			t.members = b.Members
		}
		if b.SetHosts {
			t.hosts = b.Hosts
		}
		if b.SetGuests {
			t.noGuests = b.NoGuests
		}
		r.teams = maps.Clone(r.teams)
		r.teams[b.Name] = t
	case *command.GroupRemove:
		r.teams = maps.Clone(r.teams)
		delete(r.teams, b.Name)
	case *command.QuotaSet:
		r.max = maps.Clone(r.max)
		if b.SetMax {
			r.max[b.User] = b.Max
		}
		if b.MaxOff {
			delete(r.max, b.User)
		}
	}
	return r
}

// owners returns the groups that name a host. recordRules checks that there is at most one.
func (r rules) owners(host string) (teams []team) {
	for _, t := range r.teams {
		if slices.Contains(t.hosts, host) {
			teams = append(teams, t)
		}
	}
	return teams
}

// owns reports whether a host belongs to a group of a job's owner.
func (r rules) owns(j *model.Job, host string) bool {
	verified := j.Identity == "user="+j.Submitter
	return verified && slices.ContainsFunc(r.owners(host), func(t team) bool { return slices.Contains(t.members, j.Submitter) })
}

// admits reports whether a job may get devices of a host.
func (r rules) admits(j *model.Job, host string) bool {
	owners := r.owners(host)
	if len(owners) == 0 || r.owns(j, host) {
		return true
	}
	return j.Preemptible && j.Serves == nil && !owners[0].noGuests
}

// distance orders the hosts for a job: those of its owner, common ones, and those of others.
func (r rules) distance(j *model.Job, host string) int {
	if r.owns(j, host) {
		return 0
	}
	return 1 + len(r.owners(host))
}

func hostOf(device string) string {
	host, _, _ := strings.Cut(device, ":")
	return host
}

// recordRules follows the changes of the entry.
func (s *step) recordRules() {
	s.rulesBefore = s.rules
	for i, c := range s.commands {
		if s.accepted(i) {
			s.rules = s.rules.with(c.Body)
		}
		s.rulesAfter = append(s.rulesAfter, s.rules)
	}
	for _, b := range all[command.GroupSet](s) {
		if slices.ContainsFunc(b.Hosts, func(host string) bool { return len(s.rules.owners(host)) > 1 }) {
			s.fail("one of the hosts %v is in two groups", b.Hosts)
		}
	}
}

// atSomePoint reports whether something holds for the rules after any command of the entry.
func (s *step) atSomePoint(holds func(rules) bool) bool {
	return slices.ContainsFunc(s.rulesAfter, holds)
}

// groups checks the rules of groups and hard limits.
func (s *step) groups() {
	if !s.w.options.groups {
		return
	}
	for _, l := range s.newLeases() {
		s.admitted(l)
	}
	s.foreignClaims()
	s.foreignExtensions()
	s.harmlessChange()
	s.hardLimits()
	s.needlessWaits()
	for i, c := range s.commands {
		if b, ok := c.Body.(*command.JobEnqueue); ok && len(b.Jobs) == 1 && len(s.commands) == 1 {
			j := &model.Job{JobSpec: b.Jobs[0], Identity: c.Request.Scope}
			if j.VRAMBytes != 0 {
				j.SelectHosts()
			}
			s.submitted(j, s.results[i])
		}
	}
}

// newLeases returns the leases of devices that have begun in the entry.
func (s *step) newLeases() []*model.Lease {
	return filter(s.now.Leases(), func(l *model.Lease) bool { return len(l.Devices) > 0 && s.old.Lease(l.Number) == nil })
}

// admitted checks a new lease, and records whether it is on a host of its holder.
func (s *step) admitted(l *model.Lease) {
	j := s.now.Job(l.Jobs[0])
	if !s.atSomePoint(func(r rules) bool { return r.admits(j, l.Host) }) {
		s.fail("job %d of %s (%s) gets %v, which belong to another group", j.Number, j.Submitter, j.Identity, l.Devices)
	}
	if !s.atSomePoint(func(r rules) bool { return r.owns(j, l.Host) == l.OnOwnHost }) {
		s.fail("lease %d of %s (%s) on %s records an own host: %t", l.Number, j.Submitter, j.Identity, l.Host, l.OnOwnHost)
	}
	if l.OnOwnHost {
		s.w.count("member on an own host")
		return
	}
	s.commonLeases[l.Number] = j.Number
	if len(s.rules.owners(l.Host)) > 0 {
		s.w.count("guest on the host of a group")
	}
}

// foreignClaims checks that no job waits for devices that it may not get.
func (s *step) foreignClaims() {
	for _, d := range s.old.Devices() {
		if j := s.old.Job(d.ClaimedBy); j != nil && !s.rules.admits(j, d.Host) {
			s.w.count("claim became forbidden")
		}
	}
	for _, d := range s.now.Devices() {
		if j := s.now.Job(d.ClaimedBy); j != nil && !s.rules.admits(j, d.Host) {
			s.fail("job %d claims %s, which belongs to another group", j.Number, d.ID)
		}
		if j := s.now.Job(d.AwaitedBy); j != nil && !s.rules.owns(j, d.Host) && (d.Lease != 0 || len(s.rules.owners(d.Host)) > 0) {
			s.fail("the preemptible job %d claims %s, which is neither of its group nor common and free", j.Number, d.ID)
		}
	}
	for _, r := range reservations(s.now) {
		if slices.ContainsFunc(r.Devices, func(id string) bool { return !s.rules.admits(s.now.Job(r.Job), hostOf(id)) }) {
			s.fail("job %d reserves %v, of which one belongs to another group", r.Job, r.Devices)
		}
	}
	for _, j := range s.old.Active() {
		if is := s.now.Job(j.Number); (is == nil || is.Lease != j.Lease || is.State.Terminal()) && !s.rules.admits(j, j.Host) {
			if j.Serves != nil {
				s.w.count("service left a foreign host")
			} else if j.KeepS > 0 && s.programFailed(j) {
				s.w.count("job with --keep failed on a foreign host")
			}
		}
	}
}

// foreignExtensions checks that a job gets no more time on a host on which it could not start.
func (s *step) foreignExtensions() {
	for i, c := range s.commands {
		b, ok := c.Body.(*command.LeaseExtend)
		if !ok || b.KeepLimit || s.results[i].Repeat {
			continue
		}
		j := s.old.Job(b.Job)
		occupiesDevices := j != nil && j.State.Active() && j.Hold == 0 && len(j.Devices) > 0
		if !occupiesDevices || s.rulesAfter[i].admits(j, j.Host) {
			continue
		}
		s.w.count("extension of a foreign job requested")
		if s.accepted(i) && b.MaxRuntimeS > j.MaxRuntimeS {
			s.fail("job %d was extended on %s, which belongs to another group", j.Number, j.Host)
		}
	}
}

// harmlessChange checks that a change of the rules ends no job, except a refused job that loses its
// last eligible host. It may let a job preempt, which victim checks, or let a service leave a
// drained host.
func (s *step) harmlessChange() {
	changes := len(all[command.GroupSet](s)) + len(all[command.GroupRemove](s)) + len(all[command.QuotaSet](s))
	if changes < len(s.commands) {
		return
	}
	for _, was := range live(s.old) {
		is := s.now.Job(was.Number)
		if was.Hold != 0 {
			continue // a job inside a hold ends with the hold
		}
		if was.State.Active() && is.KillCause == model.KillReplaced && s.now.Agent(was.Host).Drain != nil {
			continue
		}
		if was.State == model.JobQueued && len(was.RefusedBy) > 0 && is.End == model.EndStartFailed && s.restricts(was) {
			continue // refusedEnd checks that no eligible host remains
		}
		if was.State == model.JobQueued && is.End == model.EndDependency {
			continue // it follows a parent, whose end this loop checks
		}
		killed := is.KillRequested && !was.KillRequested && is.KillCause != model.KillPreempted && !s.now.IsLent(is)
		keptClaim := was.State == model.JobQueued && (was.HeldAfter != 0 || was.Takeover != nil)
		if (killed || is.State.Terminal()) && !keptClaim {
			s.fail("a change of a group or a limit has ended job %d: %s%s", is.Number, is.KillBy, is.EndReason)
		}
		if was.State.Active() && len(was.Devices) > 0 && !s.rules.admits(was, was.Host) {
			s.w.count("foreign job continues")
		}
	}
}

// restricts reports whether the entry takes a matching host from a job, or lowers the limit that
// applies there. Hosts that have refused the job do not count.
func (s *step) restricts(j *model.Job) bool {
	allowed := func(r rules, host string) int {
		limit, limited := r.limitOf(j)
		switch {
		case !r.admits(j, host):
			return 0
		case limited && !r.owns(j, host):
			return min(limit, sizeOf(j))
		}
		return sizeOf(j)
	}
	return slices.ContainsFunc(s.now.Devices(), func(d *model.Device) bool {
		return s.matches(j, d) && j.RefusalOf(d.Host) == nil && allowed(s.rules, d.Host) < allowed(s.rulesBefore, d.Host)
	})
}

// submitted checks the response to the submit of a job, as far as it follows from the labels that never change.
func (s *step) submitted(j *model.Job, r command.Result) {
	changing := strings.Contains(j.Selector, "vram_free") || strings.Contains(j.Selector, "driver")
	if r.Repeat || j.Kind == model.KindCopy || j.Hold != 0 || j.Of != 0 || changing {
		return
	}
	matching := filter(s.old.Devices(), func(d *model.Device) bool { return s.matches(j, d) })
	admitted := filter(matching, func(d *model.Device) bool { return s.rules.admits(j, d.Host) })
	own := filter(matching, func(d *model.Device) bool { return s.rules.owns(j, d.Host) })
	limit, limited := s.rules.limitOf(j)
	tooLarge := limited && sizeOf(j) > limit
	switch r.Code {
	case command.HostOfGroup:
		s.w.count("submit refused for a group")
		if len(admitted) == len(matching) {
			s.fail("a job of %s (%s) is refused, and may use each matching host: %s", j.Submitter, j.Identity, r.Message)
		}
	case command.AboveMax:
		s.w.count("submit refused for a limit")
		if !tooLarge {
			s.fail("a job of %s is refused, and is within the limit: %s", j.Submitter, r.Message)
		}
	case command.OK:
		if len(matching) > 0 && len(admitted) == 0 {
			s.fail("a job of %s (%s) is accepted, and matches only hosts of other groups", j.Submitter, j.Identity)
		}
		if tooLarge && len(matching) > 0 && len(own) == 0 && r.Jobs[0].Takeover == nil {
			s.fail("a job of %s for %d devices is accepted, and can never fit the limit of %d", j.Submitter, sizeOf(j), limit)
		}
	}
}

// needlessWaits checks that the rules hold back no job that they allow. Jobs for one device show that.
func (s *step) needlessWaits() {
	s.yielding()
	if len(reservations(s.now)) > 0 {
		return // the oracle of package scheduler checks who may use reserved devices
	}
	for _, d := range filter(s.now.Devices(), (*model.Device).Free) {
		for j := range s.now.Queued() {
			if sizeOf(j) > 1 || !s.canHave(s.now, j, d) || s.queuedAfterPass(j) {
				continue
			}
			if j.Preemptible && d.AwaitedBy != 0 {
				continue
			}
			if !s.mayWaitForLimit(j, d) {
				s.fail("law 6: job %d waits, and may use the free device %s", j.Number, d.ID)
			}
			s.w.count("job waits for a limit beside a free device")
		}
	}
}
