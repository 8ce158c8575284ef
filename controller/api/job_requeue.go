package api

import (
	"context"

	"rcd/controller/api/auth"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// requeue stops a job so that it returns to the queue, and responds with the updated job.
func (s *server) requeue(ctx context.Context, c *call, in wire.RequeueRequest) (any, error) {
	_, job, err := s.resolveJob(ctx, c)
	if err != nil {
		return nil, err
	}
	return s.changeJob(ctx, c, job, &command.JobRequeue{
		Job: job.Number, By: submitterOf(c.who, in.Submitter), Identity: c.who.Scope, Admin: c.who.Role == model.RoleAdmin, FromJob: auth.Job(c.who),
	})
}
