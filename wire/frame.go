package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
)

// The frames of rc-stream/1, which carry output and input between processes. A frame is a fixed
// header and a payload:
//
//	0      1      2        3       4              8                16
//	| mark | type | stream | flags | length (u32) | offset (u64)   | payload …
//
// All numbers are big-endian. Every frame has exactly one encoding: the type determines the flags,
// and unused fields are zero.
const (
	// frameMark is the first byte of every frame. Its low nibble is the version of the format.
	// Other versions are rejected.
	frameMark = 0xB1

	// FrameHeaderLen is the length of the fixed header in bytes.
	FrameHeaderLen = 16

	// MaxFramePayload limits the payload of a frame, in bytes.
	MaxFramePayload = 256 << 10

	// maxFrameText limits the payload of frames with text, in bytes.
	maxFrameText = 8 << 10

	// flagMust means that a reader must reject the stream if it does not know the type. It may
	// ignore unknown frames without this flag.
	flagMust = 1
)

// Errors of frames. After any of them the connection is unusable, because the start of the next
// frame is unknown.
var (
	ErrFrameVersion   = errors.New("unsupported frame version, or not a frame")
	ErrFrameUnknown   = errors.New("unsupported frame type")
	ErrFrameTooLarge  = errors.New("frame payload too large")
	ErrFrameMalformed = errors.New("malformed frame")
)

// FrameType is the type of a frame. The numbers are part of the format and are never reused.
type FrameType uint8

const (
	// FrameOpen requests the output of a job from Offset on; payload StreamOpen.
	FrameOpen FrameType = 1
	// FrameData contains output that begins at Offset.
	FrameData FrameType = 2
	// FrameGap reports that output from Offset on no longer exists; payload StreamGap.
	FrameGap FrameType = 3
	// FrameEnd ends the stream at Offset; payload StreamEnd.
	FrameEnd FrameType = 4
	// FrameKeepAlive shows that the sender is connected.
	FrameKeepAlive FrameType = 5
	// FrameAck acknowledges all data before Offset: output (StreamNone, from the reader) or input
	// (StreamStdin, from the host); payload StreamAck.
	FrameAck FrameType = 6
	// FrameInput contains input that begins at Offset. Input has separate offsets.
	FrameInput FrameType = 7
	// FrameResize sets the size of the terminal after the input before Offset; payload
	// StreamResize.
	FrameResize FrameType = 8
	// FrameEOF ends the input at Offset.
	FrameEOF FrameType = 9
	// FrameMoved reports that this controller no longer serves the stream; payload StreamMoved.
	FrameMoved FrameType = 10
	// FrameError reports that the stream is not available; payload StreamError.
	FrameError FrameType = 11
	// FrameLive reports, before the first output on an attached stream, that output from Offset on
	// is new. Earlier output existed when the stream was opened.
	FrameLive FrameType = 12
	// FrameTimes reports when the output in the next FrameData was written; payload see TimesFrame.
	FrameTimes FrameType = 13
	// FrameGPUs contains the current use of the GPUs of a job, in place of its output; payload a list of
	// GPUUse.
	FrameGPUs FrameType = 14
	// FrameGPUHistory contains their use over time, in place of the output; payload GPUHistory.
	FrameGPUHistory FrameType = 15
	// FrameHostResults contains the size of the results of a job, in place of the output; payload HostResults.
	FrameHostResults FrameType = 16
	// FrameFetch contains the progress of a starting job, in place of the output; payload Fetch.
	FrameFetch FrameType = 17
	// FramePacked is a FrameData whose payload is a Zstandard frame. Only served results use it.
	FramePacked FrameType = 18
	// FrameVolumes responds to StreamOpen.Volumes; payload VolumesReply.
	FrameVolumes FrameType = 19
	// FrameUnfetched responds to StreamOpen.Unfetched; payload UnfetchedReply.
	FrameUnfetched FrameType = 20
)

