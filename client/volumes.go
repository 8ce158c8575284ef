package client

import (
	"cmp"
	"context"
	"net/http"
	"net/url"

	"rcd/wire"
)

// Volumes lists the volumes (persistent directories that jobs mount) that rc has created on the
// hosts: the caller's own, unless in.AllUsers is set. A host that cannot respond does not cause an
// error, so check each host's state.
func (c *Client) Volumes(ctx context.Context, in wire.VolumesRequest) (*wire.VolumeInventory, error) {
	in.Submitter = cmp.Or(in.Submitter, c.submitter)
	return change[wire.VolumeInventory](ctx, c, http.MethodPost, "/v1/volumes:list", in)
}

// DeleteVolume permanently deletes a directory that Volumes has listed. Only its owner and
// administrators may call it, and it is safe to repeat. A host that fails to delete does not cause
// an error, so check the state.
func (c *Client) DeleteVolume(ctx context.Context, host string, in wire.DeleteVolumeRequest) (*wire.VolumeDeletion, error) {
	in.Submitter = cmp.Or(in.Submitter, c.submitter)
	return change[wire.VolumeDeletion](ctx, c, http.MethodPost, "/v1/hosts/"+url.PathEscape(host)+"/volumes/delete", in)
}
