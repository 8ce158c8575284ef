package agent

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"testing"

	"rcd/wire"
)

func TestAHostRefusesPagesAboveItsLimit(t *testing.T) {
	for running, want := range map[int32]error{wire.MaxPages - 1: nil, wire.MaxPages: io.ErrClosedPipe} {
		a := &agent{log: slog.New(slog.DiscardHandler)}
		a.pages.Store(running)
		leader, host := net.Pipe()
		written := make(chan error)
		go func() {
			_, err := leader.Write([]byte{0}) // less than an order
			written <- errors.Join(err, leader.Close())
		}()
		a.servePage(t.Context(), host)
		if err := <-written; !errors.Is(err, want) || a.pages.Load() != running {
			t.Errorf("with %d pages running, the write returned %v and %d remain, want %v", running, err, a.pages.Load(), want)
		}
	}
}
