package client

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"rcd/wire"
)

// ReportFetchedPage tells the cluster which result files the owner of up to wire.MaxFetchedPage finished
// jobs has downloaded. Once that covers all of a job's results on a host, the host may delete the job's
// directory. After an error, any of the receipts may have been recorded. The call can be repeated.
func (c *Client) ReportFetchedPage(ctx context.Context, receipts []wire.JobReceipt) (*wire.FetchedPageResult, error) {
	page := wire.FetchedPage{Receipts: slices.Clone(receipts)}
	for i := range page.Receipts {
		request := &page.Receipts[i].Request
		request.Submitter = cmp.Or(request.Submitter, c.submitter)
	}
	return change[wire.FetchedPageResult](ctx, c, http.MethodPost, "/v1/results/fetched", page)
}
