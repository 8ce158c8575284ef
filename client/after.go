package client

import (
	"context"
	"fmt"
	"net/http"

	"rcd/wire"
)

// checkWaits kills a newly submitted job and returns an error if the controller ignored the job's
// dependencies (After and AfterAny), as the oldest controllers do. It does nothing if
// o.IdempotencyKey is set, because job may then come from an earlier request that had other
// options.
func (c *Client) checkWaits(ctx context.Context, o SubmitOptions, job *wire.Job) error {
	if len(o.After)+len(o.AfterAny) == 0 || len(job.After)+len(job.AfterAny) > 0 || o.IdempotencyKey != "" {
		return nil
	}
	fate := "was killed"
	if err := c.Kill(ctx, job.ID, o.Submitter); err != nil {
		fate = "may have started"
	}
	return &APIError{Status: http.StatusBadRequest, Code: wire.CodeBadRequest,
		Message: fmt.Sprintf("a controller has an older version of rcd, which does not wait for other jobs, and job %s %s; upgrade all controllers", job.ID, fate)}
}
