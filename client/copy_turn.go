package client

import (
	"context"
	"errors"
	"time"

	"rcd/internal/clock"
	"rcd/model"
	"rcd/wire"
)

const (
	codeTooManyCopies = "too_many_copies"

	// The pause between attempts to submit a file transfer job doubles from firstCopyPause to
	// lastCopyPause, because each attempt adds an entry to the Raft log.
	firstCopyPause = 250 * time.Millisecond
	lastCopyPause  = 4 * time.Second
)

// submitCopy submits a file transfer job. If the host has too many concurrent transfers, it retries
// until ctx is done.
func (c *Client) submitCopy(ctx context.Context, o CopyOptions) (*wire.Job, error) {
	for pause := firstCopyPause; ; pause = min(2*pause, lastCopyPause) {
		job, err := c.Submit(ctx, SubmitOptions{
			Kind: model.KindCopy.String(), DeviceID: o.DeviceID, Job: o.JobID, Submitter: o.Submitter, Stdio: model.StdioPipe.String(),
		})
		if refused, ok := errors.AsType[*APIError](err); !ok || refused.Code != codeTooManyCopies {
			return job, err
		}
		if pause == firstCopyPause && o.Options.Note != nil {
			o.Options.Note("the host has too many concurrent copies; waiting for one to finish")
		}
		if clock.Sleep(ctx, jitter(pause)) != nil {
			return nil, errors.Join(context.Cause(ctx), err)
		}
	}
}
