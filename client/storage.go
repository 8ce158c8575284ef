package client

import (
	"context"
	"net/url"

	"rcd/wire"
)

// Storage returns the disks of one host, or of all hosts if host is "", with their free space and
// the usage by user. A host whose disks are unknown does not cause an error, so check its state.
func (c *Client) Storage(ctx context.Context, host string) (*wire.Storage, error) {
	params := url.Values{}
	if host != "" {
		params.Set("host", host)
	}
	storage, _, err := fetch[wire.Storage](ctx, c, Since{}.read("/v1/storage", params, c.retryTimeout))
	return storage, err
}
