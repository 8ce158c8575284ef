package client

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strings"

	"rcd/model"
	"rcd/wire"
)

// Volumes lists the volumes (persistent directories that jobs mount) that rc has created on the
// hosts: the caller's own, unless in.AllUsers is set. A host that cannot respond does not cause an
// error, so check each host's state.
func (c *Client) Volumes(ctx context.Context, in wire.VolumesRequest) (*wire.VolumeInventory, error) {
	in.Submitter = cmp.Or(in.Submitter, c.submitter)
	return change[wire.VolumeInventory](ctx, c, http.MethodPost, "/v1/volumes:list", in)
}

// VolumeUses lists the services and unfinished jobs that mount a volume, whose Dir must be expanded.
// It includes those of other users if rc created the volume for submitter, or if the caller is an
// administrator. It does not contact the hosts.
func (c *Client) VolumeUses(ctx context.Context, v model.Volume, submitter string) ([]wire.VolumeUse, error) {
	params := url.Values{"dir": {v.Dir}}
	if len(v.Hosts) > 0 {
		params.Set("hosts", strings.Join(v.Hosts, ","))
	}
	if submitter = cmp.Or(submitter, c.submitter); submitter != "" {
		params.Set("submitter", submitter)
	}
	found, _, err := fetch[wire.VolumeUses](ctx, c, Since{}.read("/v1/volumes:uses", params, c.retryTimeout))
	if err != nil {
		return nil, err
	}
	return found.Uses, nil
}

// AuditVolumeClearing records in the audit log that the caller deletes files in a volume on a host.
// It deletes nothing.
func (c *Client) AuditVolumeClearing(ctx context.Context, host string, in wire.VolumeClearing) error {
	in.Submitter = cmp.Or(in.Submitter, c.submitter)
	return c.change(ctx, http.MethodPost, "/v1/hosts/"+url.PathEscape(host)+"/volumes/audit", in)
}

// DeleteVolume permanently deletes a directory that Volumes has listed. Only its owner and
// administrators may call it, and it is safe to repeat. A host that fails to delete does not cause
// an error, so check the state.
func (c *Client) DeleteVolume(ctx context.Context, host string, in wire.DeleteVolumeRequest) (*wire.VolumeDeletion, error) {
	in.Submitter = cmp.Or(in.Submitter, c.submitter)
	return change[wire.VolumeDeletion](ctx, c, http.MethodPost, "/v1/hosts/"+url.PathEscape(host)+"/volumes/delete", in)
}
