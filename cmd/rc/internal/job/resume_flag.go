package job

import (
	"context"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/net/overload"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// AgainStep returns a step that reruns a job or an array, with --resume if that applies.
func (c Cluster) AgainStep(ctx context.Context, label, id string, flags ...string) suggest.Step {
	step := suggest.RC(label, append([]string{"again", id}, flags...)...)
	if c.CanResume(ctx, id) {
		step.Args = append(step.Args, "--resume")
	}
	return step
}

// CanResume reports whether an unsuccessful job or array member may have results to resume from.
func (c Cluster) CanResume(ctx context.Context, id string) bool {
	ctx, cancel := overload.WithTimeout(ctx, adviceTimeout)
	defer cancel()
	var jobs []*wire.Job
	if describe.IsArrayID(id) {
		jobs = append(jobs, c.firstWith(ctx, id, wire.ArrayFailed), c.firstWith(ctx, id, wire.ArrayCancelled))
	} else if j, err := c.Client.Job(ctx, id); err == nil {
		jobs = append(jobs, j)
	}
	for _, j := range jobs {
		if j != nil && j.State != model.JobSucceeded.String() && describe.CanResume(j) {
			return true
		}
	}
	return false
}

// firstWith returns the first array member with the given outcome. It returns nil if there is none
// or a request fails.
func (c Cluster) firstWith(ctx context.Context, array string, result wire.ArrayState) *wire.Job {
	list, err := c.Client.ArrayMembers(ctx, array, client.MembersOptions{Result: result, Limit: 1})
	if err != nil || len(list.Members) == 0 {
		return nil
	}
	j, err := c.Client.Job(ctx, list.Members[0].JobID)
	if err != nil {
		return nil
	}
	return j
}
