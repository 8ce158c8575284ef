package resultlist

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"iter"
	"time"

	"rcd/internal/bundle"
	"rcd/internal/codec"
	"rcd/internal/textfmt"
)

// maxRecord fits an entry with the longest path and target, and maxFailure a message with the longest path.
const (
	maxRecord  = 4 * bundle.MaxPath
	maxFailure = 2 * bundle.MaxPath
)

// record has an entry, or else it is the last one.
type record struct {
	Entry   *bundle.Entry `cbor:"1,keyasint,omitempty"`
	Failure []byte        `cbor:"2,keyasint,omitempty"` // why the list is not complete
	KeptS   int64         `cbor:"3,keyasint,omitempty"`
	// Deleted is the number of records that follow the last one, where older readers stop. Each has the path of
	// an entry that the job has deleted.
	Deleted int `cbor:"4,keyasint,omitempty"`
}

// Write writes entries up to their first error, which becomes a part of the list. retention is how long the host keeps
// a directory after the end of its job. The error is that of w.
func Write(w io.Writer, entries iter.Seq2[bundle.Entry, error], retention time.Duration, deleted ...[]byte) error {
	out := bufio.NewWriterSize(w, 64<<10)
	last := record{KeptS: int64(retention / time.Second), Deleted: len(deleted)}
	for e, err := range entries {
		if err != nil {
			last.Failure = []byte(textfmt.Marked(err.Error(), maxFailure))
			break
		}
		if err := codec.WriteMessage(out, record{Entry: &e}, maxRecord); err != nil {
			return err
		}
	}
	if err := codec.WriteMessage(out, last, maxRecord); err != nil {
		return err
	}
	for _, path := range deleted {
		if err := codec.WriteMessage(out, record{Entry: &bundle.Entry{Path: path}}, maxRecord); err != nil {
			return err
		}
	}
	return out.Flush()
}

// ErrCut means that a list ends before its last record.
var ErrCut = errors.New("the agent of the host has stopped before the end of the list; try again")

// Read calls each for the entries of a list, and returns the time that was passed to Write. If the list is not
// complete, it returns an error.
func Read(r io.Reader, each func(bundle.Entry)) (retention time.Duration, err error) {
	return ReadAll(r, each, func(string) {})
}

// ReadAll is Read that also calls deleted for the paths that the job has deleted.
func ReadAll(r io.Reader, each func(bundle.Entry), deleted func(path string)) (retention time.Duration, err error) {
	in := bufio.NewReader(r)
	for {
		var next record
		switch err := codec.ReadMessage(in, &next, maxRecord); {
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return 0, ErrCut
		case err != nil:
			return 0, fmt.Errorf("read the list of results: %w", err)
		case next.Entry != nil:
			each(*next.Entry)
		case len(next.Failure) > 0:
			return 0, errors.New(textfmt.Line(string(next.Failure)))
		default:
			for range next.Deleted {
				var gone record
				if codec.ReadMessage(in, &gone, maxRecord) != nil || gone.Entry == nil {
					return 0, ErrCut
				}
				deleted(string(gone.Entry.Path))
			}
			return time.Duration(next.KeptS) * time.Second, nil
		}
	}
}
