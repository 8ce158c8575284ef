package client

import (
	"cmp"
	"context"
)

// OpenedCopy is the connection to a copy on a host, for filecopy.Request.
type OpenedCopy struct {
	*Pipe
	JobID     string
	client    *Client
	submitter string
}

// OpenCopy is the first step of Copy, for a caller that pulls from several hosts at once. Of the options, it uses
// those that select the host. After an error of package filecopy, call Explain.
func (c *Client) OpenCopy(ctx context.Context, o CopyOptions) (*OpenedCopy, error) {
	if o.Note != nil {
		o.Options.Note = o.Note
	}
	job, err := c.submitCopy(ctx, o)
	if err != nil {
		return nil, err
	}
	c.preferLeader(ctx)
	return &OpenedCopy{Pipe: c.OpenPipe(ctx, job.ID, o.Submitter), JobID: job.ID, client: c, submitter: o.Submitter}, nil
}

// Explain ends a copy that has failed, and returns the *CopyError that Copy would.
func (o *OpenedCopy) Explain(ctx context.Context, err error) error {
	return o.client.explainCopy(ctx, o.JobID, o.submitter, o.Pipe, err)
}

// Abandon closes the connection and requests the end of the copy, without waiting for its host.
func (o *OpenedCopy) Abandon(ctx context.Context) error {
	o.cancel()
	return cmp.Or(o.Close(), o.client.Kill(ctx, o.JobID, o.submitter))
}
