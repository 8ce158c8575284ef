package client

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"rcd/wire"
)

// ChangeOptions are the new options of a queued job. A nil field keeps its value.
type ChangeOptions struct {
	Submitter  string         // defaults to the client's submitter
	MaxRuntime *time.Duration // rounded up to seconds; 0 uses the time limit of the job's devices
	Priority   *int
	Name       *string // "" removes it
	// NoResults lets a job that is waiting for earlier result files start without them. It also
	// stops the cluster from storing the job's own result files from now on.
	NoResults bool
	// StopWaiting lets the job start without the earlier result files that are currently
	// unavailable. Unlike with NoResults, the files that the job writes still carry over if it is
	// requeued or retried.
	StopWaiting bool
	// AtOnce is how many members of an array may run at the same time; 0: no limit. Running members continue.
	AtOnce *int
}

func (c *Client) changeRequest(o ChangeOptions) wire.ChangeRequest {
	body := wire.ChangeRequest{Submitter: cmp.Or(o.Submitter, c.submitter), Priority: o.Priority, Name: o.Name, NoResults: o.NoResults, StopWaiting: o.StopWaiting, AtOnce: o.AtOnce}
	if o.MaxRuntime != nil {
		body.MaxRuntimeSeconds = new(seconds(*o.MaxRuntime))
	}
	return body
}

// Change modifies a queued job without changing its submission time. The returned job has devices
// assigned if the change allowed it to start. Only the job's submitter and admins may call it.
func (c *Client) Change(ctx context.Context, id string, o ChangeOptions) (*wire.Job, error) {
	return change[wire.Job](ctx, c, http.MethodPost, jobPath(id, "/change"), c.changeRequest(o))
}

// ChangeArray is like Change, but atomically modifies all queued members of an array.
func (c *Client) ChangeArray(ctx context.Context, id string, o ChangeOptions) (*wire.Array, error) {
	return change[wire.Array](ctx, c, http.MethodPost, arrayPath(id, "/change"), c.changeRequest(o))
}
