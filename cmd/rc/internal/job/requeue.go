package job

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// codeNotRequeueable is the code of the API for a job that has ended or cannot start again.
const codeNotRequeueable = "not_requeueable"

// Requeue requests that a job, or the running jobs of an array, stop and return to the queue, and describes the
// result. The job is nil for an array. If only some of its jobs are stopped, there is a text and an error.
func (c Cluster) Requeue(ctx context.Context, id, submitter string) (j *wire.Job, text string, err error) {
	if describe.IsArrayID(id) {
		text, err = c.requeueArray(ctx, id, submitter)
		return nil, text, err
	}
	switch j, err = c.Client.Requeue(ctx, id, submitter); {
	case err != nil:
		return nil, "", err
	case j.State == model.JobQueued.String():
		return j, describe.JobName(j) + " is in the queue, and keeps its place", nil
	case client.Terminal(j): // a repeated request
		return j, describe.JobName(j) + ": " + describe.EndText(j), nil
	}
	return j, "stopping " + describe.JobName(j) + "; it then returns to the queue", nil
}

// requeueArray stops the members that have devices now. One that cannot be requeued does not keep the
// others from it.
func (c Cluster) requeueArray(ctx context.Context, id, submitter string) (text string, first error) {
	list, err := c.Client.ArrayMembers(ctx, id, client.MembersOptions{Result: wire.ArrayRunning})
	if err != nil {
		return "", err
	}
	if state := list.Array.State; state != wire.ArrayQueued && state != wire.ArrayRunning {
		return "", failure.Refusal(failure.ExitFailed, codeNotRequeueable,
			suggest.Textf("array %s has already ended (%s)", id, state).With(c.AgainStep(ctx, "Run it as a new array", id)))
	}
	var mu sync.Mutex // guards stopped and first
	stopped := 0
	// The requests use ctx, because each one that has begun must be counted.
	err = ForEachAtOnce(ctx, len(list.Members), func(_ context.Context, i int) error {
		member := list.Members[i].JobID
		_, err := c.Client.Requeue(ctx, member, submitter)
		if err != nil {
			if !failure.HasCode(err, codeNotRequeueable) {
				return err
			}
			if now, readErr := c.Client.Job(ctx, member); readErr == nil && client.Terminal(now) {
				return nil
			}
		}
		mu.Lock()
		defer mu.Unlock()
		first = cmp.Or(first, err)
		if err == nil {
			stopped++
		}
		return nil
	})
	first = cmp.Or(err, first)
	switch {
	case stopped > 0:
		text = fmt.Sprintf("stopping %s of array %s; each then returns to the queue", textfmt.Count(stopped, "job"), id)
	case first == nil:
		text = fmt.Sprintf("array %s has no running jobs; the queued ones keep their places", id)
	}
	return text, first
}
