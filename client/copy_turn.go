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

	// The pause between two attempts doubles, because each one is an entry of the Raft log.
	firstCopyPause = 250 * time.Millisecond
	lastCopyPause  = 4 * time.Second
)

// submitCopy submits the job of a copy. While the host has too many copies, it waits until ctx ends.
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
