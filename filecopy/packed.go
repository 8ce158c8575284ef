package filecopy

import (
	"encoding/binary"
	"fmt"
	"net"
	"time"

	"rcd/internal/net/compress"
)

// acceptsPacked is the kindAlive payload with which a receiver advertises support for compressed
// (kindPacked) messages.
const acceptsPacked = "zstd"

// inProcess is a connection to a goroutine of this process.
type inProcess struct{ net.Conn }

// acceptPacked tells the peer that it may compress messages, unless the peer is in this process.
func (l *link) acceptPacked() {
	switch l.conn.(type) {
	case inProcess, *servedFS:
	default:
		_ = l.send(kindAlive, []byte(acceptsPacked)) // a failure recurs on the next send
	}
}

// messageSize returns the size of the message that begins with this header, including the header.
func messageSize(header []byte) int64 { return headerSize + int64(binary.BigEndian.Uint32(header[1:])) }

// pack compresses a buffer of complete messages in place, if the link is slow and the peer supports
// compression. It compresses groups of about batchSize bytes: small files compress poorly on their
// own, but the peer sees no progress until a whole group arrives.
func (l *link) pack(messages []byte) []byte {
	if !l.mayPack.Load() || !l.speed.Slow() {
		l.speed.Count(len(messages))
		return messages
	}
	out := messages[:0] // safe, because the output never outgrows the input
	for len(messages) > 0 {
		n := 0
		for n < min(len(messages), batchSize) {
			n += int(messageSize(messages[n:]))
		}
		group := messages[:n]
		if packed, _ := l.speed.Pack(group); headerSize+len(packed) < n && n <= maxMessage {
			out = binary.BigEndian.AppendUint32(append(out, byte(kindPacked)), uint32(len(packed)))
			group = packed
		}
		out, messages = append(out, group...), messages[n:]
	}
	return out
}

// readUnpacked is like read, but decompresses each kindPacked message and returns the contained
// messages one at a time. Nested kindPacked messages are not decompressed.
func (l *link) readUnpacked() (kind, []byte, error) {
	if len(l.unpacked) == 0 {
		k, body, err := l.read()
		if err != nil || k != kindPacked {
			return k, body, err
		}
		if l.unpacked, err = compress.Unpack(body, maxMessage); err != nil {
			return 0, nil, fmt.Errorf("%w: %w", errMessage, err)
		}
	}
	if len(l.unpacked) < headerSize || messageSize(l.unpacked) > int64(len(l.unpacked)) {
		return 0, nil, fmt.Errorf("%w: a compressed message is incomplete", errMessage)
	}
	message := l.unpacked[:messageSize(l.unpacked)]
	l.unpacked = l.unpacked[len(message):]
	l.active.Store(time.Now().UnixNano())
	return kind(message[0]), message[headerSize:], nil
}
