package api

import (
	"maps"
	"slices"

	"rcd/model"
	"rcd/wire"
)

// pausedUserProblems returns a problem for each user whose jobs some reachable hosts do not take,
// because the user's unfetched results fill their disks.
func (v *view) pausedUserProblems() (out []wire.Problem) {
	hosts := map[string][]string{} // by user
	for _, a := range v.Agents() {
		if a.Silent {
			continue
		}
		for _, user := range v.PausedUsers(a.Host) {
			hosts[user] = append(hosts[user], a.Host)
		}
	}
	for _, user := range slices.Sorted(maps.Keys(hosts)) {
		names := hosts[user]
		p := wire.Problem{Code: wire.ProblemUserPaused, Subject: user, Hosts: model.ListHosts(names...), Command: "rc files --unfetched"}
		disks := "the disks of " + firstNamed(names)
		if len(names) == 1 {
			disks, p.Host = "the disk of "+names[0], names[0]
		}
		out = append(out, stated(p, user+"'s unfetched results fill "+disks,
			", so "+user+"'s jobs with files do not start there until "+user+" fetches or deletes some"))
	}
	return out
}
