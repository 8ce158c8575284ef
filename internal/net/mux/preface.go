package mux

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

const (
	version = 1

	// maxFrame is the maximum size of a frame in bytes, without its length.
	maxFrame = 4096

	// maxSentence is the maximum length of the message of a rejection in bytes.
	maxSentence = 1024

	// maxToken is the maximum length of the token of an agent in bytes.
	maxToken = 1024
)

// Errors of a rejected connection, as returned to the dialer. Each is wrapped with the message of
// the listener.
var (
	// ErrUnauthorized: the other side is not in this cluster, or does not know the token.
	ErrUnauthorized = errors.New("unauthorized")
	// ErrIdentityMismatch: the cluster, generation or incarnation is different.
	ErrIdentityMismatch = errors.New("identity mismatch")
	// ErrLaterGeneration: the other side is in a later generation of the same cluster. It is wrapped
	// together with the reason of the rejection.
	ErrLaterGeneration = errors.New("the cluster has a later generation")
	// ErrEarlierGeneration: the other side is in an earlier generation of the same cluster. It is wrapped
	// together with ErrIdentityMismatch.
	ErrEarlierGeneration = errors.New("the controller has an earlier generation")
	// ErrBusy: too many connections of this type wait to be accepted. Try again. If there are too
	// many handshakes, the connection is closed without an error.
	ErrBusy = errors.New("too many pending connections")
	// ErrOtherCluster: the other side is a controller of another cluster. It is returned together with
	// ErrUnauthorized or ErrIdentityMismatch, for connections between the members of a cluster.
	ErrOtherCluster = errors.New("another cluster responds")
	// ErrNotServed: the other side does not serve this type at the moment.
	ErrNotServed = errors.New("connection type not served")
	// ErrVersion: the other side uses a different version of the protocol.
	ErrVersion = errors.New("protocol version not supported")

	errMalformed = errors.New("malformed frame")
)

// status is a code of the protocol: append only.
type status byte

const (
	statusOK               status = 0
	statusUnauthorized     status = 1
	statusIdentityMismatch status = 2
	statusBusy             status = 3
	statusNotServed        status = 4
	statusVersion          status = 5
)

func (s status) err() error {
	switch s {
	case statusUnauthorized:
		return ErrUnauthorized
	case statusIdentityMismatch:
		return ErrIdentityMismatch
	case statusBusy:
		return ErrBusy
	case statusNotServed:
		return ErrNotServed
	case statusVersion:
		return ErrVersion
	}
	return fmt.Errorf("%w: status %d", errMalformed, s)
}

// refusal is a status with its message.
type refusal struct {
	status   status
	sentence string
}

func (r *refusal) Error() string { return r.status.err().Error() + ": " + r.sentence }
func (r *refusal) Unwrap() error { return r.status.err() }

// hello is the frame of the dialer.
type hello struct {
	version  byte
	identity Identity
	token    string // of an agent
}

func (h hello) encode() []byte {
	b := h.identity.append([]byte{h.version})
	return append(binary.BigEndian.AppendUint16(b, uint16(len(h.token))), h.token...)
}

func parseHello(frame []byte) (hello, error) {
	p := parser{rest: frame}
	h := hello{version: p.byte()}
	if h.version != version && !p.failed {
		return h, nil // the rest depends on the version
	}
	h.identity, h.token = p.identity(), p.text()
	return h, p.end()
}

// verdict is the frame of the listener.
type verdict struct {
	refusal
	identity Identity
}

func (v verdict) encode() []byte {
	sentence := v.sentence[:min(len(v.sentence), maxSentence)]
	b := binary.BigEndian.AppendUint16([]byte{byte(v.status)}, uint16(len(sentence)))
	return v.identity.append(append(b, sentence...))
}

func parseVerdict(frame []byte) (v verdict, err error) {
	p := parser{rest: frame}
	v.status, v.sentence, v.identity = status(p.byte()), p.text(), p.identity()
	return v, p.end()
}

func writeFrame(w io.Writer, payload []byte) error {
	_, err := w.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(payload))), payload...))
	return err
}

// readFrame reads exactly one frame and nothing beyond it.
func readFrame(r io.Reader) ([]byte, error) {
	var length [2]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return nil, err
	}
	n := int(binary.BigEndian.Uint16(length[:]))
	if n == 0 || n > maxFrame {
		return nil, fmt.Errorf("%w: %d bytes", errMalformed, n)
	}
	payload := make([]byte, n)
	_, err := io.ReadFull(r, payload)
	return payload, err
}
