package api

import (
	"context"
	"fmt"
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

// drainRack is drain for all hosts of a rack, in one command.
func (s *server) drainRack(ctx context.Context, c *call, in wire.DrainRequest) (any, error) {
	return s.proposeDrain(ctx, c, in, &command.HostDrain{Rack: c.target})
}

// undrainRack is undrain for all hosts of a rack.
func (s *server) undrainRack(ctx context.Context, c *call) (any, error) {
	_, err := s.propose(ctx, c, &command.HostDrain{Rack: c.target, Off: true})
	return nil, err
}

// groupByRack replaces the problems that the loss of a rack causes by one for each rack, which comes
// first. A single silent host counts as a rack only together with a controller.
func (v *view) groupByRack(problems []wire.Problem, peers []wire.RaftPeer) []wire.Problem {
	if !slices.ContainsFunc(problems, func(p wire.Problem) bool { return p.Code == wire.ProblemHostSilent }) {
		return problems
	}
	gone := map[string][]string{} // unreachable controllers by rack
	for _, p := range peers {
		if !p.Reachable && p.Halted == "" {
			gone[p.Rack] = append(gone[p.Rack], p.ID)
		}
	}
	racks := slices.DeleteFunc(v.Racks(), func(r fsm.Rack) bool {
		alone := len(r.Hosts) == 1 && r.Hosts[0].Silent
		return !r.Silent() && (!alone || gone[r.Name] == nil)
	})
	var grouped []wire.Problem
	for _, r := range racks {
		hosts := r.SilentHosts()
		var parts []wire.ProblemPart
		problems = slices.DeleteFunc(problems, func(p wire.Problem) bool {
			isPart := p.Code == wire.ProblemHostSilent && slices.Contains(hosts, p.Host) ||
				p.Code == wire.ProblemUnreachable && slices.Contains(gone[r.Name], p.Controller) ||
				p.Code == wire.AlarmWriteOffWithheld && v.OneRackIsSilent() && r.Silent() // otherwise the network is the likely cause
			if isPart {
				parts = append(parts, wire.ProblemPart{Code: p.Code, Host: p.Host, Controller: p.Controller})
			}
			return isPart
		})
		grouped = append(grouped, v.rackProblem(r, gone[r.Name], parts))
	}
	return append(grouped, problems...)
}

// rackProblem describes a silent rack with its unreachable controllers.
func (v *view) rackProblem(r fsm.Rack, controllers []string, parts []wire.ProblemPart) wire.Problem {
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
	withheld := slices.ContainsFunc(parts, func(p wire.ProblemPart) bool { return p.Code == wire.AlarmWriteOffWithheld })
	if withheld && !v.Settings().MassPermit {
		text += ". Its jobs are not retried elsewhere, because so many hosts are silent; if it stays down, run rc settings mass_permit 1"
	}
	return wire.Problem{Code: wire.ProblemRackSilent, Message: text, Command: "rc hosts", Since: &since, Rack: r.Name, Parts: parts}
}

// repeatsRack reports whether an event is the start or the end of a quarantine that the events of a silent
// rack describe.
func (v *view) repeatsRack(r *eventlog.Record) bool {
	a := v.Agent(r.Host)
	return a != nil && a.SilentRack != "" && r.Device != "" && r.Reason == model.ReasonWorkerLost.String()
}
