package session

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"rcd/internal/codec"
	"rcd/internal/net/progress"
	"rcd/wire"
)

// Timing of a control session, the same on both sides.
const (
	// HeartbeatEvery is the interval of heartbeats. With a read deadline of 5 s, one lost heartbeat
	// has no effect.
	HeartbeatEvery = 2 * time.Second
	// readDeadline is how long each side waits for the next bytes.
	readDeadline = 5 * time.Second
	// writeDeadline limits the time to write each slowPiece of a message.
	writeDeadline = 3 * time.Second
	// helloTimeout limits the wait for the first message of a connection.
	helloTimeout = 5 * time.Second
)

// messages is a stream of agent messages. One goroutine may call receive, any number may call send.
type messages struct {
	conn net.Conn
	mu   sync.Mutex // guards writes
}

// receive returns the next message, or an error after silence for longer than limit. After an
// error, the stream is unusable.
func (m *messages) receive(limit time.Duration) (wire.AgentMessage, error) {
	var msg wire.AgentMessage
	if err := m.conn.SetReadDeadline(time.Now().Add(limit)); err != nil {
		return msg, err
	}
	in := progress.Reader(m.conn, func(int) { _ = m.conn.SetReadDeadline(time.Now().Add(limit)) }) // an error repeats in the read
	data, err := codec.ReadRaw(in, wire.MaxAgentMessage)
	if err != nil {
		return msg, err
	}
	if err := codec.UnmarshalKnown(data, &msg); err != nil {
		return wire.AgentMessage{}, fmt.Errorf("%w: %w", errUndecodable, err)
	}
	return msg, nil
}

// errUndecodable means that a message has arrived in full, so the peer is the cause, not the network.
var errUndecodable = errors.New("the message cannot be decoded")

// send returns when the message was written. After an error, the stream is unusable.
func (m *messages) send(msg wire.AgentMessage) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	begun := time.Now()
	out := progress.Writer{W: m.conn, Piece: slowPiece, Renew: func() error {
		if time.Since(begun) >= slowWrite { // the peer receives, but cannot respond before it has all
			_ = m.conn.SetReadDeadline(time.Now().Add(readDeadline))
		}
		return m.conn.SetWriteDeadline(time.Now().Add(writeDeadline))
	}}
	if err := codec.WriteMessage(out, msg, wire.MaxAgentMessage); err != nil {
		return fmt.Errorf("send %s: %w", describe(msg), err)
	}
	return nil
}

func describe(msg wire.AgentMessage) string {
	switch {
	case msg.Hello != nil:
		return "hello"
	case msg.Welcome != nil:
		return "welcome"
	case msg.Redirect != nil:
		return "redirect"
	case msg.Heartbeat != nil:
		return "heartbeat"
	case msg.HeartbeatAck != nil:
		return "heartbeat ack"
	case msg.Order != nil:
		return "order"
	case msg.OrderAck != nil:
		return "order ack"
	case msg.Started != nil:
		return "started"
	case msg.Outcome != nil:
		return "outcome"
	case msg.OutcomeAck != nil:
		return "outcome ack"
	case msg.Refused != nil:
		return "refusal"
	case msg.Facts != nil:
		return "facts"
	case msg.FactsAck != nil:
		return "facts ack"
	case msg.Fault != nil:
		return "fault"
	case msg.FaultAck != nil:
		return "fault ack"
	case msg.Drain != nil:
		return "drain"
	case msg.DrainAck != nil:
		return "drain ack"
	case msg.BytesHello != nil:
		return "bytes hello"
	case msg.Announcement != nil:
		return "announcement"
	case msg.Directories != nil:
		return "directories"
	case msg.Receipts != nil:
		return "receipts"
	}
	return "message"
}
