package job

import (
	"context"
	"fmt"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// Change changes a queued job or the queued members of an array, and describes the result. The job is nil
// for an array.
func (c Cluster) Change(ctx context.Context, id string, o client.ChangeOptions) (*wire.Job, string, error) {
	if err := CheckPublic("the name", valueOf(o.Name)); err != nil {
		return nil, "", err
	}
	if describe.IsArrayID(id) {
		a, err := c.Client.ChangeArray(ctx, id, o)
		if err != nil {
			return nil, "", err
		}
		text := fmt.Sprintf("array %s now has %s; %s queued, %d running", a.ID, newOptions(o), textfmt.Count(a.Queued, "job"), a.Running)
		if a.AtOnce > 0 && a.Running > a.AtOnce {
			text += "; these continue, unless you stop one with rc requeue JOB"
		}
		return nil, text, nil
	}
	j, err := c.Client.Change(ctx, id, o)
	if err != nil {
		return nil, "", err
	}
	if o.StopWaiting && j.State == model.JobRunning.String() {
		return j, fmt.Sprintf("job %s returns to the queue as soon as its unreachable host is out of service, losing any work stored only there", j.ID), nil
	}
	where := "it is still queued"
	if j.State != model.JobQueued.String() {
		where = "it is assigned to " + describe.ShortDevices(j)
	}
	return j, fmt.Sprintf("%s %s now has %s; %s", j.Kind, j.ID, newOptions(o), where), nil
}

// newOptions returns a text such as "a time limit of 2h, priority 3".
func newOptions(o client.ChangeOptions) string {
	var parts []string
	switch {
	case o.MaxRuntime == nil:
	case *o.MaxRuntime == 0:
		parts = append(parts, "no time limit of its own")
	default:
		parts = append(parts, "a time limit of "+human.Duration(*o.MaxRuntime))
	}
	if o.Priority != nil {
		parts = append(parts, fmt.Sprint("priority ", *o.Priority))
	}
	switch {
	case o.Name == nil:
	case *o.Name == "":
		parts = append(parts, "no name")
	default:
		parts = append(parts, fmt.Sprintf("the name %q", *o.Name))
	}
	if o.StopWaiting {
		parts = append(parts, "permission to start without missing files")
	}
	if o.NoResults {
		parts = append(parts, "--no-results")
	}
	switch {
	case o.AtOnce == nil:
	case *o.AtOnce == 0:
		parts = append(parts, "no concurrency limit")
	default:
		parts = append(parts, "a limit of "+textfmt.Count(*o.AtOnce, "job")+" at once")
	}
	return strings.Join(parts, ", ")
}
