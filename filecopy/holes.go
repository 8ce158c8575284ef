package filecopy

import (
	"bytes"
	"io"
	"os"
	"slices"
)

// hole is the shortest run of zeros that is not written.
var hole [64 << 10]byte

// holeWriter appends to a file whose offset is at its end. Long runs of zeros become holes, so that a sparse file
// stays sparse, whatever the version of its sender.
type holeWriter struct{ file *os.File }

func (w holeWriter) Write(data []byte) (written int, err error) {
	end := 0 // data[written:end] is to be written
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

// skip extends the file at once, because an interrupted copy continues at its size.
func (w holeWriter) skip(n int) error {
	size, err := w.file.Seek(int64(n), io.SeekCurrent)
	if err != nil {
		return err
	}
	return w.file.Truncate(size)
}
