package api

import (
	"fmt"

	"rcd/model"
	"rcd/wire"
)

func wireInabilities(all []model.Inability) (out []wire.Inability) {
	for _, n := range all {
		out = append(out, wire.Inability{Ability: n.Ability.String(), Detail: n.Detail, Remedy: n.Remedy})
	}
	return out
}

// unableProblems returns the status problems for reachable hosts that cannot run some kinds of
// jobs. Hosts with the same cause are reported as one problem.
func (v *view) unableProblems() (out []wire.Problem) {
	hosts := map[wire.Inability][]string{}
	var causes []wire.Inability // in the order of the hosts
	for _, h := range v.UnableHosts() {
		for _, n := range wireInabilities(h.Inabilities) {
			if hosts[n] == nil {
				causes = append(causes, n)
			}
			hosts[n] = append(hosts[n], h.Host)
		}
	}
	for _, n := range causes {
		names := hosts[n]
		p := wire.Problem{Code: wire.ProblemHostUnable, Command: "rc hosts", ReturnsByItself: true}
		subject := "hosts " + firstNamed(names)
		if len(names) == 1 {
			subject, p.Host = "host "+names[0], names[0]
		}
		p.Message = fmt.Sprintf("%s cannot run %s: %s. rc notices automatically when this is fixed", subject, n.Jobs(), n.Text())
		out = append(out, p)
	}
	return out
}
