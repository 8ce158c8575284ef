package session

import (
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"rcd/wire"
)

// slowReader is a connection whose reads are limited to 100 KiB/s.
type slowReader struct{ net.Conn }

func (c slowReader) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), 1<<10)])
	time.Sleep(time.Duration(n) * time.Second / (100 << 10))
	return n, err
}

// Neither side may time out while a large message crosses a slow network. That includes the sender,
// which receives nothing meanwhile: its heartbeats are queued behind the message, so they get no
// replies.
func TestALargeMessageOutlastsTheDeadlinesOfBothSides(t *testing.T) {
	bubble(t, func(t *testing.T, _ *world) {
		near, far := net.Pipe()
		sender, receiver := &messages{conn: near}, &messages{conn: slowReader{far}}
		var both sync.WaitGroup
		defer both.Wait()
		both.Go(func() {
			if err := sender.send(wire.AgentMessage{Refused: &wire.Refused{Message: strings.Repeat("x", 800<<10)}}); err != nil {
				t.Error(err)
			}
		})
		both.Go(func() {
			if _, err := sender.receive(readDeadline); err != nil {
				t.Errorf("response: %v", err)
			}
		})
		if _, err := receiver.receive(readDeadline); err != nil {
			t.Fatal(err)
		}
		if err := receiver.send(wire.AgentMessage{FactsAck: &wire.FactsAck{}}); err != nil {
			t.Fatal(err)
		}
	})
}

func TestFramesAreSmallOnlyWhileTheLinkIsSlow(t *testing.T) {
	bubble(t, func(t *testing.T, _ *world) {
		near, far := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, slowReader{far}) }()
		defer time.Sleep(time.Second) // let the reading goroutine finish
		counted := &countedConn{Conn: near}
		tr, err := newTransport(counted, bulkProfile, true, quiet())
		if err != nil {
			t.Fatal(err)
		}
		defer tr.close()
		out, err := tr.open(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for i, step := range []struct {
			pause  time.Duration
			frames int
		}{{0, 1}, {0, 8}, {slowFor, 1}} {
			time.Sleep(step.pause)
			counted.writes.Store(0)
			_, err := out.Write(make([]byte, 8*slowPiece))
			if got := int(counted.writes.Load()); got != step.frames || err != nil {
				t.Errorf("write %d: %d frames (%v), want %d", i, got, err, step.frames)
			}
		}
	})
}

func TestASessionForServicesEndsOnlyWhenNoByteMoves(t *testing.T) {
	bubble(t, func(t *testing.T, _ *world) {
		const streams, size = 20, 200 << 10 // takes 40 s to send, during which no ping is answered
		near, far := net.Pipe()
		calls, err := NewCallSession(near, true, quiet())
		if err != nil {
			t.Fatal(err)
		}
		defer calls.Close()
		for range streams {
			go func() {
				if out, err := calls.yamux.OpenStream(); err == nil {
					_, _ = out.Write(make([]byte, size))
				}
			}()
		}
		if n, err := io.CopyN(io.Discard, slowReader{far}, streams*size); err != nil {
			t.Fatalf("after %d bytes: %v", n, err)
		}
		silent := time.Now()
		_, _ = io.Copy(io.Discard, far) // accept bytes without replying, like a socket to a dead peer
		if took := time.Since(silent); took > callPing+callSilence {
			t.Errorf("the session has ended after %v of silence, want %v", took, callPing+callSilence)
		}
	})
}
