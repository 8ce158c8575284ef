package api

import (
	"net/http"
	"slices"
	"time"

	"rcd/controller/api/auth"
	"rcd/model"
	"rcd/wire"
)

// listHosts lists the device hosts by name.
func (v *view) listHosts(*http.Request, auth.Identity) (any, error) {
	out := []wire.Host{}
	for _, a := range v.Agents() {
		out = append(out, v.hostView(a))
	}
	return out, nil
}

func (v *view) hostView(a *model.Agent) wire.Host {
	contact, known := v.lastContactOf(a.Host)
	out := wire.Host{Name: a.Host, Rack: v.RackOf(a.Host), Group: v.groupName(a.Host), LastContactAt: contact.UTC().Truncate(time.Second), Through: v.info.Through[a.Host], ClockMS: v.info.Clocks[a.Host].Milliseconds(), Devices: []string{}, Jobs: []string{}, Drain: v.drainOf(a.Host, a.Drain), Version: v.agentVersion(a.Host)}
	for _, d := range v.DevicesOn(a.Host) {
		if !d.Absent {
			if !d.IsSlot() {
				out.Devices = append(out.Devices, d.ID)
			}
			if d.IsPart() {
				out.Parts++
			}
			if shares, ok := d.Label(model.SharesLabel); ok {
				out.Shares = shares
			}
			if kind := string(d.Account()); kind != "" && !slices.Contains(out.Accounts, kind) {
				out.Accounts = append(out.Accounts, kind)
			}
			if process := usedOutside(d); process != "" {
				out.UsedOutside = append(out.UsedOutside, wire.OutsideUse{DeviceID: d.ID, Process: process, Full: v.IsFull(d)})
			}
		}
	}
	slices.Sort(out.Accounts)
	for _, j := range v.LiveJobsOn(a.Host) {
		if j != nil && j.Kind != model.KindCopy {
			out.Jobs = append(out.Jobs, j.ID())
		}
	}
	out.LastContactUnknown = !known
	if a.Silent {
		out.Refusal = v.info.Refusals[a.Host].Message
	}
	out.Cannot = wireInabilities(v.Inabilities(a.Host))
	out.State = v.hostState(a, contact, len(out.Jobs))
	if out.State == wire.HostDrained && len(out.Drain.Pending().Uploading) > 0 {
		out.State = wire.HostDraining
	}
	return out
}

// sharesAccount reports whether jobs of other users run in the account of a job, on any of its hosts.
func (v *view) sharesAccount(job *model.Job) bool {
	ranks := []*model.Job{job}
	if job.Hosts > 1 {
		ranks = v.Ranks(job)
	}
	for _, rank := range ranks {
		for _, id := range rank.Devices {
			if d := v.Device(id); d != nil && d.Account().Shared(job.Account() != "") {
				return true
			}
		}
	}
	return false
}

// agentVersion returns the version of the agent of a host, or "" if it is not known.
func (v *view) agentVersion(host string) string {
	for _, d := range v.DevicesOn(host) {
		if version, ok := d.Label(model.VersionLabel); ok {
			return version
		}
	}
	return ""
}

// hostState returns the state of a host with a number of jobs. Without a leader, no controller knows the
// contacts of all others, so a host without contact here may be reachable.
func (v *view) hostState(a *model.Agent, contact time.Time, jobs int) wire.HostState {
	silent := a.Silent
	if v.info.Leader == "" {
		silent = v.now.Sub(contact).Milliseconds() > v.Settings().UnknownSilenceMS
	}
	switch {
	case silent && !a.Silent:
		return wire.HostUnknown
	case silent:
		return wire.HostUnreachable
	case a.Drain == nil:
		return wire.HostReady
	case jobs > 0:
		return wire.HostDraining
	}
	return wire.HostDrained
}
