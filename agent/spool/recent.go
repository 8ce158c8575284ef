package spool

import (
	"encoding/binary"
	"os"

	"golang.org/x/sys/unix"
)

// recentMark is the position of the header byte that is 1 in the file of a Recent. Otherwise, that
// file is like the file of a Memory.
const recentMark = 8

// Recent keeps a copy of the newest output of a terminal in an anonymous file, so that the screen
// continues while the disk rejects writes. Readers use it only for output that the disk lacks. It is
// not safe for concurrent use.
type Recent struct {
	file          *os.File
	first, length int64 // the range of offsets that the file has
	limit         int64
	failed        bool
}

// NewRecent returns a Recent that begins with p at an offset, and keeps at least the last limit bytes.
// Its file stays open until the process ends.
func NewRecent(offset int64, p []byte, limit int64) (*Recent, error) {
	file, err := NewMemoryFile()
	if err != nil {
		return nil, err
	}
	r := &Recent{file: file, length: offset, limit: limit}
	if err = r.release(offset); err == nil {
		err = r.Append(p)
	}
	if err != nil {
		_ = file.Close()
		return nil, err
	}
	return r, nil
}

// File returns the file for Reader.UseMemory.
func (r *Recent) File() *os.File { return r.file }

// Length returns the offset after the last byte.
func (r *Recent) Length() int64 { return r.length }

// Append adds the next output. After an error, it ignores all later output.
func (r *Recent) Append(p []byte) error {
	if r.failed {
		return nil
	}
	n, err := r.file.WriteAt(p, memoryHeader+r.length)
	r.length += int64(n)
	if err == nil && r.length-r.first > 2*r.limit {
		err = r.release(r.length - r.limit)
	}
	r.failed = err != nil
	return err
}

// release frees the output before an offset. The header comes first, as in Memory.Release.
func (r *Recent) release(offset int64) error {
	r.first = offset
	if _, err := r.file.WriteAt(append(binary.BigEndian.AppendUint64(nil, uint64(offset)), 1), 0); err != nil || offset == 0 {
		return err
	}
	return unix.Fallocate(int(r.file.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, memoryHeader, offset)
}

// isRecent reports whether a file belongs to a Recent.
func isRecent(file *os.File) bool {
	var mark [1]byte
	_, _ = file.ReadAt(mark[:], recentMark) // the file of a Memory can be empty
	return mark[0] == 1
}
