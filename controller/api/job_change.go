package api

import (
	"context"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// changeRoutes are the routes that change the options of queued jobs.
func (s *server) changeRoutes() []route {
	codes := ownedCodes(command.NotChangeable, command.PriorityOutOfRange, command.RuntimeAboveLimit, command.NoMatchingDevice, command.FeatureRefused,
		command.HostOfGroup, command.AboveMax)
	return []route{
		{
			pattern: "POST /v1/jobs/{id}/change", role: model.RoleClient, write: change(s.changeQueued),
			summary: "Change the time limit, the priority or the name of a queued job, or let it start without results. The job keeps its submission time.",
			request: wire.ChangeRequest{}, response: wire.Job{}, codes: codes,
		}, {
			pattern: "POST /v1/arrays/{id}/change", role: model.RoleClient, write: change(s.changeArray),
			summary: "Change an array's priority, name or concurrency limit, or the time limit of its queued members.",
			request: wire.ChangeRequest{}, response: wire.Array{}, codes: codes,
		},
	}
}

// changeQueued changes the options of a queued job.
func (s *server) changeQueued(ctx context.Context, c *call, in wire.ChangeRequest) (any, error) {
	body, err := jobChange(c, in)
	if err != nil {
		return nil, err
	}
	_, job, err := s.resolveJob(ctx, c)
	if err != nil {
		return nil, err
	}
	body.Job = job.Number
	return s.changeJob(ctx, c, job, body)
}

// changeArray changes the options of the queued members of an array.
func (s *server) changeArray(ctx context.Context, c *call, in wire.ChangeRequest) (any, error) {
	body, err := jobChange(c, in)
	if err != nil {
		return nil, err
	}
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return nil, err
	}
	if body.Job, body.Array = model.ParseArrayID(c.target); !body.Array {
		return nil, v.noArray(c.target)
	}
	result, err := s.propose(ctx, c, body)
	if err != nil {
		return nil, err
	}
	return s.arrayAnswer(ctx, c, result)
}

// jobChange converts a request to change a queued job or array to a Raft command. The caller must
// set the command's Job field.
func jobChange(c *call, in wire.ChangeRequest) (*command.JobChange, error) {
	body := &command.JobChange{
		By: submitterOf(c.who, in.Submitter), Identity: c.who.Scope, Admin: c.who.Role == model.RoleAdmin,
		MaxRuntimeS: in.MaxRuntimeSeconds, Name: in.Name, NoResults: in.NoResults, StopWaiting: in.StopWaiting,
	}
	if in.Priority != nil {
		if err := model.CheckPriority(*in.Priority); err != nil { // check first, because int8 could overflow
			return nil, refuse(string(command.PriorityOutOfRange), "%v", err)
		}
		body.Priority = new(int8(*in.Priority))
	}
	if in.AtOnce != nil {
		if *in.AtOnce < 0 {
			return nil, badRequest("at_once is %d; use a number of jobs, or 0 for no limit", *in.AtOnce)
		}
		body.SetAtOnce, body.AtOnce = true, uint32(min(*in.AtOnce, model.MaxMembers))
	}
	return body, nil
}
