package scheduler

import (
	"iter"
	"strings"

	"rcd/internal/defect"
	"rcd/model"
)

// A group is a team that owns hosts. A job's group memberships are part of its class's restriction,
// so users with the same memberships share classes and selectors need not be matched again. Groups
// exist only from feature level 5, so these rules need no compatibility switch.

// groups indexes the cluster's groups by host and account. The zero value has no groups.
type groups struct {
	all       []*model.Group
	ofHost    map[string]int    // host name to 1-based index in all; never iterated
	ofAccount map[string]string // cache for memberships; never iterated
}

// UseGroups sets the groups, which the caller must not modify afterward. Call it before adding any
// device or job.
func (s *Scheduler) UseGroups(all []*model.Group) {
	g := groups{all: all, ofHost: map[string]int{}, ofAccount: map[string]string{}}
	for i, group := range all {
		for _, name := range group.Hosts {
			g.ofHost[name] = i + 1
		}
	}
	s.fleet.groups = g
}

// memberships returns a string with one byte per group, which is 1 if the account is a member.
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

// restrict records j's group memberships, and whether it may run as a guest, in a restriction.
func (g *groups) restrict(only *restriction, j *model.Job) {
	if len(g.all) > 0 {
		only.groups, only.borrows = g.memberships(j.Account()), j.MayBorrow()
	}
}

// isMember reports whether the jobs' users belong to any group.
func (a *restriction) isMember() bool { return strings.Contains(a.groups, "\x01") }

// access returns how jobs with the restriction may use h. It must agree with model.Group.AccessOf.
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

// owns reports whether the class's users are members of the group that owns h.
func (f *fleet) owns(c *class, h *host) bool {
	return f.groups.access(&c.needs.only, h) == model.AccessOwn
}

// SuitableHosts yields the names of hosts with enough matching devices for a job, ignoring device
// states and group ownership. The selector must be valid.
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
