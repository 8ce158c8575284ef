package api

import (
	"context"

	"rcd/fsm/command"
	"rcd/wire"
)

// drainRack drains all of a rack's hosts with a single command.
func (s *server) drainRack(ctx context.Context, c *call, in wire.DrainRequest) (any, error) {
	return s.proposeDrain(ctx, c, in, &command.HostDrain{Rack: c.target})
}

// undrainRack ends the drain of all of a rack's hosts.
func (s *server) undrainRack(ctx context.Context, c *call) (any, error) {
	_, err := s.propose(ctx, c, &command.HostDrain{Rack: c.target, Off: true})
	return nil, err
}
