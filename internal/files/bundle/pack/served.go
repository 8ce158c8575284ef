package pack

import (
	"encoding/binary"
	"fmt"
	"io"
	"iter"

	"rcd/internal/files/bundle"
)

// ReadServedIndex decodes the index of results that a host serves: their version followed by the
// file lists, each with a four-byte length prefix. The listing cannot read data objects.
func ReadServedIndex(in io.Reader) (_ *Listing, version string, _ error) {
	first, err := readSized(in)
	if err != nil {
		return nil, "", err
	}
	listing, err := List(servedEntries(in), nil, 0)
	return listing, string(first), err
}

func servedEntries(in io.Reader) iter.Seq2[bundle.Entry, error] {
	return func(yield func(bundle.Entry, error) bool) {
		for {
			list, err := readSized(in)
			if err == io.EOF { // not errors.Is, because a lost connection's error can wrap io.EOF
				return
			}
			var entries []bundle.Entry
			if err == nil {
				entries, err = bundle.DecodeList(list)
			}
			if err != nil {
				yield(bundle.Entry{}, err)
				return
			}
			for _, e := range entries {
				if !yield(e, nil) {
					return
				}
			}
		}
	}
}

func readSized(in io.Reader) ([]byte, error) {
	var size uint32
	if err := binary.Read(in, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	if size > bundle.MaxObject {
		return nil, fmt.Errorf("%w: a list of %d bytes", bundle.ErrInvalid, size)
	}
	data := make([]byte, size)
	_, err := io.ReadFull(in, data)
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return data, err
}
