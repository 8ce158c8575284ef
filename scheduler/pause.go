package scheduler

import "slices"

// avoids reports whether the jobs of a band wait for another device instead of using this one: it
// is paused for their submitter, they do not name it, and they have another choice.
func (s *Scheduler) avoids(c *class, b *band, slot int) bool {
	d := &s.fleet.slots[slot]
	return d.cost >= restingCost && c.target.pinned == nil && d.device.PausedFor(c.user.text()) && s.hasChoice(c, b)
}

// hasChoice reports whether the band's jobs could run without using a suspect device, assuming that
// every in-service device were free.
func (s *Scheduler) hasChoice(c *class, b *band) bool {
	if !s.LastResort && c.needs.devices() > 1 {
		return true
	}
	if b.choiceVersion != s.reserve.version {
		trusted := func(slot int) bool { return s.fleet.slots[slot].device.Suspect == "" && s.couldUse(c, b, slot) }
		b.choice, b.choiceVersion = s.fleet.enough(c.needs, trusted), s.reserve.version
	}
	return b.choice
}

// separate gives a user's jobs their own classes when a device or host is paused for that user. In
// a shared band, the user's blocked job would hide other users' jobs that could start. The classes
// stay separate, so the queue is scanned only once per user.
func (s *Scheduler) separate(name string) {
	if s.users.of(name) != nil {
		return
	}
	u := &user{name: name, quota: unlimited}
	s.users.known[name] = u
	split := func(_ string, t *target) bool {
		for _, c := range slices.Clone(t.classes) {
			if c.user == nil {
				s.moveJobs(c, u)
			}
		}
		return true
	}
	s.eachTarget(split)
	s.pinned.Scan(split)
}

// moveJobs moves u's jobs from a shared class to u's own class.
func (s *Scheduler) moveJobs(from *class, u *user) {
	var own []place
	for _, b := range from.bands {
		for p := range b.all {
			if p.submitter == u.name {
				own = append(own, p)
			}
		}
	}
	if len(own) == 0 {
		return
	}
	to := from.target.classFor(from.needs, u)
	for _, p := range own {
		from.remove(p, s.bandEdge(p.runtime))
		to.add(p, s.bandEdge(p.runtime))
	}
	s.shrunk(from)
	if at := slices.Index(s.claiming, from); at >= 0 {
		s.claiming[at] = to
	}
	s.queueChanged(to)
	s.recheck(to)
}
