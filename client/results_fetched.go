package client

import (
	"cmp"
	"context"
	"net/http"

	"rcd/wire"
)

// ReportFetched tells the hosts of a finished job which result files the job's owner has
// downloaded. If that covers all of the job's results on a host, the job's directory is among the
// first that the host deletes when it needs disk space. Unreachable hosts are skipped without an
// error. The call can be repeated.
func (c *Client) ReportFetched(ctx context.Context, jobID string, fetched wire.FetchedRequest) error {
	fetched.Submitter = cmp.Or(fetched.Submitter, c.submitter)
	return c.change(ctx, http.MethodPost, jobPath(jobID, "/results/fetched"), fetched)
}
