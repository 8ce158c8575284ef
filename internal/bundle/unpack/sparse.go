package unpack

import (
	"bytes"
	"io"
	"os"
)

// SparseFrom is how many bytes of holes make a file bundle.Entry.Sparse. Other files are copied in the kernel.
const SparseFrom = 64 << 10

// zeros has the size of a block on most disks.
var zeros [4096]byte

// Appender returns a writer to the end of a file. If sparse is set, blocks of zeros become holes. After
// each write, the size of the file includes them.
func Appender(f *os.File, sparse bool) io.Writer {
	if sparse {
		return sparseFile{f}
	}
	return f
}

type sparseFile struct{ f *os.File }

func (s sparseFile) Write(data []byte) (written int, err error) {
	for written < len(data) {
		end, err := s.f.Seek(0, io.SeekEnd)
		if err != nil {
			return written, err
		}
		n, hole := firstRun(data[written:], end)
		if hole {
			err = s.f.Truncate(end + int64(n))
		} else {
			_, err = s.f.Write(data[written : written+n])
		}
		if err != nil {
			return written, err
		}
		written += n
	}
	return written, nil
}

// firstRun returns how many bytes at the start of data are in blocks of one kind: only zeros, or not. offset is
// that of data in its file.
func firstRun(data []byte, offset int64) (n int, hole bool) {
	for n < len(data) {
		size := min(len(data)-n, len(zeros)-int((offset+int64(n))%int64(len(zeros))))
		empty := bytes.Equal(data[n:n+size], zeros[:size])
		if n > 0 && empty != hole {
			break
		}
		n, hole = n+size, empty
	}
	return n, hole
}
