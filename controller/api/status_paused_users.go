package api

import (
	"cmp"
	"maps"
	"slices"

	"rcd/controller/api/auth"
	"rcd/internal/text/steps"
	"rcd/model"
	"rcd/wire"
)

// pausedUserProblems returns a problem for each user whose jobs some reachable hosts do not take,
// because of the user's unfetched results. The users who have the most on some host come first.
func (v *view) pausedUserProblems() []wire.Problem {
	hosts := map[string][]string{} // by user
	for _, a := range v.Agents() {
		if a.Silent {
			continue
		}
		for _, user := range v.PausedUsers(a.Host) {
			hosts[user] = append(hosts[user], a.Host)
		}
	}
	var largest, others []wire.Problem
	for _, user := range slices.Sorted(maps.Keys(hosts)) {
		names := hosts[user]
		p := wire.Problem{Code: wire.ProblemUserPaused, Subject: user, Hosts: model.ListHosts(names...), Command: steps.ListUnfetchedOf(user).Command()}
		disks := "the disks of " + firstNamed(names)
		if len(names) == 1 {
			disks, p.Host = "the disk of "+names[0], names[0]
		}
		hasMost := func(host string) bool { return cmp.Or(v.MostUnfetched(host), user) == user }
		if slices.ContainsFunc(names, hasMost) {
			largest = append(largest, stated(p, user+"'s unfetched results fill "+disks,
				", so "+user+"'s jobs with files do not start there until "+user+" fetches or deletes some"))
			continue
		}
		others = append(others, stated(p, user+"'s jobs with files do not start on "+firstNamed(names),
			", because "+user+"'s unfetched results exceed the space that "+v.MostUnfetched(names[0])+"'s have left"))
	}
	return append(largest, others...)
}

// unfetchedListFor returns the command with which a caller can look into a user's unfetched results,
// and whose results it lists. It returns "" if there is none.
func unfetchedListFor(who auth.Identity, user string) (command, whose string) {
	isClient := who.Role == model.RoleClient
	switch {
	case who.Role == model.RoleAdmin, isClient && who.Name == user:
		return steps.ListUnfetchedOf(user).Command(), user + "'s"
	case isClient && who.Name == "": // it may be anybody's token, and --user works only for that user
		return steps.ListUnfetched.Command(), "your"
	}
	return "", ""
}

// offerUnfetchedLists gives the problems of paused users the commands that the caller may run.
func offerUnfetchedLists(problems []wire.Problem, who auth.Identity) {
	for i, p := range problems {
		if p.Code == wire.ProblemUserPaused {
			problems[i].Command, _ = unfetchedListFor(who, p.Subject)
		}
	}
}

// unfetchedAdvice returns the end of a wait reason: the command for the first of the users whose
// results the caller may list. It returns "" if there is none.
func unfetchedAdvice(who auth.Identity, users []string) string {
	for _, user := range users {
		if command, whose := unfetchedListFor(who, user); command != "" {
			return " (to list " + whose + " results: " + command + ")" // a period would join the name
		}
	}
	return ""
}
