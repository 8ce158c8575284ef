package api

import (
	"slices"

	"rcd/model"
	"rcd/wire"
)

// withAbsentHosts reports, as a single problem, the hosts that have not connected since a lost
// cluster was restored from a backup. These hosts are probably still running jobs, so it drops
// their individual problems, which would suggest retiring them.
func (v *view) withAbsentHosts(problems []wire.Problem) []wire.Problem {
	if v.Cluster() == "" {
		return problems
	}
	var hosts []string
	for _, a := range v.Agents() {
		if a.Silent && a.Instance == "" { // a restore clears Instance
			hosts = append(hosts, a.Host)
		}
	}
	if hosts == nil {
		return problems
	}
	problems = slices.DeleteFunc(problems, func(p wire.Problem) bool { return p.Code == wire.ProblemHostSilent && slices.Contains(hosts, p.Host) })
	p := wire.Problem{Code: "hosts_absent_after_restore", Command: "rc ca --pin", Hosts: model.ListHosts(hosts...)}
	return append(problems, stated(p, "hosts have not reconnected since the restore", ": "+areNamed(hosts)+" still disconnected, and jobs may still be running there. "+
		"Check the controller addresses and ca_pin in agent.yaml (see docs/reference/monitoring.md)"))
}
