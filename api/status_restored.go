package api

import (
	"slices"

	"rcd/model"
	"rcd/wire"
)

// withAbsentHosts reports, as a single problem, the hosts that have not connected since a lost
// cluster was restored from a backup. These hosts are probably still running jobs, so it drops
// their individual problems, which would suggest retiring them.
func (v *view) withAbsentHosts(problems []wire.Problem, own func(*model.Agent) bool) []wire.Problem {
	if v.Cluster() == "" {
		return problems
	}
	var hosts []string
	last := ". Use rc retire only for a host that is permanently lost"
	for _, a := range v.Agents() {
		if a.Silent && a.Instance == "" { // a restore clears Instance
			hosts = append(hosts, a.Host)
			if own(a) {
				last = ""
			}
		}
	}
	if hosts == nil {
		return problems
	}
	problems = slices.DeleteFunc(problems, func(p wire.Problem) bool { return p.Code == wire.ProblemHostSilent && slices.Contains(hosts, p.Host) })
	return append(problems, wire.Problem{
		Code: "hosts_absent_after_restore", Command: "rc ca --pin",
		Message: areNamed(hosts) + " still disconnected after the backup was restored. Jobs may still be running there. " +
			"If rc ca rotate ran after that backup was taken, the agents reject this cluster: set ca_pin in their agent.yaml to the output of rc ca --pin, and restart them. " +
			"Otherwise, check the controller addresses in agent.yaml" + last,
	})
}
