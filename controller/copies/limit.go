package copies

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"rcd/agent/spool"
	"rcd/internal/disk/room"
	"rcd/internal/text/typed"
)

const (
	// overhead is the disk space of a copy in addition to its segments: a directory and two small
	// files.
	overhead = 12 << 10

	// leastFree is the watermark of a large disk. For a small disk it is one part in freeShare.
	leastFree = 2 << 30
	freeShare = 10
)

// Limit limits the total size of all copies: as a percentage of the disk, or in bytes. The zero
// Limit disables copies.
type Limit struct {
	Percent int
	Bytes   int64
}

var errLimit = errors.New("invalid limit for output copies; use a percentage of the disk such as 20%, a size such as 500G, or 0 for no copies")

// ParseLimit parses "20%", a size such as "500G" or "1.5 TB" (powers of 1024), or "0".
func ParseLimit(text string) (Limit, error) {
	if digits, ok := strings.CutSuffix(strings.TrimSpace(text), "%"); ok {
		n, err := strconv.Atoi(strings.TrimSpace(digits))
		if err != nil || n < 0 || n > 90 {
			return Limit{}, fmt.Errorf("%w, at most 90%%: got %q", errLimit, text)
		}
		return Limit{Percent: n}, nil
	}
	n, err := typed.Size(text)
	if err != nil {
		return Limit{}, fmt.Errorf("%w: got %q", errLimit, text)
	}
	if n > 0 && n < 4*spool.MinBound {
		return Limit{}, fmt.Errorf("%w, at least 1M: got %q", errLimit, text)
	}
	return Limit{Bytes: n}, nil
}

// of returns the limit in bytes on a disk.
func (l Limit) of(disk int64) int64 {
	if l.Percent > 0 {
		return disk / 100 * int64(l.Percent)
	}
	return l.Bytes
}

// watermark returns the free space below which nothing is copied.
func watermark(disk int64) int64 { return min(disk/freeShare, leastFree) }

// statDisk returns the size and the free space of the disk that contains a directory.
func statDisk(dir string) (size, free int64, err error) {
	d, err := room.Stat(dir)
	return d.Size.Bytes, d.Free.Bytes, err
}
