package job

import (
	"context"
	"slices"
	"sync"

	"rcd/cmd/rc/internal/local/volumestate"
	"rcd/cmd/rc/internal/stored"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// A job's specification names the hosts that its volumes had at submission. This file finds a
// volume that has moved since, for rc fetch, rc files and rc cp.

// volumeFinder caches what it needs from the cluster, because the members of an array share it.
type volumeFinder struct {
	Cluster

	mu      sync.Mutex // guards the fields below
	store   *volumestate.Store
	devices map[string]string // one device of each host
}

// VolumeLocator returns a locator for the jobs of one user. It contacts the cluster only when it is
// called.
func (c Cluster) VolumeLocator() stored.VolumeLocator {
	return (&volumeFinder{Cluster: c, devices: map[string]string{}}).locate
}

func (f *volumeFinder) locate(ctx context.Context, rank *wire.Job, v model.Volume) (at stored.VolumeLocation, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.store == nil {
		if f.store, err = f.VolumeState(ctx, rank.Submitter); err != nil {
			return at, err
		}
	}
	copies, err := f.store.Copies(v.Dir)
	if err != nil {
		return at, err
	}
	at = stored.VolumeLocation{Host: stored.Host(rank), Hosts: copies.Follow(v).Hosts, Moves: copies.Moves}
	if slices.Equal(at.Hosts, v.Hosts) || slices.Contains(at.Hosts, at.Host) {
		return at, nil
	}
	isCurrent := func(host string) bool { return !slices.Contains(copies.Outdated, host) }
	at.Host = at.Hosts[max(slices.IndexFunc(at.Hosts, isCurrent), 0)]
	if f.devices[at.Host] == "" {
		if err := f.loadDevices(ctx); err != nil {
			return at, err
		}
	}
	if at.DeviceID = f.devices[at.Host]; at.DeviceID == "" {
		return at, suggest.Textf("volume %q has moved to host %q, which is not in the cluster", v.Path, at.Host).With(suggest.RC("See", "hosts")).Err()
	}
	return at, nil
}

func (f *volumeFinder) loadDevices(ctx context.Context) error {
	hosts, err := f.Client.Hosts(ctx)
	for _, h := range hosts {
		if len(h.Devices) > 0 {
			f.devices[h.Name] = h.Devices[0]
		}
	}
	return err
}
