package session

import (
	"io"
	"log/slog"
	"net"
	"sync"
	"testing"
)

// The race detector finds an open that close has not counted.
func TestAStreamMayBeOpenedWhileItsTransportCloses(t *testing.T) {
	bubble(t, func(t *testing.T, _ *world) { openWhileClosing(t) }) // for the timers of yamux
}

func openWhileClosing(t *testing.T) {
	for range 200 {
		near, far := net.Pipe()
		tr, err := newTransport(near, bulkProfile, true, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		var all sync.WaitGroup
		all.Go(func() { _, _ = io.Copy(io.Discard, far) })
		all.Go(func() { _, _ = tr.open(t.Context()) }) // it may come before or after the end
		all.Go(tr.close)
		all.Wait()
		if _, err := tr.open(t.Context()); err == nil {
			t.Fatal("a closed transport has opened a stream")
		}
	}
}
