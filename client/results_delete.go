package client

import (
	"context"
	"net/http"

	"rcd/wire"
)

// DeleteResults asks a finished job's hosts to delete its directories. Files stored on the
// controllers are not affected. Only the owner and administrators may call it, and it is safe to
// repeat. A host that fails to delete does not cause an error, so check each host's state.
func (c *Client) DeleteResults(ctx context.Context, jobID string) (*wire.ResultsDeletion, error) {
	return change[wire.ResultsDeletion](ctx, c, http.MethodPost, jobPath(jobID, "/results/delete"), wire.DeleteResultsRequest{Submitter: c.submitter})
}

// PurgeFiles is like DeleteResults, but also deletes the job's uploaded files and results from the
// controllers. The result's Purge field lists what remains.
func (c *Client) PurgeFiles(ctx context.Context, jobID string) (*wire.ResultsDeletion, error) {
	return change[wire.ResultsDeletion](ctx, c, http.MethodPost, jobPath(jobID, "/results/delete"), wire.DeleteResultsRequest{Submitter: c.submitter, Purge: true})
}
