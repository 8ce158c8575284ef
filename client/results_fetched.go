package client

import (
	"cmp"
	"context"
	"net/http"

	"rcd/wire"
)

// ReportFetched tells the cluster which result files a finished job's owner has downloaded. Once
// that covers all of the job's results on a host, the host may delete the job's directory. The call
// can be repeated.
func (c *Client) ReportFetched(ctx context.Context, jobID string, fetched wire.FetchedRequest) error {
	fetched.Submitter = cmp.Or(fetched.Submitter, c.submitter)
	return c.change(ctx, http.MethodPost, jobPath(jobID, "/results/fetched"), fetched)
}
