package api

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"rcd/controller/api/auth"
	"rcd/fsm/command"
	"rcd/internal/clock"
	"rcd/model"
)

// pathTokenUse is the route on which followers report token use to the leader. Clients cannot reach
// it.
const pathTokenUse = "/v1/tokens/use"

type tokenUse struct {
	Tokens []uint64 `json:"tokens"`
}

// RecordTokenUse keeps each token's last-used day up to date. Once a minute until ctx ends, it
// tells the leader which tokens have authenticated requests on this controller.
func RecordTokenUse(ctx context.Context, config Config, backend Backend) {
	s := newServer(config, backend)
	for clock.Sleep(ctx, time.Minute) == nil {
		if used := auth.UseOf(s.Access).Pending(); len(used) > 0 && s.reportUse(ctx, tokenUse{used}) {
			auth.UseOf(s.Access).Forget(used)
		}
	}
}

// reportUse sends the used tokens to the leader, and reports whether the leader recorded them.
func (s *server) reportUse(ctx context.Context, in tokenUse) bool {
	ctx, cancel := context.WithTimeout(ctx, requestDeadline)
	defer cancel()
	leader := s.backend.Leader()
	if leader.Self || leader.ID == "" {
		_, err := s.recordUse(ctx, nil, in)
		return err == nil
	}
	body, _ := json.Marshal(in) // marshaling numbers cannot fail
	c := &call{who: auth.Identity{Role: model.RoleController, Scope: s.NodeID}, method: http.MethodPost, path: pathTokenUse, body: body}
	rep, err := s.forward(ctx, leader, c, time.Now().Add(requestDeadline))
	return err == nil && rep.status == http.StatusOK
}

// recordUse records in the cluster state that the given tokens were used today. It skips tokens
// that already have today's date, so each token is written at most once a day even if several
// controllers report it.
func (s *server) recordUse(ctx context.Context, _ *call, in tokenUse) (any, error) {
	done, err := auth.UseOf(s.Access).Turn(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return nil, err
	}
	var b command.TokenUse
	for _, t := range v.Tokens() {
		if t.UsedDay != auth.Day(v.now) && slices.Contains(in.Tokens, t.Number) {
			b.Tokens = append(b.Tokens, t.Number)
		}
	}
	if len(b.Tokens) > 0 {
		_, err = s.proposeBoth(ctx, new(call), command.Request{}, command.Request{}, &b)
	}
	return nil, err
}
