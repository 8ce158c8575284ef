package api

import (
	"context"

	"rcd/fsm/command"
	"rcd/wire"
)

// drainRack stops new jobs from starting on any of a rack's hosts, with a single Raft command.
func (s *server) drainRack(ctx context.Context, c *call, in wire.DrainRequest) (any, error) {
	return s.proposeDrain(ctx, c, in, &command.HostDrain{Rack: c.target})
}

// undrainRack lets all of a rack's hosts accept new jobs again.
func (s *server) undrainRack(ctx context.Context, c *call) (any, error) {
	_, err := s.propose(ctx, c, &command.HostDrain{Rack: c.target, Off: true})
	return nil, err
}