// Stream is the stream of the process that the data of a frame belongs to.
type Stream uint8

const (
	StreamNone   Stream = 0
	StreamStdout Stream = 1
	StreamStderr Stream = 2
	StreamStdin  Stream = 3
)

// frameRule contains the constraints of a frame type.
type frameRule struct {
	name     string
	must     bool
	streams  []Stream
	offset   bool // whether Offset is used
	min, max int  // payload length
}

var frameRules = [...]frameRule{
	FrameOpen:      {"open", true, []Stream{StreamNone}, true, 1, MaxFramePayload},
	FrameData:      {"data", true, []Stream{StreamStdout, StreamStderr}, true, 1, MaxFramePayload},
	FrameGap:       {"gap", true, []Stream{StreamNone}, true, 8, 8 + maxFrameText},
	FrameEnd:       {"end", true, []Stream{StreamNone}, true, 1, maxFrameText},
	FrameKeepAlive: {"keepalive", false, []Stream{StreamNone}, false, 0, 0},
	FrameAck:       {"ack", false, []Stream{StreamNone, StreamStdin}, true, 8, 16},
	FrameInput:     {"input", true, []Stream{StreamStdin}, true, 1, MaxFramePayload},
	FrameResize:    {"resize", false, []Stream{StreamStdin}, true, 4, 4},
	FrameEOF:       {"eof", true, []Stream{StreamStdin}, true, 0, 0},
	FrameMoved:     {"moved", true, []Stream{StreamNone}, false, 1, maxFrameText},
	FrameError:     {"error", true, []Stream{StreamNone}, false, 1, maxFrameText},
	FrameLive:      {"live", false, []Stream{StreamNone}, true, 0, 0},
	FrameTimes:     {"times", false, []Stream{StreamNone}, true, stampSize, MaxFramePayload},
	FrameGPUs:      {"gpus", true, []Stream{StreamNone}, false, 1, MaxFramePayload},

	FrameGPUHistory:  {"gpu-history", true, []Stream{StreamNone}, false, 1, MaxFramePayload},
	FrameHostResults: {"host-results", true, []Stream{StreamNone}, false, 1, maxFrameText},
	FrameFetch:       {"fetch", true, []Stream{StreamNone}, false, 1, maxFrameText},
	FramePacked:      {"packed", true, []Stream{StreamStdout, StreamStderr}, true, 1, MaxFramePayload},
	FrameVolumes:     {"volumes", true, []Stream{StreamNone}, false, 1, MaxFramePayload},
	FrameUnfetched:   {"unfetched", true, []Stream{StreamNone}, false, 1, MaxFramePayload},
}

// String returns the name of the type, or its number if it is unknown.
func (t FrameType) String() string {
	if t.known() {
		return frameRules[t].name
	}
	return fmt.Sprintf("type %d", uint8(t))
}

func (t FrameType) known() bool {
	return t != 0 && int(t) < len(frameRules)
}

// Frame is a message of a stream. Offset is in bytes, never negative, and zero for types that do
// not use it. The type determines the content of Payload.
type Frame struct {
	Type    FrameType
	Stream  Stream
	Offset  int64
	Payload []byte
}

// check returns an error if f cannot be encoded.
func (f Frame) check() error {
	if !f.Type.known() {
		return fmt.Errorf("%w: %s", ErrFrameUnknown, f.Type)
	}
	rule := &frameRules[f.Type]
	if len(f.Payload) > rule.max {
		return fmt.Errorf("%w: %s of %d bytes, at most %d", ErrFrameTooLarge, rule.name, len(f.Payload), rule.max)
	}
	streamOK := false
	for _, s := range rule.streams {
		streamOK = streamOK || s == f.Stream
	}
	switch {
	case !streamOK:
		return fmt.Errorf("%w: %s on stream %d", ErrFrameMalformed, rule.name, f.Stream)
	case f.Offset < 0, f.Offset > math.MaxInt64-int64(len(f.Payload)), f.Offset != 0 && !rule.offset:
		return fmt.Errorf("%w: %s with offset %d", ErrFrameMalformed, rule.name, f.Offset)
	case len(f.Payload) < rule.min:
		return fmt.Errorf("%w: %s of %d bytes, at least %d", ErrFrameMalformed, rule.name, len(f.Payload), rule.min)
	}
	return nil
}

