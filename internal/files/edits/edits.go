package edits

import (
	"encoding/binary"
	"fmt"
	"io"

	"rcd/internal/codec"
)

const (
	// MaxFiles is the number of files that a client puts in one request.
	MaxFiles = 500
	// maxMessage fits MaxFiles symlinks with the longest paths and targets.
	maxMessage = 16 << 20
)

// File is a local file or symlink.
type File struct {
	Path     []byte `cbor:"1,keyasint"` // relative to the project, with slashes
	Size     int64  `cbor:"2,keyasint,omitempty"`
	Modified int64  `cbor:"3,keyasint,omitempty"` // in Unix nanoseconds
	Mode     uint32 `cbor:"4,keyasint,omitempty"` // permission bits
	Target   []byte `cbor:"5,keyasint,omitempty"` // of a symlink
	// Contents is the SHA-256 in hex, or "link " and the target in hex. If it is empty, the agent
	// compares only size, time and mode, and answers Same or Wanted.
	Contents string `cbor:"6,keyasint,omitempty"`
	// Fetched is the Contents that the client last fetched from this job to this path.
	Fetched string `cbor:"7,keyasint,omitempty"`
}

// Request offers files, in the order of bundle.ComparePaths.
type Request struct {
	Files []File `cbor:"1,keyasint"`
	// Write installs the files. Their data follows the request, Size bytes for each.
	Write bool `cbor:"2,keyasint,omitempty"`
}

// Response contains a verdict for each file, or for those that preceded the error.
type Response struct {
	Verdicts []Verdict `cbor:"1,keyasint,omitempty"`
	Error    []byte    `cbor:"2,keyasint,omitempty"`
}

// Verdict is the agent's decision about a file.
type Verdict string

// The verdicts. The last four appear in the JSON output of rc push.
const (
	Same         Verdict = "same" // there is no edit to send
	Wanted       Verdict = "wanted"
	Pushed       Verdict = "pushed"
	PushedBefore Verdict = "pushed_before"
	Changed      Verdict = "changed" // by the job
	Deleted      Verdict = "deleted" // by the job
	Blocked      Verdict = "blocked" // by a directory, a symlink, a volume or permissions
	Ignored      Verdict = "ignored" // an edited output that git ignores; decided by the client
)

// Write sends a Request or a Response.
func Write(w io.Writer, message any) error {
	data := codec.MustMarshal(message)
	_, err := w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(data))), data...))
	return err
}

// Read receives a message. It does not read beyond its end.
func Read(r io.Reader, message any) error {
	var size uint32
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return err
	}
	if size > maxMessage {
		return fmt.Errorf("push message of %d bytes exceeds the limit of %d", size, maxMessage)
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(r, data); err != nil {
		return err
	}
	return codec.UnmarshalKnown(data, message)
}
