package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"rcd/model"
	"rcd/wire"
)

// Findings are the problems that make rc status fail, without those that have webhooks of their own.
type Findings struct {
	// Problems has Posted set where another webhook has reported the begin, and none would report the end.
	Problems []model.Problem
	// Silent has the controllers that do not work, and the hosts without contact. Their other problems cannot be seen, but may last.
	Silent map[string]bool
	// All contains every problem of rc status, including those that Problems omits.
	All []wire.Problem
}

// NewFinder returns a function that finds the present problems. It fails without a leader.
func NewFinder(config Config, backend Backend) func(context.Context) (Findings, error) {
	return newServer(config, backend).findings
}

func (s *server) findings(ctx context.Context) (Findings, error) {
	peers, err := s.peersOfMember(ctx, "no status")
	if err != nil {
		return Findings{}, err
	}
	v, err := s.viewWithin(ctx, statusWithin, ReadOptions{Contacts: true})
	if err != nil {
		return Findings{}, err
	}
	status := wire.Status{Controllers: wire.QuorumOf(peers, "")}
	s.addProblems(ctx, &status, v, peers)
	out := Findings{Problems: v.unableFindings(), Silent: map[string]bool{}, All: status.Problems}
	for _, p := range peers {
		out.Silent[p.ID] = !p.Working()
	}
	for _, p := range status.Problems {
		subject := subjectOf(p)
		if p.Code == wire.ProblemHostSilent {
			out.Silent[subject] = true
		}
		if !p.Minor() && !v.isCovered(p) {
			out.Problems = append(out.Problems, model.Problem{Code: p.Code, Subject: subject, Message: p.Message, Command: p.Command})
		}
	}
	out.Problems = append(out.Problems, v.quarantineFindings(out.Silent)...)
	return out, nil
}

// subjectOf returns model.Problem.Subject, which must not change while a problem lasts.
func subjectOf(p wire.Problem) string {
	if p.Code == wire.AlarmHostDisk { // it loses its Host when the disk of a second host fills up
		return ""
	}
	return cmp.Or(strings.TrimSpace(p.Controller+" "+p.Peer), p.Host, p.Service)
}

// isCovered reports whether another webhook or finding stands for a problem.
func (v *view) isCovered(p wire.Problem) bool {
	if p.PartOf != "" && p.Code != wire.ProblemUnreachable { // rack_silent names only hosts
		for _, rack := range v.SilentRacks() {
			if rack.Name == p.PartOf {
				return true
			}
		}
	}
	if p.Code == wire.ProblemHostSilent { // worker_lost needs a device that was in service
		return slices.ContainsFunc(v.DevicesOn(p.Host), func(d *model.Device) bool {
			return !d.IsSlot() && (d.State != model.DeviceUnhealthy || d.Reason == model.ReasonWorkerLost)
		})
	}
	return p.Code == wire.ProblemRackSilent || p.Code == wire.ProblemQuarantined || p.Code == wire.ProblemHostUnable
}

// quarantineFindings has a problem for each device, because the groups of deviceProblems change while they last.
func (v *view) quarantineFindings(silent map[string]bool) (out []model.Problem) {
	for _, d := range slices.Concat(v.Devices(), v.Slots()) {
		hostUnreachable := d.Reason == model.ReasonWorkerLost && silent[d.Host]
		if d.State != model.DeviceUnhealthy || hostUnreachable {
			continue
		}
		posted := !d.IsSlot() && (d.Reason == model.ReasonFault || d.Reason == model.ReasonLeaseExpired || d.Reason == model.ReasonWorkerLost)
		if posted && d.Reason == model.ReasonFault && v.returnsByItself(d) {
			continue // device_recovered reports the end
		}
		out = append(out, model.Problem{
			Code: wire.ProblemQuarantined, Subject: d.ID, Command: "rc describe " + d.ID, Posted: posted,
			Message: d.ID + " is out of service: " + cmp.Or(d.Detail, d.Reason.String()),
		})
	}
	return out
}

// unableFindings has a problem for each host, for the same reason.
func (v *view) unableFindings() (out []model.Problem) {
	for _, h := range v.UnableHosts() {
		var causes []string
		for _, n := range wireInabilities(h.Inabilities) {
			causes = append(causes, fmt.Sprintf("%s: %s", n.Jobs(), n.Text()))
		}
		out = append(out, model.Problem{
			Code: wire.ProblemHostUnable, Subject: h.Host, Message: "host " + h.Host + " cannot run " + strings.Join(causes, ". It also cannot run "), Command: "rc hosts",
		})
	}
	return out
}
