package api

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"rcd/controller/api/auth"
	"rcd/fsm"
	"rcd/internal/files/volumedir"
	"rcd/model"
	"rcd/wire"
)

// This file decides which jobs and services use a volume. Clients cannot decide that, because they
// see only the volumes of their own jobs.

const (
	// maxVolumeUsers limits how many jobs and services a listing of volumes shows for each volume.
	maxVolumeUsers = 5
	// maxVolumeUses limits how many entries with the same state and hosts GET /v1/volumes:uses
	// returns. The limit is per group, so that many queued jobs cannot crowd out other uses.
	maxVolumeUses = 200
)

// volumeReferences maps each volume's Dir to the services and unfinished jobs that use it.
type volumeReferences map[string][]volumeReference

type volumeReference struct {
	volume   model.Volume
	use      wire.VolumeUse
	identity string // of the owner's token
	order    int    // services come first, then running jobs, then the queue
}

// useKey identifies a wire.VolumeUse.
type useKey struct {
	user         wire.VolumeUser
	state, hosts string
}

func keyOfUse(use wire.VolumeUse) useKey {
	return useKey{use.VolumeUser, use.State, strings.Join(use.Hosts, ",")}
}

// volumeReferences finds every service and unfinished job that mounts a volume. It includes stopped
// services, because they can start again.
func (v *view) volumeReferences() volumeReferences {
	type mount struct {
		use useKey
		dir string
	}
	all, seen := volumeReferences{}, map[mount]bool{}
	add := func(volume model.Volume, use wire.VolumeUse, identity string) {
		if key := (mount{keyOfUse(use), volume.Dir}); !seen[key] {
			seen[key] = true
			all[volume.Dir] = append(all[volume.Dir], volumeReference{volume, use, identity, len(seen)})
		}
	}
	for _, service := range v.Services() {
		user := wire.VolumeUser{Service: service.Name, Owner: service.Spec.Submitter}
		for _, volume := range service.Spec.Volumes {
			add(volume, wire.VolumeUse{VolumeUser: user, State: service.State.String(), Hosts: volume.Hosts}, service.Identity)
		}
	}
	for at := range v.Unfinished(fsm.UnfinishedFilter{}) {
		for _, volume := range at.Job.Volumes {
			add(volume, useByJob(at.Job, volume), at.Job.Identity)
		}
	}
	return all
}

// useByJob describes how an unfinished job uses one of its volumes.
func useByJob(j *model.Job, volume model.Volume) wire.VolumeUse {
	use := wire.VolumeUse{VolumeUser: wire.VolumeUser{Job: j.ID(), Owner: j.Submitter}, State: wire.UseQueued, Hosts: volume.Hosts}
	if j.InArray() {
		use.Job = model.ArrayID(j.Array)
	}
	if j.Serves != nil {
		use.ForService = j.Serves.Service
	}
	switch {
	case j.State == model.JobRunning:
		use.State, use.Hosts = wire.UseRunning, []string{j.Host}
	// RanBefore, unlike the attempt count, excludes attempts that a host refused.
	case j.Phase().RanBefore:
		use.State = wire.UseRequeued
	}
	return use
}

// to returns the references through which a job or service can see files in dir on one of hosts,
// sorted by their order field. An empty hosts means all hosts. A directory that rc created matches
// on any host, because hosts can share a home directory.
func (all volumeReferences) to(dir string, hosts []string) (found []volumeReference) {
	stored, isStored := volumedir.ParseStored(dir)
	for mounted, references := range all {
		var anywhere, onHosts bool
		if isStored {
			anywhere = volumedir.Overlaps(dir, mounted)
			// A running job still has a renamed directory mounted.
			onHosts = stored.Kind == volumedir.Retired && volumedir.Overlaps(stored.Volume, mounted)
		} else {
			onHosts = strings.HasPrefix(mounted+"/", dir+"/") || strings.HasPrefix(dir+"/", mounted+"/")
		}
		if !anywhere && !onHosts {
			continue
		}
		for _, r := range references {
			if anywhere || len(hosts) == 0 || slices.ContainsFunc(hosts, r.volume.IsOn) {
				found = append(found, r)
			}
		}
	}
	slices.SortFunc(found, func(a, b volumeReference) int { return cmp.Compare(a.order, b.order) })
	return found
}

// usersOf returns up to maxVolumeUsers services and jobs that prevent deleting s from host.
func (all volumeReferences) usersOf(s volumedir.Stored, host string) (users []wire.VolumeUser) {
	for _, r := range all.to(s.Dir, []string{host}) {
		if len(users) < maxVolumeUsers && !slices.Contains(users, r.use.VolumeUser) {
			users = append(users, r.use.VolumeUser)
		}
	}
	return users
}

func (v *view) listVolumeUses(r *http.Request, who auth.Identity) (any, error) {
	query := r.URL.Query()
	dir, hosts := query.Get("dir"), strings.FieldsFunc(query.Get("hosts"), func(r rune) bool { return r == ',' })
	if dir == "" || len(hosts) > model.MaxVolumeHosts {
		return nil, badRequest("dir is required, and hosts can list at most %d hosts", model.MaxVolumeHosts)
	}
	// The directories that a job mounts are private, except to the owner of the directory.
	stored, isStored := volumedir.ParseStored(dir)
	isOwner := isStored && ownsVolume(submitterOf(who, query.Get("submitter")), stored)
	isClosed := func(host string) bool { return v.barsClaimedName(who, host) }

	out := wire.VolumeUses{Uses: []wire.VolumeUse{}}
	seen, counts := map[useKey]bool{}, map[useKey]int{}
	for _, reference := range v.volumeReferences().to(dir, hosts) {
		key := keyOfUse(reference.use)
		kind := useKey{state: key.state, hosts: key.hosts}
		ownerSees := isOwner && !slices.ContainsFunc(reference.use.Hosts, isClosed)
		isVisible := ownerSees || who.Role == model.RoleAdmin || reference.identity == who.Scope
		if isVisible && !seen[key] && counts[kind] < maxVolumeUses {
			seen[key] = true
			counts[kind]++
			out.Uses = append(out.Uses, reference.use)
		}
	}
	return out, nil
}
