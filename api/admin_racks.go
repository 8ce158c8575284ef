package api

import (
	"context"

	"rcd/fsm/command"
	"rcd/wire"
)

// drainRack is drain for all hosts of a rack, in one command.
func (s *server) drainRack(ctx context.Context, c *call, in wire.DrainRequest) (any, error) {
	return s.proposeDrain(ctx, c, in, &command.HostDrain{Rack: c.target})
}

// undrainRack is undrain for all hosts of a rack.
func (s *server) undrainRack(ctx context.Context, c *call) (any, error) {
	_, err := s.propose(ctx, c, &command.HostDrain{Rack: c.target, Off: true})
	return nil, err
}
