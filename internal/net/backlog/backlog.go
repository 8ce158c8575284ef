// Package backlog stores the bytes of a stream that may have to be sent again, such as input that
// the peer has not acknowledged. The caller keeps the offset and the limit.
package backlog

import "sync"

// Memory is allocated in pieces, and a piece is freed with its last byte. So an idle stream needs
// no memory, and a single key press needs only the smallest piece.
const (
	smallest = 1 << 10
	largest  = 256 << 10
	// bulk is the size of data from which it gets the largest piece.
	bulk = 32 << 10
)

// spare contains the largest pieces for reuse. Without it, a fast stream spends more time on
// garbage collection than on its data.
var spare = sync.Pool{New: func() any { return new([largest]byte) }}

// Bytes is a backlog. The zero value is empty. It is not safe for concurrent use.
type Bytes struct {
	pieces  [][]byte // in order, none empty
	dropped int      // bytes at the start of the first piece
	length  int
}

// Len returns the number of bytes.
func (b *Bytes) Len() int { return b.length }

// Add appends a copy of p.
func (b *Bytes) Add(p []byte) {
	b.length += len(p)
	for len(p) > 0 {
		last := len(b.pieces) - 1
		if last < 0 || len(b.pieces[last]) == cap(b.pieces[last]) {
			b.pieces = append(b.pieces, newPiece(len(p)))
			last++
		}
		piece := b.pieces[last]
		n := min(len(p), cap(piece)-len(piece))
		b.pieces[last] = append(piece, p[:n]...)
		p = p[n:]
	}
}

func newPiece(size int) []byte {
	if size < bulk {
		return make([]byte, 0, max(size, smallest))
	}
	return spare.Get().(*[largest]byte)[:0]
}

// Drop removes the first n bytes, which must exist.
func (b *Bytes) Drop(n int) {
	b.length -= n
	b.dropped += n
	for len(b.pieces) > 0 && b.dropped >= len(b.pieces[0]) {
		first := b.pieces[0]
		b.dropped -= len(first)
		if cap(first) == largest {
			spare.Put((*[largest]byte)(first[:largest]))
		}
		b.pieces[0] = nil
		b.pieces = b.pieces[1:]
	}
	if len(b.pieces) == 0 {
		b.pieces = nil
	}
}

// From returns up to limit bytes, starting at index at. It returns at least one byte if there is
// one. The result is valid until one of its bytes is dropped; the caller must not modify it.
func (b *Bytes) From(at, limit int) []byte {
	at += b.dropped
	for _, piece := range b.pieces {
		if at < len(piece) {
			end := min(len(piece), at+limit)
			return piece[at:end:end]
		}
		at -= len(piece)
	}
	return nil
}

// Append appends n bytes, starting at index at, to dst. They must exist.
func (b *Bytes) Append(dst []byte, at, n int) []byte {
	for end := at + n; at < end; {
		part := b.From(at, end-at)
		dst = append(dst, part...)
		at += len(part)
	}
	return dst
}
