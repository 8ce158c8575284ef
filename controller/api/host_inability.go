package api

import (
	"slices"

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
// jobs. Hosts with the same cause are reported as one problem. others are the problems found so
// far, which include the alarms.
func (v *view) unableProblems(others []wire.Problem) (out []wire.Problem) {
	hosts := map[wire.Inability][]string{}
	var causes []wire.Inability // in the order of the hosts
	for _, h := range v.UnableHosts() {
		for _, n := range wireInabilities(h.Inabilities) {
			if hasDiskAlarm(h.Host, n, others) {
				p := unableProblem(n, []string{h.Host})
				p.PartOf = h.Host
				out = append(out, p)
				continue
			}
			if hosts[n] == nil {
				causes = append(causes, n)
			}
			hosts[n] = append(hosts[n], h.Host)
		}
	}
	for _, n := range causes {
		out = append(out, unableProblem(n, hosts[n]))
	}
	return out
}

func unableProblem(n wire.Inability, names []string) wire.Problem {
	p := wire.Problem{Code: wire.ProblemHostUnable, Command: "rc hosts", Hosts: model.ListHosts(names...), ReturnsByItself: true}
	subject := "hosts " + firstNamed(names)
	if len(names) == 1 {
		subject, p.Host = "host "+names[0], names[0]
	}
	return stated(p, subject+" cannot run "+n.Jobs(), ": "+n.Text()+". rc notices automatically when this is fixed")
}

// hasDiskAlarm reports whether a host's inability is a lack of disk space that one of the problems
// already reports.
func hasDiskAlarm(host string, n wire.Inability, problems []wire.Problem) bool {
	return n.Ability == model.AbilityFiles.String() && slices.ContainsFunc(problems, func(p wire.Problem) bool {
		return p.Code == wire.AlarmHostDisk && slices.Contains(p.Hosts.Names(), host)
	})
}
