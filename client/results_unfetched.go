package client

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"rcd/wire"
)

// Unfetched lists the results that nobody has fetched or deleted: the caller's own, unless in names
// other users. A host that cannot respond does not cause an error, so check each host's state.
func (c *Client) Unfetched(ctx context.Context, in wire.UnfetchedRequest) (*wire.UnfetchedList, error) {
	in.Submitter = cmp.Or(in.Submitter, c.submitter)
	return change[wire.UnfetchedList](ctx, c, http.MethodPost, "/v1/unfetched:list", in)
}

// ReadUnfetched writes the index of one of the caller's directories to out, or with a version from
// that index, the bytes of its files in the range [from, until). The format and the errors are those
// of ReadServed.
func (c *Client) ReadUnfetched(ctx context.Context, dir wire.UnfetchedResults, version string, from, until int64, out io.Writer) error {
	query := url.Values{
		"job": {dir.JobID}, "lease": {dir.LeaseID}, "submitter": {c.submitter},
		"version": {version}, "offset": {strconv.FormatInt(from, 10)}, "until": {strconv.FormatInt(until, 10)},
	}
	return c.readServed(ctx, unfetchedPath(dir, "files?")+query.Encode(), from, out)
}

// ReportUnfetchedRead tells a host that the caller has downloaded a whole version of a directory
// with ReadUnfetched, so that automatic cleanup may delete the directory. It is safe to repeat.
func (c *Client) ReportUnfetchedRead(ctx context.Context, dir wire.UnfetchedResults, version string) error {
	receipt := wire.UnfetchedReceipt{UnfetchedDirectoryRequest: c.directoryRequest(dir), Version: version}
	return c.change(ctx, http.MethodPost, unfetchedPath(dir, "fetched"), receipt)
}

func (c *Client) directoryRequest(dir wire.UnfetchedResults) wire.UnfetchedDirectoryRequest {
	return wire.UnfetchedDirectoryRequest{Submitter: c.submitter, JobID: dir.JobID, LeaseID: dir.LeaseID}
}

func unfetchedPath(dir wire.UnfetchedResults, rest string) string {
	return "/v1/hosts/" + url.PathEscape(dir.Host) + "/unfetched/" + rest
}
