package job

import (
	"cmp"
	"context"
	"sync"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/local/volumestate"
	"rcd/internal/net/pki"
	"rcd/wire"
)

// StateCache caches the user and the cluster key that identify the local volume state, so that a
// command asks the cluster for them only once. The zero value is ready to use. It is safe for
// concurrent use, but only with a single cluster and token.
type StateCache struct {
	mu  sync.Mutex // guards the fields below
	who *wire.Whoami
	key string
}

// VolumeState opens the submitter's volume state for this cluster. That takes one request.
func (c Cluster) VolumeState(ctx context.Context, submitter string) (*volumestate.Store, error) {
	cache := cmp.Or(c.StateCache, &StateCache{})
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if cache.who == nil {
		who, err := c.Client.Whoami(ctx)
		if err != nil {
			return nil, err
		}
		if cache.key, err = c.stateKey(who); err != nil {
			return nil, err
		}
		cache.who = who
	}
	name := cmp.Or(cache.who.Name, submitter, c.Config.Submitter)
	if name == "" {
		return nil, &failure.Usage{Text: "cannot find your volumes without your name; set RC_SUBMITTER"}
	}
	return volumestate.Open(cache.key, name)
}

// stateKey returns the name under which this machine stores the cluster's volume state.
//
// It must survive a restore into new controllers, which get a new Raft ID but adopt the backup's CA.
// The first key for each CA is kept, because state from version 0.9.0 is stored under the Raft ID.
func (c Cluster) stateKey(who *wire.Whoami) (string, error) {
	authority := ""
	if c.Config.Pin != (pki.Pin{}) {
		authority = c.Config.Pin.String()
	}
	return volumestate.ClusterKey(authority, func() (string, error) { return who.ClusterID, nil })
}

// volumeState is VolumeState for the job's submitter.
func (r *Tracker) volumeState(ctx context.Context) (*volumestate.Store, error) {
	return r.VolumeState(ctx, r.Submitter)
}