// AppendFrame appends the encoding of f to dst and returns the extended slice. It returns an error
// and dst unchanged if ReadFrame would reject the frame.
func AppendFrame(dst []byte, f Frame) ([]byte, error) {
	if err := f.check(); err != nil {
		return dst, err
	}
	var flags byte
	if frameRules[f.Type].must {
		flags = flagMust
	}
	dst = append(dst, frameMark, byte(f.Type), byte(f.Stream), flags)
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(f.Payload)))
	dst = binary.BigEndian.AppendUint64(dst, uint64(f.Offset))
	return append(dst, f.Payload...), nil
}

// WriteFrame writes f to w in one call of Write. After an error, w is unusable, because a part of
// the frame may have been written.
func WriteFrame(w io.Writer, f Frame) error {
	data, err := AppendFrame(make([]byte, 0, FrameHeaderLen+len(f.Payload)), f)
	if err != nil {
		return err
	}
	if _, err := w.Write(data); err != nil {
		return fmt.Errorf("write %s frame: %w", f.Type, err)
	}
	return nil
}

// ReadFrame reads exactly one frame from r. The payload is in buf if that is large enough,
// otherwise in new memory. In both cases it is valid only until buf is used again. Unknown frames
// without flagMust are returned as FrameKeepAlive.
//
// Errors: io.EOF before a frame, io.ErrUnexpectedEOF inside a frame, one of the ErrFrame errors, or
// an error of r.
func ReadFrame(r io.Reader, buf []byte) (Frame, error) {
	if cap(buf) < FrameHeaderLen {
		buf = make([]byte, FrameHeaderLen)
	}
	header := buf[:FrameHeaderLen]
	if _, err := io.ReadFull(r, header); err != nil {
		return Frame{}, err
	}
	f := Frame{Type: FrameType(header[1]), Stream: Stream(header[2])}
	mark, flags := header[0], header[3]
	length, offset := binary.BigEndian.Uint32(header[4:]), binary.BigEndian.Uint64(header[8:])
	switch {
	case mark != frameMark:
		return Frame{}, fmt.Errorf("%w: first byte %#02x, want %#02x", ErrFrameVersion, mark, frameMark)
	case length > MaxFramePayload:
		return Frame{}, fmt.Errorf("%w: %s of %d bytes, at most %d", ErrFrameTooLarge, f.Type, length, MaxFramePayload)
	case !f.Type.known() && flags&flagMust != 0:
		return Frame{}, fmt.Errorf("%w: %s", ErrFrameUnknown, f.Type)
	case f.Type.known() && (flags == flagMust) != frameRules[f.Type].must, f.Type.known() && flags > flagMust:
		return Frame{}, fmt.Errorf("%w: %s with flags %#02x", ErrFrameMalformed, f.Type, flags)
	case f.Type.known() && offset > math.MaxInt64:
		return Frame{}, fmt.Errorf("%w: %s with offset %d", ErrFrameMalformed, f.Type, offset)
	}
	f.Offset = int64(offset)
	if length > 0 {
		if cap(buf) < int(length) {
			buf = make([]byte, length)
		}
		f.Payload = buf[:length]
		if _, err := io.ReadFull(r, f.Payload); err != nil {
			if errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return Frame{}, err
		}
	}
	if !f.Type.known() {
		return Frame{Type: FrameKeepAlive}, nil
	}
	if err := f.check(); err != nil {
		return Frame{}, err
	}
	return f, nil
}
