package admin

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// QuotaListing is the table of rc quota list. It has the columns of hard limits only if there is one.
func QuotaListing(list []wire.Quota) table.Listing[wire.Quota] {
	var shared wire.Quota
	if i := slices.IndexFunc(list, func(q wire.Quota) bool { return q.User == model.EveryUser }); i >= 0 {
		shared = list[i]
	}
	columns := []table.Column[wire.Quota]{
		{Heading: "USER", In: table.AllTables, Cell: func(q wire.Quota) string { return q.User }},
		{Heading: "DEVICES", In: table.AllTables, Cell: func(q wire.Quota) string { return limitText(q.Devices, shared.Devices) }},
		{Heading: "IN USE", In: table.AllTables, Cell: func(q wire.Quota) string {
			if q.User == model.EveryUser {
				return ""
			}
			return strconv.FormatInt(q.InUse, 10)
		}},
	}
	if slices.ContainsFunc(list, func(q wire.Quota) bool { return q.Max != nil }) {
		columns = append(columns, []table.Column[wire.Quota]{
			{Heading: "MAX", In: table.AllTables, Cell: func(q wire.Quota) string { return limitText(q.Max, shared.Max) }},
			{Heading: "COUNTS FOR MAX", In: table.AllTables, Cell: func(q wire.Quota) string {
				if q.Counted == nil {
					return ""
				}
				return strconv.FormatInt(*q.Counted, 10)
			}},
		}...)
	}
	return table.Listing[wire.Quota]{Name: func(q wire.Quota) string { return q.User }, Columns: columns}
}

// limitText returns the value of a user, or else that of all users.
func limitText(own, shared *int64) string {
	switch {
	case own != nil:
		return strconv.FormatInt(*own, 10)
	case shared != nil:
		return strconv.FormatInt(*shared, 10) + " (*)"
	}
	return "unlimited"
}

// GroupListing is the table of rc group list.
var GroupListing = table.Listing[wire.Group]{
	Name: func(g wire.Group) string { return g.Name },
	Columns: []table.Column[wire.Group]{
		{Heading: "GROUP", In: table.AllTables, Cell: func(g wire.Group) string { return g.Name }},
		{Heading: "GUESTS", In: table.AllTables, Cell: func(g wire.Group) string { return string(g.Guests) }},
		{Heading: "FOREIGN", In: table.AllTables, OmitEmpty: true, Cell: func(g wire.Group) string {
			if len(g.Foreign) == 0 {
				return ""
			}
			return textfmt.Count(len(g.Foreign), "job")
		}},
		{Heading: "HOSTS", In: table.AllTables, Cell: func(g wire.Group) string { return strings.Join(g.Hosts, ",") }},
		{Heading: "MEMBERS", In: table.AllTables, Cell: func(g wire.Group) string { return strings.Join(g.AllMembers(), ",") }},
	},
	Short: func(g wire.Group) (map[string]string, string) {
		return map[string]string{"HOSTS": strconv.Itoa(len(g.Hosts)), "MEMBERS": strconv.Itoa(len(g.AllMembers()))},
			"hosts: " + listText(g.Hosts) + "; members: " + listText(g.AllMembers())
	},
}

func listText(names []string) string { return cmp.Or(human.Clean(strings.Join(names, ", ")), "none") }

