package client

import (
	"context"
	"net/http"

	"rcd/wire"
)

// DeleteResults requests that the hosts of a finished job delete its directories. Only its owner and administrators
// may call it. What the controllers have stored stays. A host that has not deleted them is no error, so check the
// state of each. It can be repeated.
func (c *Client) DeleteResults(ctx context.Context, jobID string) (*wire.ResultsDeletion, error) {
	return change[wire.ResultsDeletion](ctx, c, http.MethodPost, jobPath(jobID, "/results/delete"), wire.DeleteResultsRequest{Submitter: c.submitter})
}

// PurgeFiles is DeleteResults, and also deletes the job's submit and results on the controllers. Check the field
// Purge of the result for what remains.
func (c *Client) PurgeFiles(ctx context.Context, jobID string) (*wire.ResultsDeletion, error) {
	return change[wire.ResultsDeletion](ctx, c, http.MethodPost, jobPath(jobID, "/results/delete"), wire.DeleteResultsRequest{Submitter: c.submitter, Purge: true})
}
