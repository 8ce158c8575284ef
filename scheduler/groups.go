package scheduler

import (
	"iter"
	"strings"

	"rcd/internal/defect"
	"rcd/model"
)

// Groups own hosts. What a job may do there is part of its restriction, so the members of a group share
// classes, and no selector is matched again. Only rows of feature level 5 are groups, so these rules need
// no switch.

// groups are the groups of a fleet. The zero value has none.
type groups struct {
	all       []*model.Group
	ofHost    map[string]int    // host.group by name; never iterated
	ofAccount map[string]string // the results of memberships; never iterated
}

// UseGroups sets the groups, which must not change. Call it before the first device or job.
func (s *Scheduler) UseGroups(all []*model.Group) {
	g := groups{all: all, ofHost: map[string]int{}, ofAccount: map[string]string{}}
	for i, group := range all {
		for _, name := range group.Hosts {
			g.ofHost[name] = i + 1
		}
	}
	s.fleet.groups = g
}

// memberships returns restriction.groups for an account.
func (g *groups) memberships(account string) string {
	text, known := g.ofAccount[account]
	if !known {
		is := make([]byte, len(g.all))
		for i, group := range g.all {
			if group.Has(account) {
				is[i] = 1
			}
		}
		text = string(is)
		g.ofAccount[account] = text
	}
	return text
}

// restrict adds to a restriction what groups allow a job.
func (g *groups) restrict(only *restriction, j *model.Job) {
	if len(g.all) > 0 {
		only.groups, only.borrows = g.memberships(j.Account()), j.MayBorrow()
	}
}

// isMember reports whether the owners of the jobs with a restriction are in any group.
func (a *restriction) isMember() bool { return strings.Contains(a.groups, "\x01") }

// access is model.Group.AccessOf for the jobs with a restriction.
func (g *groups) access(only *restriction, h *host) model.Access {
	switch {
	case h.group == 0:
		return model.AccessCommon
	case only.groups[h.group-1] != 0 || defect.Group:
		return model.AccessOwn
	case only.borrows && !g.all[h.group-1].NoGuests:
		return model.AccessBorrowed
	}
	return model.AccessNone
}

// owns reports whether a host belongs to a group of the owners of the jobs of a class.
func (f *fleet) owns(c *class, h *host) bool {
	return f.groups.access(&c.needs.only, h) == model.AccessOwn
}

// SuitableHosts yields the hosts that have enough devices for a job with a valid selector, whatever their
// state and their group, by name.
func (s *Scheduler) SuitableHosts(spec *model.JobSpec) iter.Seq[string] {
	t := s.cachedTarget(spec)
	return func(yield func(string) bool) {
		for _, h := range s.fleet.eachHost {
			if s.stableOn(h, t, spec.MaxRuntimeS) >= spec.PerHost() && !yield(s.fleet.slots[h.slots[0]].device.Host) {
				return
			}
		}
	}
}
