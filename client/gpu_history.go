package client

import (
	"context"

	"rcd/wire"
)

// GPUHistory returns a job's GPU utilization and memory use over time, even after the job has
// ended. A multi-node job has one job ID per host, so pass one of those. If the host has no history
// or does not respond, the error is nil and Missing is set.
func (c *Client) GPUHistory(ctx context.Context, id string) (*wire.GPUHistory, error) {
	return get[wire.GPUHistory](ctx, c, jobPath(id, "/gpus/history"))
}
