package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"

	"rcd/internal/codec"
	"rcd/wire"
)

// ReadResults reads the results of many jobs with one request and no transfer job, and returns an
// answer for each query by its job ID. It changes nothing but the audit log, and is retried like a
// read. The format is internal to rc; programs should use Copy and StoredResults.
func (c *Client) ReadResults(ctx context.Context, in wire.ResultsPageRequest) (map[string]*wire.JobResults, error) {
	in.Submitter = cmp.Or(in.Submitter, c.submitter)
	a, err := c.answer(ctx, &call{
		method: http.MethodPost, path: "/v1/results/read", in: in, requestID: NewRequestID(), retryTimeout: c.retryTimeout,
		headers: c.downloads.AcceptIfSlow, maxUnpacked: wire.MaxPageBytes,
	})
	if outage, failed := errors.AsType[*OutageError](err); failed {
		outage.RequestID, outage.Unknown = "", false // there is no outcome to check
	}
	if err != nil {
		return nil, err
	}
	c.downloads.Count(len(a.body))
	page := make(map[string]*wire.JobResults, len(in.Jobs))
	for body := bytes.NewReader(a.body); body.Len() > 0; {
		job := new(wire.JobResults)
		if err := codec.ReadMessage(body, job, wire.MaxJobResults); err != nil {
			return nil, fmt.Errorf("decode a page of results: %w", err)
		}
		page[job.Job] = job
	}
	return page, nil
}
