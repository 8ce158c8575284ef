package session

import (
	"io"
	"log/slog"
	"net"
	"sync"
	"testing"
)

// Opening a stream while its transport closes must be safe. The test relies on the race detector to
// notice if close returns without waiting for a concurrent open.
func TestAStreamMayBeOpenedWhileItsTransportCloses(t *testing.T) {
	bubble(t, func(t *testing.T, _ *world) { openWhileClosing(t) }) // synctest makes yamux's timers use a fake clock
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
		all.Go(func() { _, _ = tr.open(t.Context()) }) // may run before or after close
		all.Go(tr.close)
		all.Wait()
		if _, err := tr.open(t.Context()); err == nil {
			t.Fatal("a closed transport has opened a stream")
		}
	}
}
