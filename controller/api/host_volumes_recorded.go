package api

import (
	"cmp"
	"iter"
	"slices"

	"rcd/internal/files/volumedir"
	"rcd/model"
	"rcd/wire"
)

// An administrator who is about to remove a host from the cluster needs to know which volumes it
// stores. The host cannot be asked, because it must be disconnected before removal. This file
// therefore infers a host's volumes from the jobs and services that mount them.

// recordedVolumes returns the volumes that services and the job history refer to, keyed by host.
// Each volume's UsedBy is a service if one uses it, otherwise an unfinished job, and otherwise the
// job that finished last.
func (v *view) recordedVolumes() map[string][]wire.RecordedVolume {
	type location struct{ host, owner, dir string }
	byHost, seen := map[string][]wire.RecordedVolume{}, map[location]bool{}
	add := func(spec *model.JobSpec, ranOn string, user wire.VolumeUser) {
		for _, volume := range spec.Volumes {
			hosts, anyHost := volume.Hosts, len(volume.Hosts) == 0
			if anyHost && ranOn != "" && volume.Mode != model.VolumeReadOnly {
				hosts = []string{ranOn} // the job may have written to a local disk
			}
			for _, host := range hosts {
				at := location{host, spec.Submitter, volume.Dir}
				if !seen[at] && len(byHost[host]) < wire.MaxHostVolumes {
					seen[at] = true
					byHost[host] = append(byHost[host], wire.RecordedVolume{Dir: volume.Dir, Owner: spec.Submitter, AnyHost: anyHost, UsedBy: user})
				}
			}
		}
	}
	for _, service := range v.Services() {
		add(&service.Spec, "", wire.VolumeUser{Service: service.Name})
	}
	for _, jobs := range []iter.Seq[*model.Job]{slices.Values(v.Active()), v.AllQueued(), v.EndedAfter(-1)} {
		for j := range jobs {
			if len(j.Volumes) > 0 {
				add(&j.JobSpec, j.Host, wire.VolumeUser{Job: j.ID()})
			}
		}
	}
	return byHost
}

// unlisted returns the volumes that a host may have although its listing omits them. recorded holds
// the candidates: the volumes that jobs or services refer to. The result is sorted by directory,
// and reuses the memory of recorded.
func unlisted(recorded []wire.RecordedVolume, listing *wire.HostVolumes) []wire.RecordedVolume {
	listed := make(map[string]bool, len(listing.Volumes))
	for _, volume := range listing.Volumes {
		listed[volume.Dir] = true
	}
	recorded = slices.DeleteFunc(recorded, func(r wire.RecordedVolume) bool {
		wouldBeListed := listing.State == wire.InventoryComplete && volumedir.IsManaged(r.Dir)
		return listed[r.Dir] || wouldBeListed
	})
	slices.SortFunc(recorded, func(a, b wire.RecordedVolume) int {
		return cmp.Or(cmp.Compare(a.Dir, b.Dir), cmp.Compare(a.Owner, b.Owner))
	})
	return recorded
}
