package compress

import (
	"sync"
	"time"
)

const (
	// fastRate, in bytes of files per second, takes about a quarter of a CPU to compress.
	fastRate = 32 << 20
	// burst is how many bytes can pass at any rate on a slow link, because they only fill the
	// buffers on the way.
	burst = 16 << 20
	// objectBurst is burst for a client that waits for a response to each object. Only a few are in transit.
	objectBurst = 6 << 20
	// capacity lets a fast link stay so while a disk stalls it for two seconds.
	capacity = burst + 2*fastRate
)

// Link decides whether the files on one link are compressed. It is a leaky bucket: the bytes of files
// fill it, it drains at fastRate, and the link is slow while it holds less than burst. It does not
// drain during compression or the wait for it, so that a busy CPU never looks like a slow link.
//
// The zero value is a slow link. It is safe for concurrent use.
type Link struct {
	mu      sync.Mutex // guards the fields below
	level   float64    // in bytes
	updated time.Time
	packing int // the blocks that are being compressed
}

// update adds to level and packing, and returns the level before that.
func (l *Link) update(bytes, packing int) (before float64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if l.packing == 0 {
		l.level = max(0, l.level-now.Sub(l.updated).Seconds()*fastRate)
	}
	before = l.level
	l.level = min(l.level+float64(bytes), capacity)
	l.packing += packing
	l.updated = now
	return before
}

// Slow reports whether the next block should be compressed.
func (l *Link) Slow() bool { return l.update(0, 0) < burst }

// Count records bytes of files that travel without a call of Pack.
func (l *Link) Count(bytes int) { l.update(bytes, 0) }

// Pack returns what to send for a block: the block itself, or a smaller one for Unpack.
func (l *Link) Pack(block []byte) (_ []byte, packed bool) { return l.packBelow(burst, block) }

func (l *Link) packBelow(level float64, block []byte) (_ []byte, packed bool) {
	if before := l.update(len(block), 0); before >= level || len(block) < minBlock {
		return block, false
	}
	l.update(0, 1)
	defer l.update(0, -1)
	return encode(block)
}
