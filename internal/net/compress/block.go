package compress

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"weak"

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

// packer takes 4 MB. Its encoder is used as a stream, because EncodeAll would share a channel
// between bubbles of synctest.
type packer struct {
	encoder *zstd.Encoder
	out     bytes.Buffer
}

// shared has one packer for all links, which is several times faster than a slow link. The
// reference is weak, because most links are fast after their first blocks.
var shared struct {
	sync.Mutex
	packer weak.Pointer[packer]
}

// encode returns block compressed and true, or unchanged if that is no smaller.
func encode(block []byte) ([]byte, bool) {
	shared.Lock()
	defer shared.Unlock()
	p := shared.packer.Value()
	if p == nil {
		// The options are valid. Files and objects have checksums of their own.
		e, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(window),
			zstd.WithEncoderCRC(false), zstd.WithLowerEncoderMem(true))
		p = &packer{encoder: e}
		shared.packer = weak.Make(p)
	}
	e, out := p.encoder, &p.out
	out.Reset()
	out.Grow(e.MaxEncodedSize(len(block)))
	e.ResetContentSize(out, int64(len(block)))
	_, err := e.Write(block)
	if errors.Join(err, e.Close()) != nil || out.Len() >= len(block) {
		return block, false
	}
	return bytes.Clone(out.Bytes()), true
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
