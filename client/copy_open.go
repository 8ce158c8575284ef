package client

import (
	"cmp"
	"context"
)

// OpenedCopy is a connection to a file transfer job on a host. Pass it to filecopy.Request.
type OpenedCopy struct {
	*Pipe
	JobID     string
	client    *Client
	submitter string
}

// OpenCopy starts a file transfer job and connects to it without transferring anything, so that a
// caller can download from several hosts at once. It uses the options that select the host, and
// ignores the paths. Run the transfer with package filecopy, and pass any error from it to Explain.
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

// Explain stops a failed transfer, and returns the *CopyError that Copy would have returned.
func (o *OpenedCopy) Explain(ctx context.Context, err error) error {
	return o.client.explainCopy(ctx, o.JobID, o.submitter, o.Pipe, err)
}

// Abandon closes the connection and kills the file transfer job, without waiting for its host.
func (o *OpenedCopy) Abandon(ctx context.Context) error {
	o.cancel()
	return cmp.Or(o.Close(), o.client.Kill(ctx, o.JobID, o.submitter))
}
