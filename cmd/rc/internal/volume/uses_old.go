package volume

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"rcd/internal/volumedir"
	"rcd/model"
	"rcd/wire"
)

// usesOnOldCluster approximates usesOf for controllers before version 0.10. Their job list shows the
// volumes of the user's own jobs. Version 0.9 also reports a few uses, without owners or states, for
// each volume that a host lists.
func (s *Session) usesOnOldCluster(ctx context.Context, v model.Volume) (found uses, _ error) {
	state, err := s.Cluster.Client.State(ctx)
	if err != nil {
		return nil, err
	}
	for _, j := range slices.Concat(state.Jobs, state.Queued) {
		for _, mounted := range j.Volumes {
			if overlaps(v, mounted) {
				found = append(found, useByJob(&j, mounted))
			}
		}
	}
	rows, err := s.listStored(ctx, false)
	if isOldController(err) {
		return found, nil
	} else if err != nil {
		return nil, err
	}
	services, err := s.Cluster.Client.Services(ctx)
	if err != nil {
		return nil, err
	}
	for _, r := range rows {
		if !r.isCurrent() || r.VolumeDir != v.Dir {
			continue
		}
		for _, user := range r.UsedBy {
			use := wire.VolumeUse{VolumeUser: user, State: wire.UseRunning}
			if at := slices.IndexFunc(services, func(service wire.Service) bool { return service.Name == user.Service }); at >= 0 {
				use.State = services[at].State
			}
			if !slices.ContainsFunc(found, func(known wire.VolumeUse) bool { return known.VolumeUser == user }) {
				found = append(found, use)
			}
		}
	}
	return found, nil
}

// overlaps reports whether a job's volume gives access to files of v.
func overlaps(v, mounted model.Volume) bool {
	if volumedir.IsManaged(v.Dir) { // on any host, because hosts can share a home
		return volumedir.Overlaps(v.Dir, mounted.Dir)
	}
	nested := isAtOrBelow(mounted.Dir, v.Dir) || isAtOrBelow(v.Dir, mounted.Dir)
	return nested && slices.ContainsFunc(v.Hosts, mounted.IsOn)
}

func useByJob(j *wire.Job, mounted model.Volume) wire.VolumeUse {
	use := wire.VolumeUse{VolumeUser: wire.VolumeUser{Job: cmp.Or(j.Array, j.ID)}, State: wire.UseQueued, Hosts: mounted.Hosts, ForService: j.Service}
	switch {
	case j.State == model.JobRunning.String():
		host, _, _ := strings.Cut(j.DeviceID, ":")
		use.State, use.Hosts = wire.UseRunning, []string{host}
	case len(j.EarlierAttempts) > 0:
		use.State = wire.UseRequeued
	}
	return use
}
