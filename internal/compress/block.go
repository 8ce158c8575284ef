package compress

import (
	"bytes"
	"errors"
	"fmt"
	"sync"

	"github.com/klauspost/compress/zstd"
)

const (
	// window covers the largest block.
	window = 1 << 20
	// maxWindow limits the window that a peer declares, as RFC 9659 does for HTTP. It takes no
	// memory, because the output is the history.
	maxWindow = 8 << 20
	// minBlock is the size below which a block fits into one packet anyway.
	minBlock = 1 << 10
)

// encoders are used as streams. EncodeAll would share a channel between bubbles of synctest.
var encoders = sync.Pool{New: func() any {
	// The options are valid. Files and objects have checksums of their own.
	e, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(window), zstd.WithEncoderCRC(false))
	return e
}}

// encode returns block compressed and true, or unchanged if that is no smaller.
func encode(block []byte) ([]byte, bool) {
	e := encoders.Get().(*zstd.Encoder)
	defer encoders.Put(e)
	out := bytes.NewBuffer(make([]byte, 0, e.MaxEncodedSize(len(block))))
	e.ResetContentSize(out, int64(len(block)))
	_, err := e.Write(block)
	if errors.Join(err, e.Close()) != nil || out.Len() >= len(block) {
		return block, false
	}
	return out.Bytes(), true
}

// Unpack returns the contents of a compressed block in new memory. It stops with an error when they
// exceed limit bytes.
func Unpack(packed []byte, limit int) ([]byte, error) {
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecodeAllCapLimit(true),
		zstd.WithDecoderMaxWindow(maxWindow), zstd.WithDecoderMaxMemory(maxWindow))
	if err != nil {
		return nil, err
	}
	defer d.Close()
	size := uint64(limit)
	if h := new(zstd.Header); h.Decode(packed) == nil && h.HasFCS {
		size = min(size, h.FrameContentSize)
	}
	block, err := d.DecodeAll(packed, make([]byte, 0, size))
	if err != nil {
		return nil, fmt.Errorf("not a zstd frame with at most %d bytes: %w", limit, err)
	}
	return block, nil
}
