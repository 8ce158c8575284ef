package textfile

import (
	"fmt"
	"io"
	"io/fs"
	"os"
)

// MaxSize is the size limit, in bytes, for files whose format has no limit of its own. It stops the
// reading of a wrong file, such as a checkpoint.
const MaxSize = 16 << 20

// SizeError means that a file exceeds a limit. Its value is that limit in bytes, a multiple of 1 MiB.
type SizeError int

func (e SizeError) Error() string {
	return fmt.Sprintf("the file is larger than %d MiB; check that it is the right file", int(e)>>20)
}

// ReadAll is io.ReadAll, but returns a SizeError as soon as it has read more than limit bytes.
func ReadAll(r io.Reader, limit int) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if len(data) > limit {
		return nil, SizeError(limit)
	}
	return data, err
}

// ReadFile is ReadAll for a named file or pipe. Errors are an *fs.PathError.
func ReadFile(path string, limit int) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // it was only read
	data, err := ReadAll(file, limit)
	if _, tooLarge := err.(SizeError); tooLarge {
		err = &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return data, err
}
