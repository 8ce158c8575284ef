package api

import (
	"context"
	"slices"
	"time"

	"rcd/model"
)

// Heartbeats are not in the Raft log, so the stored time of a host's last contact can be far too old.
// It is updated when the host registers or reconnects, and when a leader that has heard from the host
// marks it as unreachable. If the leader and the host fail together, the true time survives only in
// the memory of the other controllers (ReadInfo.Contacts).

// contactPrecision is the largest uncertainty with which the time of a host's last contact is still
// reported as known.
const contactPrecision = 5 * time.Second

// lastContactOf returns the cluster time of the last recorded contact with a host. It is the latest
// time known to the leader, this controller or the host's row in the lease table. If known is
// false, the actual last contact may have been much later.
func (v *view) lastContactOf(host string) (last time.Time, known bool) {
	agent := v.Agent(host)
	if agent == nil {
		return time.UnixMilli(0), false
	}
	last = time.UnixMilli(agent.LastContactMS)
	ago, reported := v.info.Contacts[host]
	if reported && v.now.Add(-ago).After(last) {
		last = v.now.Add(-ago)
	}
	return last, reported || v.latestPossibleContact(agent).Sub(last) <= contactPrecision
}

// latestPossibleContact returns an upper bound for the time of the last contact with a host.
func (v *view) latestPossibleContact(a *model.Agent) time.Time {
	if !a.Silent {
		return v.now
	}
	return time.UnixMilli(v.TimeBefore(v.NowMS(), v.UptimeMS()-a.ContactUptimeMS))
}

// unreachableSince returns the most recent contact with any of the hosts, or nil if that is unknown.
func (v *view) unreachableSince(hosts ...string) *time.Time {
	var since, possible time.Time
	for _, host := range hosts {
		last, known := v.lastContactOf(host)
		if bound := v.latestPossibleContact(v.Agent(host)); !known && bound.After(possible) {
			possible = bound
		}
		if known && last.After(since) {
			since = last
		}
	}
	if since.IsZero() || possible.After(since) {
		return nil
	}
	return new(since.UTC().Truncate(time.Second))
}

// onUnreachableHost reports whether a job is active on a host that is not in contact.
func (v *view) onUnreachableHost(job *model.Job) bool {
	agent := v.Agent(job.Host)
	return agent != nil && agent.Silent && job.State.Active()
}

// noContactSince returns the values of wire.JobView.NoContactSince and LastContactUnknown.
func (v *view) noContactSince(job *model.Job) (since *time.Time, unknown bool) {
	if !v.onUnreachableHost(job) {
		return nil, false
	}
	if since := v.unreachableSince(job.Host); since != nil {
		return since, false
	}
	return new(v.latestPossibleContact(v.Agent(job.Host)).UTC().Truncate(time.Second)), true
}

// addContacts adds the hosts' last contact times to v, but only if one of the job's hosts is
// unreachable. Job reads are frequent, so they normally skip the cost of listing all hosts.
func (s *server) addContacts(ctx context.Context, v *view, job *model.Job) {
	if !v.onUnreachableHost(job) && !slices.ContainsFunc(v.Ranks(job), v.onUnreachableHost) {
		return
	}
	// After an error, the time of the last contact may be reported as unknown.
	if _, info, err := s.backend.Read(ctx, ReadOptions{Stale: true, Contacts: true}); err == nil {
		v.info.Contacts, v.info.ContactsAge = info.Contacts, info.ContactsAge
	}
}
