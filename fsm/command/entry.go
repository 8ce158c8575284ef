package command

import (
	"errors"
	"fmt"

	"rcd/internal/codec"
	"rcd/model"
)

// Limits of one entry. Commands are combined up to MaxEntryBytes. A command may be larger, up to
// MaxCommandBytes, and then has an entry of its own.
const (
	MaxCommandsPerEntry = 256
	MaxEntryBytes       = 128 << 10
	MaxCommandBytes     = 1 << 20
)

// ErrUndecodable means that log data is not an entry in a format that this build supports. The node
// must halt, because its state would differ from that of the other nodes.
var ErrUndecodable = errors.New("undecodable log entry")

// ErrUnknownKind means that this build does not support a mandatory command.
var ErrUnknownKind = errors.New("unknown mandatory command kind")

// Entry is the payload of one Raft log entry.
type Entry struct {
	Term     uint64   `cbor:"1,keyasint"` // in which the entry was proposed
	Stamp    int64    `cbor:"2,keyasint"` // Unix nanoseconds: wall clock at the epoch's start plus monotonic time since
	Commands [][]byte `cbor:"3,keyasint"` // each encoded by Encode
}

// EncodeEntry returns the bytes of an entry. The commands are copied.
func EncodeEntry(term uint64, stampUnixNano int64, commands [][]byte) ([]byte, error) {
	body, err := codec.Marshal(Entry{Term: term, Stamp: stampUnixNano, Commands: commands})
	if err != nil {
		return nil, fmt.Errorf("encode entry: %w", err)
	}
	return codec.Seal(codec.Header{Kind: uint16(KindEntry), Flags: codec.FlagMandatory, Version: 1}, body), nil
}

// DecodeEntry decodes an entry. Every error wraps ErrUndecodable.
func DecodeEntry(data []byte) (Entry, error) {
	h, body, err := codec.Open(data)
	if err != nil {
		return Entry{}, fmt.Errorf("%w: %w", ErrUndecodable, err)
	}
	if h.Kind != uint16(KindEntry) || h.Version != 1 {
		return Entry{}, fmt.Errorf("%w: kind %d version %d", ErrUndecodable, h.Kind, h.Version)
	}
	var e Entry
	if err := codec.Unmarshal(body, &e); err != nil {
		return Entry{}, fmt.Errorf("%w: %w", ErrUndecodable, err)
	}
	return e, nil
}

// Request identifies a request, which must have at most one effect. The zero value means that the
// command has no request ID.
type Request struct {
	Scope  string `cbor:"1,keyasint"` // identity of the caller
	ID     string `cbor:"2,keyasint"` // at most MaxRequestID bytes
	Digest []byte `cbor:"3,keyasint"` // SHA-256 of the request body
	// Strict rejects a different body under the same ID (header Idempotency-Key). Otherwise the
	// earlier result is returned whatever the body contains.
	Strict bool `cbor:"4,keyasint"`
}

// MaxRequestID is the maximum length of a request ID in bytes.
const MaxRequestID = 256

// Caller is who caused a command. It is stored for audits only and never affects the result. The
// zero value means that a controller caused it, or that it is an agent's report.
type Caller struct {
	Name    string     `cbor:"1,keyasint"` // of the token, or "" for a token from RC_TOKENS
	Role    model.Role `cbor:"2,keyasint"`
	Address string     `cbor:"3,keyasint"` // IP address from which the request came, or ""
}

// Command is a command with its request IDs and its cause.
type Command struct {
	Kind    Kind // set by Decode
	Request Request
	// Also is a second request ID, or the zero value: a submit can have one in its header and one
	// in its body.
	Also   Request
	Caller Caller
	Body   any // one of the pointer types in body.go
	// Skip is set for an optional kind that this build does not support: Body is nil and the
	// command changes nothing.
	Skip bool
}

// frame is an encoded command. Encode writes the body with it in one pass. Decode needs two, to
// notice that a body is missing.
type frame[B any] struct {
	Request *Request `cbor:"1,keyasint"`
	Body    B        `cbor:"2,keyasint"`
	Also    *Request `cbor:"3,keyasint,omitempty"`
	Caller  *Caller  `cbor:"4,keyasint,omitempty"`
}

// Encode encodes a command without a caller; see Command.Encode.
func Encode(request Request, body any) ([]byte, error) {
	return Command{Request: request, Body: body}.Encode()
}

// Encode encodes a command. Either request ID may be zero. It returns ErrTooLarge for a command above
// MaxCommandBytes, and ErrUnencodable for one that Decode would reject, because such a command in the
// log would halt every node permanently.
func (c Command) Encode() ([]byte, error) {
	request, also, body := c.Request, c.Also, c.Body
	if request.ID == "" {
		request, also = also, Request{}
	}
	kind, ok := kindOf(body)
	if !ok {
		return nil, fmt.Errorf("encode command: no kind for %T", body)
	}
	f := frame[any]{Body: body}
	if request.ID != "" {
		f.Request = &request
	}
	if also.ID != "" {
		f.Also = &also
	}
	if c.Caller != (Caller{}) {
		f.Caller = &c.Caller
	}
	out, err := codec.Marshal(f)
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", kind, err)
	}
	sealed := codec.Seal(codec.Header{Kind: uint16(kind), Flags: codec.FlagMandatory, Version: 1}, out)
	if len(sealed) > MaxCommandBytes {
		return nil, ErrTooLarge
	}
	if _, err := Decode(sealed); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrUnencodable, kind, err)
	}
	return sealed, nil
}

// ErrUnencodable means that no node could decode the command: it contains text that is not UTF-8,
// or a list or map beyond the limits of the encoding.
var ErrUnencodable = errors.New("command cannot be encoded")

// ErrTooLarge means that a command is larger than MaxCommandBytes.
var ErrTooLarge = errors.New("command larger than 1 MiB")

// KindOf returns the kind of an encoded command without decoding its body, or 0 if data is not a
// command.
func KindOf(data []byte) Kind {
	h, _, _ := codec.Open(data)
	return Kind(h.Kind)
}

// Decode decodes a command. Errors wrap ErrUndecodable or, for a mandatory kind that this build
// does not support, ErrUnknownKind.
func Decode(data []byte) (Command, error) {
	h, raw, err := codec.Open(data)
	if err != nil {
		return Command{}, fmt.Errorf("%w: %w", ErrUndecodable, err)
	}
	kind := Kind(h.Kind)
	body := newBody(kind)
	if body == nil || h.Version != 1 {
		if h.Flags&codec.FlagMandatory != 0 {
			return Command{}, fmt.Errorf("%w: %d version %d", ErrUnknownKind, h.Kind, h.Version)
		}
		return Command{Kind: kind, Skip: true}, nil
	}
	var f frame[codec.Borrowed]
	if err := codec.Unmarshal(raw, &f); err != nil {
		return Command{}, fmt.Errorf("%w: %s: %w", ErrUndecodable, kind, err)
	}
	if err := codec.Unmarshal(f.Body, body); err != nil {
		return Command{}, fmt.Errorf("%w: %s: %w", ErrUndecodable, kind, err)
	}
	c := Command{Kind: kind, Body: body}
	if f.Request != nil {
		c.Request = *f.Request
	}
	if f.Also != nil {
		c.Also = *f.Also
	}
	if f.Caller != nil {
		c.Caller = *f.Caller
	}
	return c, nil
}
