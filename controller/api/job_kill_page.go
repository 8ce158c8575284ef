package api

import (
	"context"
	"errors"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func (s *server) killPageRoutes() []route {
	return []route{{
		pattern: "POST /v1/jobs:kill", role: model.RoleClient, write: change(s.killPage),
		summary: "Kill up to 500 jobs, in any order. A refusal for one job does not affect the others.",
		request: wire.KillPage{}, response: wire.KillPageResult{},
	}}
}

// killPage is kill for several jobs. Each job has its own request ID, so that a retry gets the first
// result for those that an earlier attempt has killed.
func (s *server) killPage(ctx context.Context, c *call, in wire.KillPage) (any, error) {
	if len(in.Jobs) > wire.MaxKillPage {
		return nil, badRequest("the request has %d jobs; send at most %d at once", len(in.Jobs), wire.MaxKillPage)
	}
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return nil, err
	}
	if request := c.request(); v.RequestFor(request.Scope, request.ID) != nil { // a page never records its own ID
		return nil, refuse(string(command.KeyReused), "this request ID was already used for a different request; use a new one")
	}
	calls := make([]call, len(in.Jobs))
	errs, err := s.killPages.proposeEach(ctx, len(in.Jobs), func(i int) error {
		if _, err := v.jobOfPage(in.Jobs[i]); err != nil {
			return err
		}
		calls[i] = *c
		calls[i].target, calls[i].key = in.Jobs[i], c.key+"/"+in.Jobs[i]
		_, err := s.kill(ctx, &calls[i], in.KillRequest)
		return err
	})
	if err != nil {
		return nil, err
	}
	out := wire.KillPageResult{Refused: map[string]wire.RefusedKill{}}
	for i, err := range errs {
		c.index = max(c.index, calls[i].index)
		if refused, ok := errors.AsType[*refusal](err); ok && refusalOfJob(err) != nil {
			out.Refused[in.Jobs[i]] = wire.RefusedKill{Status: refused.status, Error: *refusalOfJob(err)}
		} else if err != nil {
			return nil, err
		}
	}
	return out, nil
}
