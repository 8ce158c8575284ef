package web

import (
	"cmp"
	"maps"
	"slices"

	"rcd/internal/text/steps"
	"rcd/model"
	"rcd/wire"
)

// disksPerUser is how many of the disks with a user's unfetched results are listed.
const disksPerUser = 5

// unfetchedUser is a user's unfetched results on all hosts.
type unfetchedUser struct {
	User      string
	Bytes     int64
	Disks     []unfetchedDisk // the first disksPerUser; those of hosts in PausedOn come first
	MoreDisks int
	PausedOn  []string
	Commands  []labeledCommand // only those that the visitor may run
}

type unfetchedDisk struct {
	Host, Mount string
	Bytes       int64
}

type labeledCommand struct{ Label, Command string }

// unfetchedUsers returns the users who have unfetched results or are paused. Paused users come
// first, and then those with the most results.
func (v *visit) unfetchedUsers(hosts []wire.HostStorage) (all []unfetchedUser) {
	users := map[string]unfetchedUser{}
	for _, h := range hosts {
		for _, name := range h.PausedUsers {
			u := users[name]
			u.PausedOn = append(u.PausedOn, h.Host)
			users[name] = u
		}
		for _, d := range h.Disks {
			for _, use := range d.Usage {
				if use.User == "" || use.UnfetchedBytes == 0 {
					continue
				}
				u := users[use.User]
				u.Bytes += use.UnfetchedBytes
				u.Disks = append(u.Disks, unfetchedDisk{h.Host, d.Mount, use.UnfetchedBytes})
				users[use.User] = u
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(users)) {
		u := users[name]
		slices.SortStableFunc(u.Disks, func(a, b unfetchedDisk) int {
			return cmp.Or(trueFirst(slices.Contains(u.PausedOn, a.Host), slices.Contains(u.PausedOn, b.Host)), cmp.Compare(b.Bytes, a.Bytes))
		})
		u.MoreDisks = max(len(u.Disks)-disksPerUser, 0)
		u.Disks = u.Disks[:len(u.Disks)-u.MoreDisks]
		u.User, u.Commands = name, v.unfetchedCommands(name)
		all = append(all, u)
	}
	slices.SortStableFunc(all, func(a, b unfetchedUser) int {
		return cmp.Or(trueFirst(a.PausedOn != nil, b.PausedOn != nil), cmp.Compare(b.Bytes, a.Bytes))
	})
	return all
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// unfetchedCommands returns the commands with which the visitor can free the space of a user's results.
func (v *visit) unfetchedCommands(user string) []labeledCommand {
	list, remove := steps.ListUnfetchedOf(user).Command(), steps.DeleteUnfetchedOf(user).Command()
	isOwner := user == v.name && (v.admin() || v.me.Role == model.RoleClient.String())
	switch {
	case isOwner:
		return []labeledCommand{{"List", list}, {"Fetch", "rc fetch $(" + list + " -o name)"}, {"Delete", remove}}
	case v.admin(): // only the owner can fetch
		return []labeledCommand{{"List, and show how to save", list}, {"Delete", remove}}
	}
	return nil
}

// unfetchedOf returns the entry of one user, if any. It returns no error, because the user's page is
// still useful without it.
func (v *visit) unfetchedOf(user string) []unfetchedUser {
	s, err := v.Storage(v.ctx, "")
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(v.unfetchedUsers(s.Hosts), func(u unfetchedUser) bool { return u.User != user })
}
