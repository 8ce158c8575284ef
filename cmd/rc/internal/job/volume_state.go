package job

import (
	"cmp"
	"context"

	"rcd/cmd/rc/internal/volumestate"
)

// VolumeState opens the submitter's volume state for this cluster.
func (c Cluster) VolumeState(ctx context.Context, submitter string) (*volumestate.Store, error) {
	who, err := c.Client.Whoami(ctx)
	if err != nil {
		return nil, err
	}
	status, err := c.Client.RaftStatus(ctx, "")
	if err != nil {
		return nil, err
	}
	return volumestate.Open(status.ClusterID, cmp.Or(who.Name, submitter, c.Config.Submitter))
}
