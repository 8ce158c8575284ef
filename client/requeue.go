package client

import (
	"cmp"
	"context"
	"net/http"

	"rcd/wire"
)

// Requeue stops a job and returns it to the queue with the same ID and logs. This does not count
// against the job's --retries. The job first receives its grace signal, which tells it to save a
// checkpoint. Requeue returns the job without waiting for it to stop, and leaves a queued job
// unchanged. Only the submitter and admins may call it. The error code not_requeueable means that
// the job has ended or cannot be restarted.
func (c *Client) Requeue(ctx context.Context, id, submitter string) (*wire.Job, error) {
	return change[wire.Job](ctx, c, http.MethodPost, jobPath(id, "/requeue"), wire.RequeueRequest{Submitter: cmp.Or(submitter, c.submitter)})
}
