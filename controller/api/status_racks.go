package api

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"rcd/controller/api/eventlog"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// groupByRack adds one problem for each unreachable rack to the front of problems, and sets PartOf
// to the rack's name on the existing problems that its outage explains. A rack with a single host
// counts as unreachable only if a controller in that rack is unreachable too.
func (v *view) groupByRack(problems []wire.Problem, peers []wire.RaftPeer) []wire.Problem {
	if !slices.ContainsFunc(problems, func(p wire.Problem) bool { return p.Code == wire.ProblemHostSilent }) {
		return problems
	}
	gone := map[string][]string{} // unreachable controllers by model.RackKey
	for _, p := range peers {
		if !p.Reachable && p.Halted == "" {
			key := model.RackKey(p.Rack)
			gone[key] = append(gone[key], p.ID)
		}
	}
	racks := slices.DeleteFunc(v.Racks(), func(r fsm.Rack) bool {
		alone := len(r.Hosts) == 1 && r.Hosts[0].Silent
		return !r.Silent() && (!alone || gone[model.RackKey(r.Name)] == nil)
	})
	var grouped []wire.Problem
	for _, r := range racks {
		hosts, controllers := r.SilentHosts(), gone[model.RackKey(r.Name)]
		withheld := false
		for i, p := range problems {
			isPart := false
			switch p.Code {
			case wire.ProblemHostSilent:
				isPart = slices.Contains(hosts, p.Host)
			case wire.ProblemUnreachable:
				isPart = slices.Contains(controllers, p.Controller)
			case wire.AlarmWriteOffWithheld:
				// This alarm says that many hosts are unreachable. Blame the rack only if it is the
				// only one affected. Otherwise the network is the likely cause.
				isPart = v.OneRackIsSilent() && r.Silent()
			}
			if isPart {
				problems[i].PartOf, withheld = r.Name, withheld || p.Code == wire.AlarmWriteOffWithheld
			}
		}
		grouped = append(grouped, v.rackProblem(r, controllers, withheld))
	}
	return append(grouped, problems...)
}

// rackProblem describes an unreachable rack and its unreachable controllers. withheld means that so
// many hosts are unreachable that rc is not treating them as failed.
func (v *view) rackProblem(r fsm.Rack, controllers []string, withheld bool) wire.Problem {
	hosts := r.SilentHosts()
	// Date the outage from the latest contact with any host, because one host may have failed long
	// before the rest of the rack.
	since := v.unreachableSince(hosts...)
	jobs, drained := 0, true
	for _, host := range hosts {
		jobs += len(v.LiveJobsOn(host))
		drained = drained && v.Agent(host).Drain != nil
	}

	text := ": rc has lost contact with "
	if len(controllers) > 0 {
		text += "controller " + strings.Join(controllers, ", controller ") + " and "
	}
	switch len(hosts) {
	case 1:
		text += "host " + hosts[0]
	case len(r.Hosts):
		text += fmt.Sprintf("all %d hosts (%s)", len(hosts), firstNamed(hosts))
	default:
		text += fmt.Sprintf("%d of %d hosts (%s)", len(hosts), len(r.Hosts), firstNamed(hosts))
	}
	if jobs > 0 {
		text += fmt.Sprintf(", where %s may still be running", textfmt.Count(jobs, "job"))
	}
	next := "Check the rack's power and network"
	if drained {
		next = "Its hosts are drained, so check the rack's power and network when the maintenance is over"
	}
	p := wire.Problem{Code: wire.ProblemRackSilent, Command: "rc hosts", Since: since, Rack: r.Name, Hosts: model.ListHosts(hosts...)}
	if withheld && !v.Settings().MassPermit {
		next += "; rc retries no jobs elsewhere until you set mass_permit"
		p.Alternatives = permitMassLoss()
	}
	return stated(p, "rack "+r.Name+" is unreachable", text+". "+next)
}

// permitMassLoss suggests the setting that lets rc treat many unreachable hosts as failed at once.
func permitMassLoss() []wire.Alternative {
	return []wire.Alternative{{When: "Only if the hosts are really down, to treat them as failed", Command: "rc settings mass_permit 1"}}
}

// offerMassPermit adds a suggestion to the alarm about many unreachable hosts: to set mass_permit,
// which lets rc treat them all as failed. It does nothing if that is already set.
func (v *view) offerMassPermit(problems []wire.Problem) {
	for i, p := range problems {
		if p.Code == wire.AlarmWriteOffWithheld && !v.Settings().MassPermit {
			problems[i].Alternatives = permitMassLoss()
		}
	}
}

// repeatsRack reports whether rc status can omit an event because it already reports the outage of
// a whole rack. That is the case if the event concerns a device in that rack, and its reason is
// lost contact with the device's host.
func (v *view) repeatsRack(r *eventlog.Record) bool {
	a := v.Agent(r.Host)
	return a != nil && a.SilentRack != "" && r.Device != "" && r.Reason == model.ReasonWorkerLost.String()
}

// rackNameProblems reports rack names that look like different spellings of the same name.
func (v *view) rackNameProblems(peers []wire.RaftPeer) (problems []wire.Problem) {
	users := map[string][]string{} // hosts and controllers by the name of their rack
	for _, a := range v.Agents() {
		name := v.RackOf(a.Host)
		users[name] = append(users[name], a.Host)
	}
	for _, p := range peers {
		users[p.Rack] = append(users[p.Rack], "controller "+p.ID)
	}
	delete(users, "")
	similar := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(users)) {
		key := model.RoughRackKey(name)
		similar[key] = append(similar[key], name)
	}
	for _, key := range slices.Sorted(maps.Keys(similar)) {
		names := similar[key]
		if len(names) == 1 {
			continue
		}
		var parts []string
		for _, name := range names {
			parts = append(parts, fmt.Sprintf("%.64q (%s)", name, firstNamed(users[name])))
		}
		effect := "count as one rack. Use one spelling, or rename one if they are different racks"
		if v.FeatureLevel() < command.LevelResults || slices.ContainsFunc(names, func(name string) bool { return !model.SameRack(name, names[0]) }) {
			effect = "are similar, but do not all count as one rack. If they are the same rack, use one spelling"
		}
		problems = append(problems, stated(wire.Problem{Code: wire.ProblemRackNames, Command: "rc hosts"},
			"rack names are nearly identical", ": "+series(parts, "and")+" "+effect))
	}
	return problems
}
