package client

import (
	"context"
	"io"

	"rcd/filecopy"
)

// HostResults lists the files that a job created or changed and that are still in its directory, on
// the host where it last ran. The format is internal to rc. As with Copy, the host must be
// reachable and the caller must own the job. The error can match filecopy.ErrDeleted.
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
