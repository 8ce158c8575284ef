package volume

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// This file asks the cluster who uses a volume, for every command that changes one. Only the cluster
// knows the volumes of other users' jobs.

// maxNamedUses is the maximum number of jobs and services that one message lists.
const maxNamedUses = 10

// uses lists the services and unfinished jobs that refer to a volume. A job array appears once for
// each state and list of hosts among its jobs, for example twice if some are running and the rest
// are queued.
type uses []wire.VolumeUse

// usesOf returns the jobs and services that use a volume. The caller must replace {user} in v.Dir.
// If rc created the volume, the result includes other users' jobs, and jobs on any host.
func (s *Session) usesOf(ctx context.Context, v model.Volume) (uses, error) {
	found, err := s.Cluster.Client.VolumeUses(ctx, v, s.Submitter)
	if err != nil {
		return nil, fmt.Errorf("check whether jobs use the volume: %w", err)
	}
	return found, nil
}

func (all uses) where(keep func(wire.VolumeUse) bool) uses {
	return slices.DeleteFunc(slices.Clone(all), func(u wire.VolumeUse) bool { return !keep(u) })
}

// jobs returns only the jobs, including those that services have started.
func (all uses) jobs() uses {
	return all.where(func(u wire.VolumeUse) bool { return u.Job != "" })
}

// inState returns the jobs in one of these states, such as wire.UseRunning.
func (all uses) inState(states ...string) uses {
	return all.jobs().where(func(u wire.VolumeUse) bool { return slices.Contains(states, u.State) })
}

// on returns the uses that run on one of these hosts, or may start there.
func (all uses) on(hosts []string) uses {
	return all.where(func(u wire.VolumeUse) bool { return isOn(u, hosts) })
}

func isOn(u wire.VolumeUse, hosts []string) bool {
	return slices.ContainsFunc(hosts, model.Volume{Hosts: u.Hosts}.IsOn)
}

// users returns the distinct jobs, job arrays and services in all.
func (all uses) users() (users []wire.VolumeUser) {
	for _, u := range all {
		if !slices.Contains(users, u.VolumeUser) {
			users = append(users, u.VolumeUser)
		}
	}
	return users
}

// isForeign reports whether a job or service is known to belong to somebody else.
func (s *Session) isForeign(u wire.VolumeUser) bool {
	return u.Owner != "" && u.Owner != s.Submitter
}

// nameUses lists uses for a message, as in "j-1, bob's j-2, service api".
func (s *Session) nameUses(all uses) string {
	users := all.users()
	var names []string
	for _, u := range users[:min(len(users), maxNamedUses)] {
		name := u.Job
		if u.Service != "" {
			name = "service " + u.Service
		}
		if s.isForeign(u) {
			name = u.Owner + "'s " + name
		}
		names = append(names, name)
	}
	text := strings.Join(names, ", ")
	if len(users) > maxNamedUses {
		text += fmt.Sprintf(" and %d more", len(users)-maxNamedUses)
	}
	return text
}

// stepsToEnd returns suggested commands that wait for or stop the jobs and services in all. It
// never suggests stopping another user's work. It covers at most maxNamedUses of them; repeating
// the refused command lists the rest.
func (s *Session) stepsToEnd(all uses) (steps []suggest.Step) {
	var jobs, ownJobs, owners []string
	var stop [][]string
	users := all.users()
	for _, u := range users[:min(len(users), maxNamedUses)] {
		if u.Job != "" {
			jobs = append(jobs, u.Job)
		}
		switch {
		case s.isForeign(u):
			owners = append(owners, textfmt.ShellWord(u.Owner))
		case u.Job != "":
			ownJobs = append(ownJobs, u.Job)
		default:
			stop = append(stop, command("service", "stop", u.Service))
		}
	}
	if len(jobs) == min(len(users), maxNamedUses) && !slices.ContainsFunc(all, s.isStuck) {
		steps = append(steps, suggest.RC("Wait", append([]string{"wait"}, jobs...)...))
	}
	if len(ownJobs) > 0 {
		stop = slices.Insert(stop, 0, command(append([]string{"kill"}, ownJobs...)...))
	}
	if len(stop) > 0 {
		steps = append(steps, suggest.Sequence("Stop", stop...))
	}
	if len(owners) > 0 {
		slices.Sort(owners)
		steps = append(steps, suggest.Advice("Ask "+strings.Join(slices.Compact(owners), " and ")+" to stop using the volume"))
	}
	return steps
}

// withServices replaces each job that a service has started with that service. Stopping only the
// job would not help, because the service would restart it.
func (all uses) withServices() uses {
	all = slices.Clone(all)
	for i, u := range all {
		if u.ForService != "" {
			all[i].VolumeUser = wire.VolumeUser{Service: u.ForService, Owner: u.Owner}
		}
	}
	return all
}

// deletionInUseError returns the error for an attempt to delete a volume that u, a job or service,
// still refers to.
func (s *Session) deletionInUseError(u wire.VolumeUser) error {
	message := u.Explanation()
	if s.isForeign(u) {
		foreign := uses{{VolumeUser: u}}
		message = suggest.Text("the volume is in use by " + s.nameUses(foreign)).With(s.stepsToEnd(foreign)...)
	}
	return failure.Refusal(failure.ExitFailed, wire.CodeVolumeInUse, message)
}
