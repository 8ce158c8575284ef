package client

import (
	"cmp"
	"context"
	"net/http"

	"rcd/wire"
)

// Requeue stops a job and queues it again with the same ID and output, without using a retry. The job gets its
// grace signal first. Requeue returns the job and does not wait for the stop; a queued job stays as it is. Only
// the submitter and an admin can do this. The code not_requeueable means that the job has ended, or cannot
// start again.
func (c *Client) Requeue(ctx context.Context, id, submitter string) (*wire.Job, error) {
	return change[wire.Job](ctx, c, http.MethodPost, jobPath(id, "/requeue"), wire.RequeueRequest{Submitter: cmp.Or(submitter, c.submitter)})
}