// PrintGroup prints one group, the names in it that may be mistakes, and its foreign jobs.
func PrintGroup(w io.Writer, g *wire.Group, now time.Time) error {
	guests := "preemptible: others can run only preemptible jobs on the hosts"
	if g.Guests == wire.GuestsNone {
		guests = "none: others can run nothing on the hosts"
	}
	table.PrintWrapped(w, "group    ", human.Clean(g.Name))
	table.PrintWrapped(w, "members  ", listText(g.Members))
	if g.Claim != "" {
		table.PrintWrapped(w, "claim    ", human.Clean(g.Claim+" at "+g.Issuer+"; matching members: ")+listText(g.SignedIn))
	}
	table.PrintWrapped(w, "hosts    ", listText(g.Hosts))
	table.PrintWrapped(w, "guests   ", guests)
	for _, note := range groupNotes(g) {
		table.PrintWrapped(w, "note     ", note)
	}
	if len(g.Foreign) == 0 {
		return nil
	}
	if _, err := fmt.Fprint(w, "\nThese non-member jobs continue, but cannot be extended or start here again:\n"); err != nil {
		return err
	}
	for _, j := range g.Foreign {
		table.PrintWrapped(w, "  ", human.Clean(foreignText(j, now)))
		stop := "rc kill " + j.ID
		if j.Service != "" {
			stop = "rc service stop " + j.Service
		}
		if _, err := fmt.Fprintf(w, "    End it now: %s\n", human.Clean(stop)); err != nil {
			return err
		}
	}
	return nil
}

func groupNotes(g *wire.Group) (notes []string) {
	if len(g.NotJoined) > 0 {
		notes = append(notes, "not joined, or retired: "+listText(g.NotJoined)+"; check the spelling with: rc hosts")
	}
	if len(g.WithoutToken) > 0 {
		notes = append(notes, withoutToken(g.WithoutToken...))
	}
	if len(g.Members) == 0 && g.Claim == "" && len(g.Hosts) > 0 {
		notes = append(notes, "the group has no members, so no user can run an ordinary job on its hosts")
	}
	return notes
}

func withoutToken(names ...string) string {
	return "no token exists for " + listText(names) + "; check the spelling with: rc token list"
}

// QuotaNotes returns the notes for a quota or a limit of a user who has no token.
func QuotaNotes(user string, people []string, groups []wire.Group) []string {
	if slices.Contains(people, user) {
		return nil
	}
	hint := "limits apply to individual users"
	group := closestGroup(user, groups)
	person := slices.IndexFunc(people, func(name string) bool { return strings.EqualFold(name, user) })
	switch {
	case group >= 0:
		hint += ", and " + groups[group].Name + " is a group; set one for each member"
	case person >= 0:
		hint += ", and names are case-sensitive; did you mean " + people[person] + "?"
	case strings.ContainsAny(user, ", "):
		hint += "; set one for each name"
	}
	return []string{withoutToken(user), human.Clean(hint)}
}

// closestGroup returns the index of the group with a name, else of one whose name differs only in case, or -1.
func closestGroup(name string, groups []wire.Group) int {
	if i := slices.IndexFunc(groups, func(g wire.Group) bool { return g.Name == name }); i >= 0 {
		return i
	}
	return slices.IndexFunc(groups, func(g wire.Group) bool { return strings.EqualFold(g.Name, name) })
}

// SimilarGroupNote returns a note if a group is new, and its name differs only in case from one of the groups
// that existed before. Otherwise it returns "".
func SimilarGroupNote(name string, groups []wire.Group) string {
	i := closestGroup(name, groups)
	if i < 0 || groups[i].Name == name {
		return ""
	}
	return human.Clean(fmt.Sprintf("%s and %s are two groups; if you meant %[2]s, remove this one: rc group rm %[1]s", name, groups[i].Name))
}

// foreignText describes a foreign job and what ends it.
func foreignText(j wire.ForeignJob, now time.Time) string {
	what := j.Kind + " " + j.ID
	if j.Service != "" {
		what = "service " + j.Service + " (" + j.ID + ")"
	}
	var ends []string
	if j.EndsBy != nil {
		ends = append(ends, "reaches its time limit in "+human.Duration(j.EndsBy.Sub(now)))
	}
	if j.Preemptible {
		ends = append(ends, "is stopped when a member needs its devices")
	}
	if j.YieldAfterSeconds > 0 {
		ends = append(ends, "yields to a member's job after "+model.FormatDuration(time.Duration(j.YieldAfterSeconds)*time.Second)+" without a request")
	}
	return fmt.Sprintf("%s's %s on %s %s", j.Submitter, what, j.Host, cmp.Or(strings.Join(ends, ", or "), "has no time limit"))
}
