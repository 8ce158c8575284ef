package unpack

import (
	"bytes"
	"io"
	"os"
)

// SparseFrom is the total hole size in bytes at which a file is marked bundle.Entry.Sparse. Other
// files are copied in the kernel, without scanning for zeros.
const SparseFrom = 64 << 10

// zeros is one block of zeros, at the most common file system block size.
var zeros [4096]byte

// Appender returns a writer that appends to f. If sparse is set, blocks of zeros become holes. The
// file size is correct after every write, even if the data ends in a hole.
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

// firstRun returns the length of the leading run of blocks that are either all holes or all data.
// offset is the position of data in the file, which determines the block boundaries.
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
