package history

import (
	"fmt"
	"slices"
)

// Group is the one group of a run. It has guests.
type Group struct {
	// Members are those who use a token with their name. A name that is only claimed is not among them.
	Members []string `json:"members,omitempty"`
	Hosts   []string `json:"hosts,omitempty"`
}

// Forbidden is the Submit.Kind of a job that a group or a hard limit must refuse.
const Forbidden = "forbidden"

// owns reports whether a device or slot is on a host of a user's group.
func (g Group) owns(user, device string) bool {
	return slices.Contains(g.Hosts, hostOf(device)) && slices.Contains(g.Members, user)
}

// foreign reports whether a device or slot is on a host of a group of which the user is no member.
func (g Group) foreign(user, device string) bool {
	return slices.Contains(g.Hosts, hostOf(device)) && !slices.Contains(g.Members, user)
}

// checkGroup checks that others have only preemptible jobs on the hosts of the group, and that each forbidden
// submit was refused (law 6). Of the reads, it reports only the first, because many return the same state.
func checkGroup(h *History) (found []Violation) {
	submitted := h.submitted()
	for _, j := range h.Jobs {
		s := submitted[j.ID]
		if s == nil {
			continue
		}
		if s.Kind == Forbidden {
			found = append(found, Violation{Law: 6, Text: fmt.Sprintf("%s of %s was accepted, and a group or a hard limit forbids it", j.ID, j.User)})
		}
		if !s.Preemptible && len(j.Devices) > 0 && h.Group.foreign(j.User, j.Devices[0]) {
			found = append(found, Violation{Law: 6, Text: fmt.Sprintf("%s of %s ran on %s, which belongs to a group", j.ID, j.User, j.Devices[0])})
		}
	}
	for _, r := range h.Reads {
		for _, d := range r.Devices {
			for _, user := range r.users(d) {
				if h.Group.foreign(user, d.ID) {
					text := fmt.Sprintf("an ordinary job of %s had, claimed or reserved %s, which belongs to a group", user, d.ID)
					return append(found, Violation{Law: 6, Text: text, Steps: []Step{{r.Call, r.Return, r.Node + " returned this state"}}})
				}
			}
		}
	}
	return found
}

// users returns the owners of the ordinary jobs that have, claim or reserve a device.
func (r Read) users(d Device) (users []string) {
	if d.Job != "" && !d.Preemptible {
		users = append(users, d.User)
	}
	for _, w := range r.Waiting {
		if !w.Preemptible && (w.Job == d.Claimed || w.Job == d.Reserved) {
			users = append(users, w.User)
		}
	}
	return users
}

// counted returns the devices that count for the hard limit of a user.
func (h *History) counted(r Read, user string) []Device {
	return r.where(func(d Device) bool { return slices.Contains(r.users(d), user) && !h.Group.owns(user, d.ID) })
}

// checkLimits checks that no user had more common devices than the hard limit (law 6). It reports the first read.
func checkLimits(h *History) []Violation {
	for _, r := range h.Reads {
		for user, limit := range h.Limits {
			if has := h.counted(r, user); len(has) > limit {
				text := fmt.Sprintf("%s had %s, and has a hard limit of %d", user, names(has), limit)
				return []Violation{{Law: 6, Text: text, Steps: []Step{{r.Call, r.Return, r.Node + " returned this state"}}}}
			}
		}
	}
	return nil
}

// mayGet reports whether the group and the hard limit let a queued job have a device.
func (h *History) mayGet(r Read, w Waiting, d Device) bool {
	if w.Preemptible || h.Group.owns(w.User, d.ID) {
		return true
	}
	return !h.Group.foreign(w.User, d.ID) && !h.atLimit(r, w)
}

// atLimit reports whether a queued job would exceed the hard limit of its owner on common devices.
func (h *History) atLimit(r Read, w Waiting) bool {
	limit, limited := h.Limits[w.User]
	return limited && !w.Preemptible && len(h.counted(r, w.User))+w.devices() > limit
}

// groupCounts returns how often the run has exercised the group and the hard limits.
func (h *History) groupCounts() []Count {
	own, guests, claims, held, beyond := map[string]bool{}, map[string]bool{}, map[string]bool{}, map[string]bool{}, map[string]bool{}
	for _, r := range h.Reads {
		for _, d := range r.where(func(d Device) bool { return d.Job != "" }) {
			switch {
			case h.Group.owns(d.User, d.ID):
				own[d.Job] = true
				if h.atLimit(r, Waiting{User: d.User}) {
					beyond[d.Job] = true
				}
			case h.Group.foreign(d.User, d.ID):
				guests[d.Job] = true
				if d.Claimed != "" {
					claims[d.Claimed] = true
				}
			}
		}
		for _, w := range r.Waiting {
			open := func(d Device) bool {
				return (d.Usable || d.Claimable) && w.mayShare(d.ID) && !slices.Contains(h.Group.Hosts, hostOf(d.ID))
			}
			if !w.Claims && h.atLimit(r, w) && slices.ContainsFunc(r.Devices, open) {
				held[w.Job] = true
			}
		}
	}
	return []Count{
		{"jobs of members on the host of their group", len(own)},
		{"such jobs while their owner was at the hard limit", len(beyond)},
		{"jobs of guests on that host", len(guests)},
		{"jobs of members that claimed the device of a guest", len(claims)},
		{"jobs that only a hard limit kept from a device", len(held)},
		{"submits that a group or a hard limit refused", count(h.Submits, func(s Submit) bool { return s.Kind == Forbidden && s.Return != 0 && len(s.IDs) == 0 })},
	}
}
