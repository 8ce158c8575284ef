package client

import (
	"context"
	"io"
	"net/url"
	"strconv"
	"time"

	"rcd/model"
	"rcd/relay"
	"rcd/wire"
)

// ReadServed downloads result files that a starting job needs and that are on another host rather
// than on the controllers, and writes them to out. Only the starting job's host may call it, and
// the format is internal to rcd. It does not reconnect, so after an error, call it again for the
// remaining bytes. If the other host cannot send the files, the error is an *APIError whose code
// names the reason (a model.Unsaved). A failed write to out returns an *OutputError.
func (c *Client) ReadServed(ctx context.Context, jobID string, read wire.ServedRead, out io.Writer) error {
	query := url.Values{
		"of": {read.Part.Job}, "lease": {strconv.FormatUint(read.Part.Lease, 10)}, "part": {strconv.Itoa(int(read.Part.Part))},
		"only": read.Only, "version": {read.Version}, "verify": {strconv.FormatBool(read.Verify)},
		"offset": {strconv.FormatInt(read.From, 10)}, "until": {strconv.FormatInt(read.Until, 10)},
	}
	return c.readServed(ctx, jobPath(jobID, "/served?")+query.Encode(), read.From, out)
}

// readServed copies the stream of results at a path, which starts at offset from, to out.
func (c *Client) readServed(ctx context.Context, path string, from int64, out io.Writer) error {
	c.preferLeader(ctx)
	r := &reconnector{client: c, silent: true, lostAt: time.Now()}
	conn, err := connect(ctx, r, func(ctx context.Context, n *node, connected func()) (openedStream, error) {
		return withRefresh(ctx, c, func() (openedStream, error) {
			return c.openStream(ctx, n, path, connected)
		})
	})
	if err != nil {
		return err
	}
	_, _, err = relay.Receive(ctx, conn, from, relay.SinkFunc(StreamOptions{Stdout: out}.write))
	return translate(err)
}

// MayFetch reports whether any of a job's hosts might currently be downloading result files from
// another host.
func MayFetch(view *wire.JobView) bool {
	job := &view.Job
	if len(job.From) == 0 && job.Resume == "" && len(job.EarlierAttempts) == 0 {
		return false
	}
	for i := range view.Ranks {
		if view.Ranks[i].State == model.JobAssigned.String() {
			return true
		}
	}
	return job.State == model.JobAssigned.String()
}

// FetchProgress returns a starting job's progress in fetching results from other hosts, or nil if
// it is not fetching any.
func (c *Client) FetchProgress(ctx context.Context, jobID string) (*wire.Fetch, error) {
	progress, _, err := fetch[wire.Fetch](ctx, c, c.readResults(jobID, "/fetch"))
	if err != nil || progress.From == "" {
		return nil, err
	}
	return progress, nil
}
