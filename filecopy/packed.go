package filecopy

import (
	"encoding/binary"
	"fmt"
	"net"
	"time"

	"rcd/internal/compress"
)

// acceptsPacked is the payload of the kindAlive with which a receiver permits kindPacked. A sender
// without compression ignores that payload, but would reject a field of the request.
const acceptsPacked = "zstd"

// inProcess is a connection to a goroutine of this process.
type inProcess struct{ net.Conn }

// acceptPacked permits the other side to compress its messages.
func (l *link) acceptPacked() {
	switch l.conn.(type) {
	case inProcess, *servedFS:
	default:
		_ = l.send(kindAlive, []byte(acceptsPacked)) // the next message gets the same error
	}
}

// messageSize returns the size of the message that begins with this header, including the header.
func messageSize(header []byte) int64 { return headerSize + int64(binary.BigEndian.Uint32(header[1:])) }

// pack returns what to write for whole messages. It compresses them in groups, because small files
// gain little alone, and the other side has no progress until a group is complete.
func (l *link) pack(messages []byte) []byte {
	if !l.mayPack.Load() || !l.speed.Slow() {
		l.speed.Count(len(messages))
		return messages
	}
	out := messages[:0] // no group grows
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

// readUnpacked is read with the messages of each kindPacked in its place. It does not unpack these again.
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
