package client

import (
	"cmp"
	"context"
	"net/http"

	"rcd/wire"
)

// ReportFetched tells the hosts of a finished job which results its owner has downloaded. A host
// that has no other results of the job deletes its directory first when it needs disk space.
// Unreachable and older hosts are skipped without an error. The call can be repeated.
func (c *Client) ReportFetched(ctx context.Context, jobID string, fetched wire.FetchedRequest) error {
	fetched.Submitter = cmp.Or(fetched.Submitter, c.submitter)
	return c.change(ctx, http.MethodPost, jobPath(jobID, "/results/fetched"), fetched)
}
