package filecopy

import (
	"bytes"
	"io"
	"os"
	"slices"
)

// hole is a block of zeros. Its length is the smallest hole that holeWriter creates.
var hole [64 << 10]byte

// holeWriter appends to a file, turning long runs of zeros into holes. Sparse files thus stay
// sparse without any support from the sender. The file offset must be at the end of the file.
type holeWriter struct{ file *os.File }

func (w holeWriter) Write(data []byte) (written int, err error) {
	end := 0 // data[written:end] is pending
	for piece := range slices.Chunk(data, len(hole)) {
		if !bytes.Equal(piece, hole[:]) {
			end += len(piece)
			continue
		}
		if n, err := w.file.Write(data[written:end]); err != nil {
			return written + n, err
		}
		if err := w.skip(len(piece)); err != nil {
			return end, err
		}
		end += len(piece)
		written = end
	}
	n, err := w.file.Write(data[written:])
	return written + n, err
}

// skip appends a hole of n bytes. It extends the file immediately, because an interrupted copy
// resumes from the file's size.
func (w holeWriter) skip(n int) error {
	size, err := w.file.Seek(int64(n), io.SeekCurrent)
	if err != nil {
		return err
	}
	return w.file.Truncate(size)
}
