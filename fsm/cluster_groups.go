package fsm

import (
	"slices"
	"strings"
	"unicode"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/model"
)

// This file contains the group table and its commands. queue_access.go enforces groups for jobs.

// Group returns the group with a name, or nil.
func (v *View) Group(name string) *model.Group { return v.groups.get(name) }

// Groups returns all groups, sorted by name. The caller owns the slice.
func (v *View) Groups() []*model.Group { return v.groups.all() }

// GroupOf returns the group that owns a host, or nil if the host is unowned.
func (v *View) GroupOf(host string) *model.Group { return v.groupOf[host] }

// ShareGroup reports whether two accounts, as model.Job.Account returns them, are members of one group.
func (v *View) ShareGroup(a, b string) bool {
	for _, g := range v.groups.scan {
		if g.Has(a) && g.Has(b) {
			return true
		}
	}
	return false
}

// indexGroups builds groupOf from the rows.
func (v *View) indexGroups() {
	v.groupOf = map[string]*model.Group{}
	for _, g := range v.groups.scan {
		for _, host := range g.Hosts {
			v.groupOf[host] = g
		}
	}
}

// groupSet creates a group, or updates the fields that the command sets.
func (t *txn) groupSet(b *command.GroupSet) outcome {
	g := model.Group{Name: b.Name}
	if old := t.groups.get(b.Name); old != nil {
		g = *old
	} else if t.groups.len() >= model.MaxGroups {
		return reject(command.LimitExceeded, "there are already %d groups, which is the limit; remove one with: rc group rm NAME", model.MaxGroups)
	}
	if b.SetMembers {
		g.Members = slices.Compact(slices.Sorted(slices.Values(b.Members)))
	}
	if a := t.editMembers(&g, b); a.Code != command.OK {
		return a
	}
	if b.SetHosts {
		g.Hosts = slices.Compact(slices.Sorted(slices.Values(b.Hosts)))
	}
	if b.SetGuests {
		g.NoGuests = b.NoGuests
	}
	if a := t.checkGroup(&g); a.Code != command.OK {
		return a
	}
	t.changeGroups(func() { t.groups.put(g) })
	t.emit(command.Event{Kind: command.EventSettings, Reason: "group " + g.Name + " was set"})
	return outcome{}
}

// editMembers adds and removes individual members, and sets the single sign-on claim that grants
// membership.
func (v *View) editMembers(g *model.Group, b *command.GroupSet) outcome {
	if len(b.Add) > 0 {
		g.Members = slices.Compact(slices.Sorted(slices.Values(slices.Concat(g.Members, b.Add))))
	}
	for _, name := range b.Remove {
		if !g.Has(name) {
			return reject(command.BadRequest, "%q is not a member of %s", short(name), short(g.Name)).with(steps.ListGroups)
		}
		g.Members, g.SignedIn = withMember(g.Members, name, false), withMember(g.SignedIn, name, false)
	}
	if !b.SetClaim {
		return outcome{}
	}
	issuer := b.Issuer
	if issuer == "" && v.issuers.len() == 1 {
		issuer = v.Issuers()[0].Name
	}
	switch {
	case b.Claim == "":
		g.Issuer, g.Claim, g.SignedIn = "", "", nil
	case badCondition(b.Claim):
		return reject(command.BadRequest, "invalid claim %q; use CLAIM=VALUE, such as groups=vision", short(b.Claim))
	case v.Issuer(issuer) == nil:
		return reject(command.BadRequest, "a claim needs its issuer; name one with --issuer").with(steps.ListIssuers)
	case g.Issuer != issuer || g.Claim != b.Claim:
		g.Issuer, g.Claim, g.SignedIn = issuer, b.Claim, nil
	}
	return outcome{}
}

// withMember adds name to a sorted list if member is true, and otherwise removes it. The input
// slice is not modified.
func withMember(names []string, name string, member bool) []string {
	switch at, found := slices.BinarySearch(names, name); {
	case member && !found:
		return slices.Concat(names[:at], []string{name}, names[at:])
	case !member && found:
		return slices.Concat(names[:at], names[at+1:])
	}
	return names
}

// maxGroupName is the maximum length of a group name, in bytes.
const maxGroupName = 64

// isGroupName reports whether a name is safe to use unquoted in a path or shell command.
func isGroupName(name string) bool {
	const first = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
	return name != "" && len(name) <= maxGroupName && strings.Contains(first, name[:1]) && strings.Trim(name, first+"._-") == ""
}

func (v *View) checkGroup(g *model.Group) outcome {
	switch {
	case !isGroupName(g.Name):
		return reject(command.BadRequest, "invalid name %q for a group; use up to %d letters, digits, and . _ - after the first", short(g.Name), maxGroupName)
	case len(g.Members) > model.MaxGroupMembers || len(g.Hosts) > model.MaxGroupHosts:
		return reject(command.LimitExceeded, "a group can have at most %d members and %d hosts; use several groups", model.MaxGroupMembers, model.MaxGroupHosts)
	}
	for _, name := range g.Members {
		if badTokenName(name) || name == model.EveryUser {
			return reject(command.BadRequest, "%q cannot be a member; use the names of tokens", short(name)).with(steps.ListTokens)
		}
	}
	for _, host := range g.Hosts {
		if v.agents.get(host) == nil && !isFutureHost(host) {
			return reject(command.BadRequest, "%q is not the name of a host", short(host)).with(steps.ListHosts)
		}
		if other := v.GroupOf(host); other != nil && other.Name != g.Name {
			return reject(command.HostOfGroup, "host %s belongs to group %s; remove it there first", host, other.Name).with(steps.ListGroups)
		}
	}
	return outcome{}
}

// isFutureHost reports whether name is plausible for a host that has not joined yet. Device IDs and
// wildcard patterns are rejected as likely mistakes.
func isFutureHost(name string) bool {
	return name != "" && !badName(name) && !strings.ContainsAny(name, ":*") && !strings.ContainsFunc(name, unicode.IsSpace)
}

func (t *txn) groupRemove(b *command.GroupRemove) outcome {
	if t.groups.get(b.Name) == nil {
		return reject(command.NotFound, "no such group %q", short(b.Name)).with(steps.ListGroups)
	}
	t.changeGroups(func() { t.groups.remove(b.Name) })
	t.emit(command.Event{Kind: command.EventSettings, Reason: "group " + b.Name + " was removed"})
	return outcome{}
}

// Foreign returns the active jobs and holds on a group's hosts that the group's current rules would
// not admit, sorted by host and number. The caller owns the slice.
func (v *View) Foreign(g *model.Group) (jobs []*model.Job) {
	for _, host := range g.Hosts {
		for _, j := range v.LiveJobsOn(host) {
			if j.Hold == 0 && j.Kind != model.KindCopy && g.AccessOf(j) == model.AccessNone {
				jobs = append(jobs, j)
			}
		}
	}
	return jobs
}
