package spool

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// The file of a Memory begins with the offset of the first byte that it still has, in 8 bytes, big
// endian. The output starts at memoryHeader, and its released part is a hole.
const memoryHeader = 4096

// Memory keeps the stdout of a file transfer in an anonymous file until it has been read, so that a
// download needs no disk space. Its Writer receives the output only afterwards, as a Gap. The caller
// limits the unread output. It is not safe for concurrent use.
type Memory struct {
	file   *os.File
	writer *Writer // its length is the offset of the first byte in memory
	length int64
	lost   int64 // the number of bytes that are missing after length
	buf    []byte
}

// NewMemoryFile returns an empty file for NewMemory, which Readers in other processes can share.
func NewMemoryFile() (*os.File, error) {
	fd, err := unix.MemfdCreate("rc-transfer", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create a file in memory: %w", err)
	}
	return os.NewFile(uintptr(fd), "rc-transfer"), nil
}

// NewMemory returns a Memory in a file from NewMemoryFile, which the caller still owns. w must be
// empty, and nothing else may append to it before Finish.
func NewMemory(file *os.File, w *Writer) *Memory {
	return &Memory{file: file, writer: w, buf: make([]byte, maxPayload)}
}

// Length returns the number of appended bytes.
func (m *Memory) Length() int64 { return m.length }

// Offer is like Writer.Offer for stdout.
func (m *Memory) Offer(p []byte) (int, error) {
	if m.lost > 0 {
		m.Lose(len(p))
		return len(p), nil
	}
	n, err := m.file.WriteAt(p, memoryHeader+m.length)
	m.length += int64(n)
	return n, err
}

// Lose gives up on n bytes that Offer has rejected. They and all later output become a Gap in Finish.
func (m *Memory) Lose(n int) { m.lost += int64(n) }

// Release frees the output before an offset. After an error, the next call frees it.
func (m *Memory) Release(offset int64) error {
	if offset = min(offset, m.length); offset <= m.writer.length {
		return nil
	}
	if err := m.drop(offset); err != nil {
		return err
	}
	// The header comes first, so that a Reader never takes the hole for output.
	if _, err := m.file.WriteAt(binary.BigEndian.AppendUint64(nil, uint64(offset)), 0); err != nil {
		return err
	}
	return unix.Fallocate(int(m.file.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, memoryHeader, offset)
}

// drop passes the output before an offset to the Writer as a Gap, which its digest includes.
func (m *Memory) drop(offset int64) error {
	for w := m.writer; w.length < offset; {
		p, err := m.read(w.length, offset)
		if err != nil {
			return err
		}
		w.miss(w.length, w.length+int64(len(p)), CauseBound)
		w.count(p)
	}
	return nil
}

// Finish appends the output from an offset on to b, the Backlog of the Writer, for Readers that come
// after the end of this process. Those that have the file can still read all that was not released.
func (m *Memory) Finish(from int64, b *Backlog) error {
	if m.lost > 0 { // the output is incomplete, so the rest is not worth storing
		err := m.drop(m.length)
		m.writer.miss(m.writer.length, m.length+m.lost, CauseWrite)
		m.writer.leap(m.length + m.lost)
		return err
	}
	if err := m.drop(min(from, m.length)); err != nil {
		return err
	}
	for at := m.writer.length; at < m.length; {
		p, err := m.read(at, m.length)
		if err != nil {
			return err
		}
		_ = b.Append(Stdout, p) // Backlog.Finish reports a disk that stays full
		at += int64(len(p))
	}
	return nil
}

// read returns the first part of a range of the output. It is valid until the next call.
func (m *Memory) read(from, to int64) ([]byte, error) {
	p := m.buf[:min(int64(len(m.buf)), to-from)]
	_, err := m.file.ReadAt(p, memoryHeader+from)
	return p, err
}

// memoryReader is the part of a Reader that reads a Memory.
type memoryReader struct {
	open func() *os.File // nil for an output without a Memory
	file *os.File
	buf  []byte

	recent bool // file belongs to a Recent
}

// UseMemory makes the Reader use the file of a Memory or a Recent. The Reader calls open until it
// returns that file instead of nil, and then owns the file.
func (r *Reader) UseMemory(open func() *os.File) { r.memory.open = open }

// connect tries to get the file.
func (m *memoryReader) connect() {
	if m.file == nil && m.open != nil {
		m.file = m.open()
		m.recent = m.file != nil && isRecent(m.file)
	}
}

// read returns the record at an offset, or ErrNothingYet.
func (m *memoryReader) read(offset int64) (Record, error) {
	if m.buf == nil {
		m.buf = make([]byte, maxPayload)
	}
	n, err := m.file.ReadAt(m.buf, memoryHeader+offset)
	if err != nil && !errors.Is(err, io.EOF) {
		return Record{}, fmt.Errorf("read output in memory: %w", err)
	}
	if n == 0 {
		return Record{}, ErrNothingYet
	}
	var header [8]byte // read last, because the data may have been released meanwhile
	if _, err := m.file.ReadAt(header[:], 0); err != nil {
		return Record{}, fmt.Errorf("read output in memory: %w", err)
	}
	if first := int64(binary.BigEndian.Uint64(header[:])); offset < first {
		return Record{Offset: offset, Gap: &Gap{From: offset, To: first, Cause: CauseBound}}, nil
	}
	return Record{Offset: offset, Stream: Stdout, Data: m.buf[:n]}, nil
}

func (m *memoryReader) close() {
	if m.file != nil {
		_ = m.file.Close()
	}
	*m = memoryReader{}
}
