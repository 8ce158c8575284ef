package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"rcd/client"
	"rcd/internal/textfmt"
	"rcd/internal/volumedir"
	"rcd/model"
	"rcd/wire"
)

// A job's specification contains the location of its volumes, so a job cannot follow a move. This file
// finds the jobs and services that a move would leave behind.

// maxJobsToStop limits the jobs in one message. Repeating the command names the next ones.
const maxJobsToStop = 20

// volumeUsers are the user's jobs and services that refer to a volume.
type volumeUsers struct {
	jobs     []string // the IDs of unfinished jobs and arrays
	services []string // these run, or start again automatically
	stopped  []string // these services start only on request
}

// refersTo reports whether a job can see the files of a volume, whose Dir is expanded.
func refersTo(j *wire.Job, v model.Volume) bool {
	return slices.ContainsFunc(j.Volumes, func(used model.Volume) bool {
		if volumedir.IsManaged(v.Dir) { // on any host, because hosts can share a home
			return volumedir.Overlaps(v.Dir, used.Dir)
		}
		nested := strings.HasPrefix(used.Dir+"/", v.Dir+"/") || strings.HasPrefix(v.Dir+"/", used.Dir+"/")
		return nested && slices.ContainsFunc(v.Hosts, used.IsOn)
	})
}

// jobLister is the part of client.Client that usersOf needs.
type jobLister interface {
	Services(context.Context) ([]wire.Service, error)
	Job(ctx context.Context, id string) (*wire.Job, error)
	State(context.Context) (*wire.State, error)
}

func (s *Session) usersOf(ctx context.Context, cluster jobLister, v model.Volume) (users volumeUsers, _ error) {
	services, err := cluster.Services(ctx)
	if err != nil {
		return users, err
	}
	for _, service := range services {
		if service.Owner != s.Submitter || service.Job == "" {
			continue
		}
		j, err := cluster.Job(ctx, service.Job)
		isUnknown := errors.Is(err, client.ErrNotFound) // only its job shows its volumes
		isStopped := service.State == model.ServiceStopped.String() || service.State == model.ServiceFailed.String()
		switch {
		case isUnknown && !isStopped:
			s.Warn(fmt.Sprintf("service %s may use the volume; rc cannot tell, because the cluster has deleted its last job", service.Name))
			users.services = append(users.services, service.Name)
		case isUnknown:
		case err != nil:
			return users, err
		case !refersTo(j, v):
		case isStopped:
			users.stopped = append(users.stopped, service.Name)
		default:
			users.services = append(users.services, service.Name)
		}
	}
	state, err := cluster.State(ctx)
	if err != nil {
		return users, err
	}
	for _, j := range slices.Concat(state.Jobs, state.Queued) {
		id := cmp.Or(j.Array, j.ID)
		if refersTo(&j, v) && !slices.Contains(users.services, j.Service) && !slices.Contains(users.jobs, id) && len(users.jobs) < maxJobsToStop {
			users.jobs = append(users.jobs, id)
		}
	}
	return users, nil
}

// checkNoUsers refuses to move a volume, whose Dir is expanded, while a job or service refers to it.
// It warns of the stopped services that are not in mentioned, and adds them.
func (s *Session) checkNoUsers(ctx context.Context, v model.Volume, mentioned map[string]bool) error {
	users, err := s.usersOf(ctx, s.Cluster.Client, v)
	if err != nil {
		return fmt.Errorf("check whether jobs use the volume: %w", err)
	}
	if len(users.jobs)+len(users.services) > 0 {
		return refuse("volume %q cannot move while %s", s.shown(v.Path), users.advice())
	}
	for _, name := range users.stopped {
		if !mentioned[name] {
			mentioned[name] = true
			s.Warn(fmt.Sprintf("service %s refers to the old location; to use it after the move, repeat its rc service set command", name))
		}
	}
	return nil
}

// advice names the users, and says how to stop them and how to start them again.
func (u volumeUsers) advice() string {
	names := slices.Clone(u.jobs)
	var stop, restart []string
	if len(u.jobs) > 0 {
		stop = append(stop, command(append([]string{"kill"}, u.jobs...)...))
		restart = append(restart, "submit jobs with rc again")
	}
	for _, name := range u.services {
		names = append(names, "service "+name)
		stop = append(stop, command("service", "stop", name))
	}
	if len(u.services) > 0 {
		restart = append(restart, "start services with rc service set")
	}
	steps := textfmt.Step + "Stop: " + strings.Join(stop, " && ")
	if len(u.services) == 0 {
		steps = textfmt.Step + "Wait: " + command(append([]string{"wait"}, u.jobs...)...) + steps
	}
	return fmt.Sprintf("it is in use by %s; after the move, you can %s. %s", strings.Join(names, ", "), strings.Join(restart, ", and "), steps)
}
