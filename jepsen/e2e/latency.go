package e2e

import (
	"bytes"
	"net"
	"time"
)

// delayLine delays one direction of a connection. It writes each chunk after that chunk's
// Condition.Latency, and preserves their order.
type delayLine struct {
	to   net.Conn
	last chan struct{} // closed when the latest delayed part has been written; nil if there is none
}

// write sends data after the given latency. If latency is not zero, write returns immediately and
// ignores any later error. A broken connection is still noticed, because its opposite direction
// fails too.
func (l *delayLine) write(data []byte, latency time.Duration) error {
	if latency == 0 {
		l.flush()
		_, err := l.to.Write(data)
		return err
	}
	data = bytes.Clone(data)
	previous, done := l.last, make(chan struct{})
	l.last = done
	time.AfterFunc(latency, func() {
		defer close(done)
		if previous != nil {
			<-previous
		}
		_, _ = l.to.Write(data)
	})
	return nil
}

// flush waits until all parts have been written.
func (l *delayLine) flush() {
	if l.last != nil {
		<-l.last
	}
}
