package client

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"rcd/wire"
)

// ReportFetched tells the cluster which result files a finished job's owner has downloaded. Once
// that covers all of the job's results on a host, the host may delete the job's directory. The call
// can be repeated.
func (c *Client) ReportFetched(ctx context.Context, jobID string, fetched wire.FetchedRequest) error {
	fetched.Submitter = cmp.Or(fetched.Submitter, c.submitter)
	return c.change(ctx, http.MethodPost, jobPath(jobID, "/results/fetched"), fetched)
}

// ReportFetchedPage is ReportFetched for up to wire.MaxFetchedPage jobs. After an error, any of the
// receipts may have been recorded. The error matches ErrUnknownRoute if the controllers are too old.
func (c *Client) ReportFetchedPage(ctx context.Context, receipts []wire.JobReceipt) (*wire.FetchedPageResult, error) {
	page := wire.FetchedPage{Receipts: slices.Clone(receipts)}
	for i := range page.Receipts {
		request := &page.Receipts[i].Request
		request.Submitter = cmp.Or(request.Submitter, c.submitter)
	}
	return change[wire.FetchedPageResult](ctx, c, http.MethodPost, "/v1/results/fetched", page)
}
