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
	Submitter  string         // "": that of the client
	MaxRuntime *time.Duration // rounded up to seconds; 0: the job gets the limit of its devices
	Priority   *int
	Name       *string // "" removes it
	// NoResults lets the job start without the results for which it waits, and stores no further ones.
	NoResults bool
	// StopWaiting is like NoResults, but later results follow the job as before.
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

// Change changes a queued job, which keeps its time of submit. It returns the job, which has devices if the
// change has let it start. Only the submitter of the job and an admin can do this.
func (c *Client) Change(ctx context.Context, id string, o ChangeOptions) (*wire.Job, error) {
	return change[wire.Job](ctx, c, http.MethodPost, jobPath(id, "/change"), c.changeRequest(o))
}

// ChangeArray is Change for all queued members of an array, or none.
func (c *Client) ChangeArray(ctx context.Context, id string, o ChangeOptions) (*wire.Array, error) {
	return change[wire.Array](ctx, c, http.MethodPost, arrayPath(id, "/change"), c.changeRequest(o))
}
