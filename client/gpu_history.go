package client

import (
	"context"

	"rcd/wire"
)

// GPUHistory returns the utilisation and the memory of the GPUs of a job over time, also after its end. Each
// host of a job on several hosts has its own job ID. If the host has no history or does not respond, the error
// is nil and Missing is set.
func (c *Client) GPUHistory(ctx context.Context, id string) (*wire.GPUHistory, error) {
	return get[wire.GPUHistory](ctx, c, jobPath(id, "/gpus/history"))
}
