package resultlist

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"iter"
	"time"

	"rcd/internal/codec"
	"rcd/internal/files/bundle"
	"rcd/internal/text/textfmt"
)

// maxRecord is large enough for an entry with the longest path and symlink target. maxFailure is
// large enough for an error message that quotes the longest path.
const (
	maxRecord  = 4 * bundle.MaxPath
	maxFailure = 2 * bundle.MaxPath
)

// record is one message in a list. A record without an Entry is the trailer, which ends the
// entries.
type record struct {
	Entry   *bundle.Entry `cbor:"1,keyasint,omitempty"`
	Failure []byte        `cbor:"2,keyasint,omitempty"` // why the list is not complete
	KeptS   int64         `cbor:"3,keyasint,omitempty"`
	// Deleted is the number of records after the trailer, each with a path that the job deleted.
	// Older readers stop at the trailer and never see them.
	Deleted int `cbor:"4,keyasint,omitempty"`
}

// Write encodes entries to w, followed by the deleted paths. If entries yields an error, Write ends
// the list and records the error for the reader; it returns only write errors. retention is how
// long the host keeps the directory after the job finishes.
func Write(w io.Writer, entries iter.Seq2[bundle.Entry, error], retention time.Duration, deleted ...[]byte) error {
	out := bufio.NewWriter(w)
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

// ErrCut means that a list was truncated.
var ErrCut = errors.New("the agent of the host has stopped before the end of the list; try again")

// Read calls each for every entry and returns the retention period that was passed to Write. It
// returns an error if the list is incomplete.
func Read(r io.Reader, each func(bundle.Entry)) (retention time.Duration, err error) {
	return ReadAll(r, each, func(string) {})
}

// ReadAll is like Read, but also calls deleted for each path that the job deleted.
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
