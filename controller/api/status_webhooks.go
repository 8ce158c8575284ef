package api

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"rcd/model"
	"rcd/wire"
)

// Findings is a snapshot of the cluster's problems, from which the leader sends webhooks when a
// problem starts or ends.
type Findings struct {
	// Problems lists low disks and the problems that make rc status fail, except those that have
	// their own kind of webhook. If another webhook reports only a problem's start, the problem is
	// listed with Posted set, so that its end is reported too.
	Problems []model.Problem
	// Silent is true for the names of failed controllers and unreachable hosts. Any other problem
	// on such a machine cannot be observed, so its absence does not mean that it has ended.
	Silent map[string]bool
	// All contains every problem of rc status, including those that Problems omits.
	All []wire.Problem
}

// NewFinder returns a function that lists the current problems. The function fails without a
// leader.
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
	out := Findings{Problems: v.unableFindings(status.Problems), Silent: map[string]bool{}, All: status.Problems}
	for _, p := range peers {
		out.Silent[p.ID] = !p.Working()
	}
	for _, p := range status.Problems {
		subject := subjectOf(p)
		if p.Code == wire.ProblemHostSilent {
			out.Silent[subject] = true
		}
		// Low disk space is the only minor problem that triggers a webhook, as an early warning.
		announced := !p.Minor() || p.Code == wire.AlarmDiskSpace
		if announced && !v.isCovered(p) {
			out.Problems = append(out.Problems, model.Problem{
				Code: p.Code, Subject: subject, Title: p.Headline, Hosts: p.Hosts, Message: p.Message, Command: p.Command,
			})
		}
	}
	out.Problems = append(out.Problems, v.quarantineFindings(out.Silent)...)
	return out, nil
}

// subjectOf returns what a problem is about, such as a host's name. The value identifies the
// problem in webhooks, so it must not change while the problem lasts.
func subjectOf(p wire.Problem) string {
	return cmp.Or(p.Subject, strings.TrimSpace(p.Controller+" "+p.Peer), p.Host, p.Service)
}

// isCovered reports whether a problem needs no webhook of its own, because another webhook or
// problem already reports it.
func (v *view) isCovered(p wire.Problem) bool {
	// The rack_silent webhook covers the hosts in an unreachable rack, but not its controllers.
	if p.PartOf != "" && p.Code != wire.ProblemUnreachable {
		for _, rack := range v.SilentRacks() {
			if rack.Name == p.PartOf {
				return true
			}
		}
	}
	// The worker_lost webhook covers an unreachable host, but is sent only if the host had a device
	// in service.
	if p.Code == wire.ProblemHostSilent {
		return slices.ContainsFunc(v.DevicesOn(p.Host), func(d *model.Device) bool {
			return !d.IsSlot() && (d.State != model.DeviceUnhealthy || d.Reason == model.ReasonWorkerLost)
		})
	}
	return p.Code == wire.ProblemRackSilent || p.Code == wire.ProblemQuarantined || p.Code == wire.ProblemHostUnable
}

// quarantineFindings returns one problem per out-of-service device, for webhooks. Unlike
// deviceProblems, it does not group similar devices, because a group can change while the problem
// lasts and would then look like a new problem. silent is the set of unreachable hosts.
func (v *view) quarantineFindings(silent map[string]bool) (out []model.Problem) {
	for _, d := range slices.Concat(v.Devices(), v.Slots()) {
		hostUnreachable := d.Reason == model.ReasonWorkerLost && silent[d.Host]
		if d.State != model.DeviceUnhealthy || hostUnreachable {
			continue
		}
		posted := !d.IsSlot() && (d.Reason == model.ReasonFault || d.Reason == model.ReasonLeaseExpired || d.Reason == model.ReasonWorkerLost)
		if posted && d.Reason == model.ReasonFault && v.returnsByItself(d) {
			continue // the device_recovered webhook will report the end of this problem
		}
		title := d.ID + " is out of service"
		out = append(out, model.Problem{
			Code: wire.ProblemQuarantined, Subject: d.ID, Command: "rc describe " + d.ID, Posted: posted,
			Title: title, Hosts: model.ListHosts(d.Host), Message: title + ": " + cmp.Or(d.Detail, d.Reason.String()),
		})
	}
	return out
}

// unableFindings returns one problem per host that cannot run some kinds of jobs, for webhooks. It
// does not group hosts, so that a problem's Subject stays the same while the problem lasts.
func (v *view) unableFindings(problems []wire.Problem) (out []model.Problem) {
	for _, h := range v.UnableHosts() {
		var jobs, causes []string
		for _, n := range wireInabilities(h.Inabilities) {
			if !hasDiskAlarm(h.Host, n, problems) {
				jobs, causes = append(jobs, n.Jobs()), append(causes, n.Text())
			}
		}
		if causes == nil {
			continue
		}
		title := "host " + h.Host + " cannot run " + series(jobs, "or")
		out = append(out, model.Problem{
			Code: wire.ProblemHostUnable, Subject: h.Host, Command: "rc hosts",
			Title: title, Hosts: model.ListHosts(h.Host), Message: title + ": " + strings.Join(slices.Compact(causes), ". Also: "),
		})
	}
	return out
}
