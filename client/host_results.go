package client

import (
	"context"
	"io"

	"rcd/filecopy"
)

// HostResults writes the list of the results that are in the directory of a job now, on the host of its last attempt.
// The format is internal to rc. Like Copy, it needs a host in contact, and only the owner may call it. The error can
// match filecopy.ErrDeleted and filecopy.ErrOldHost.
func (c *Client) HostResults(ctx context.Context, jobID string, list io.Writer) error {
	job, err := c.submitCopy(ctx, CopyOptions{JobID: jobID})
	if err != nil {
		return err
	}
	c.preferLeader(ctx)
	pipe := c.OpenPipe(ctx, job.ID, c.submitter)
	if err := filecopy.ListResults(ctx, pipe, list, filecopy.Options{Silence: DefaultCopySilence}); err != nil {
		return c.explainCopy(ctx, job.ID, c.submitter, pipe, err)
	}
	return nil
}
