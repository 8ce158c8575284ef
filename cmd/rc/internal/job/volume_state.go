package job

import (
	"cmp"
	"context"

	"rcd/cmd/rc/internal/failure"
	"rcd/cmd/rc/internal/volumestate"
	"rcd/internal/pki"
	"rcd/wire"
)

// VolumeState opens the submitter's volume state for this cluster. That takes one request, except
// with a controller that does not report the cluster's ID.
func (c Cluster) VolumeState(ctx context.Context, submitter string) (*volumestate.Store, error) {
	who, err := c.Client.Whoami(ctx)
	if err != nil {
		return nil, err
	}
	name := cmp.Or(who.Name, submitter, c.Config.Submitter)
	if name == "" {
		return nil, &failure.Usage{Text: "cannot find your volumes without your name; set RC_SUBMITTER"}
	}
	key, err := c.stateKey(ctx, who)
	if err != nil {
		return nil, err
	}
	return volumestate.Open(key, name)
}

// stateKey returns the name under which this machine stores the cluster's volume state.
//
// It must survive a restore into new controllers, which get a new Raft ID but adopt the backup's CA.
// An older controller reports only the Raft ID, so the first key for each CA is kept.
func (c Cluster) stateKey(ctx context.Context, who *wire.Whoami) (string, error) {
	authority := ""
	if c.Config.Pin != (pki.Pin{}) {
		authority = c.Config.Pin.String()
	}
	return volumestate.ClusterKey(authority, func() (string, error) {
		if who.ClusterID != "" || who.Job != "" { // a job's token cannot read the Raft status
			return who.ClusterID, nil
		}
		status, err := c.Client.RaftStatus(ctx, "")
		if err != nil {
			return "", err
		}
		return status.ClusterID, nil
	})
}

// volumeState is VolumeState for the job's submitter. It asks the cluster only once.
func (r *Tracker) volumeState(ctx context.Context) (_ *volumestate.Store, err error) {
	if r.locations == nil {
		r.locations, err = r.VolumeState(ctx, r.Submitter)
	}
	return r.locations, err
}
