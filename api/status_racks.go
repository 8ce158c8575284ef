package api

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"rcd/api/internal/eventlog"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/textfmt"
	"rcd/model"
	"rcd/wire"
)

// groupByRack marks the problems that the loss of a rack causes as parts of one for that rack, which comes
// first. A single silent host counts as a rack only together with a controller.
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
				isPart = v.OneRackIsSilent() && r.Silent() // otherwise the network is the likely cause
			}
			if isPart {
				problems[i].PartOf, withheld = r.Name, withheld || p.Code == wire.AlarmWriteOffWithheld
			}
		}
		grouped = append(grouped, v.rackProblem(r, controllers, withheld))
	}
	return append(grouped, problems...)
}

// rackProblem describes a silent rack with its unreachable controllers. withheld: its hosts are not written off.
func (v *view) rackProblem(r fsm.Rack, controllers []string, withheld bool) wire.Problem {
	hosts := r.SilentHosts()
	var since time.Time // the latest, because one host may have failed long before
	jobs, drained := 0, true
	for _, host := range hosts {
		if contact := v.lastContactOf(host); contact.After(since) {
			since = contact
		}
		jobs += len(v.LiveJobsOn(host))
		drained = drained && v.Agent(host).Drain != nil
	}
	since = since.UTC().Truncate(time.Second)

	text := fmt.Sprintf("rack %s is silent: no contact with ", r.Name)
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
		text += fmt.Sprintf("; %s may still run there", textfmt.Count(jobs, "job"))
	}
	if drained {
		text += "; it is drained"
	}
	text += "; check the power and the network of the rack"
	if withheld && !v.Settings().MassPermit {
		text += ". Its jobs are not retried elsewhere, because so many hosts are silent; if it stays down, run rc settings mass_permit 1"
	}
	return wire.Problem{Code: wire.ProblemRackSilent, Message: text, Command: "rc hosts", Since: &since, Rack: r.Name}
}

// repeatsRack reports whether an event is the start or the end of a quarantine that the events of a silent
// rack describe.
func (v *view) repeatsRack(r *eventlog.Record) bool {
	a := v.Agent(r.Host)
	return a != nil && a.SilentRack != "" && r.Device != "" && r.Reason == model.ReasonWorkerLost.String()
}

// rackNameProblems reports the names of racks that differ only in their spelling.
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
		effect := "count as one rack; write them alike, or rename one if they are different racks"
		if v.FeatureLevel() < command.LevelResults || slices.ContainsFunc(names, func(name string) bool { return !model.SameRack(name, names[0]) }) {
			effect = "are nearly equal, but do not all count as one rack; if they are one rack, write them alike"
		}
		problems = append(problems, wire.Problem{
			Code: wire.ProblemRackNames, Message: "the names " + series(parts, "and") + " " + effect, Command: "rc hosts",
		})
	}
	return problems
}
