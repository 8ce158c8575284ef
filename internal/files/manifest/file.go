package manifest

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"rcd/internal/codec"
	"rcd/internal/disk/durable"
	"rcd/internal/files/pathorder"
)

// A manifest file is a sequence of messages: a Header, batches of records in the order of a
// depth-first walk, and an empty batch. A reader therefore needs little memory, and can stop early.

const (
	batchRecords = 1024
	// maxBatch is the maximum size of a message, in bytes. It allows 10 KiB per record, which is
	// enough for the longest name and link target.
	maxBatch = batchRecords * 10 << 10
)

// Kind is the type of a directory entry. The zero value means that the entry does not exist.
type Kind uint8

// The kinds of entries. The values are stored in manifest files, so they must not change.
const (
	File Kind = iota + 1
	Dir
	Link
)

// Version identifies the contents of an entry by its metadata, so that files can be compared
// without reading them. For a directory, only Kind is set.
type Version struct {
	Kind     Kind   `cbor:"1,keyasint,omitempty"`
	Size     int64  `cbor:"2,keyasint,omitempty"`
	Modified int64  `cbor:"3,keyasint,omitempty"` // in Unix nanoseconds
	Target   []byte `cbor:"4,keyasint,omitempty"`
}

// Equal reports whether two versions are identical.
func (v Version) Equal(other Version) bool {
	return v.Kind == other.Kind && v.Size == other.Size && v.Modified == other.Modified && bytes.Equal(v.Target, other.Target)
}

// Record describes one path in a volume.
type Record struct {
	Name  []byte  `cbor:"1,keyasint"` // relative, with slashes
	Local Version `cbor:"2,keyasint"`
	// Changed is the file's ctime in the local directory that Header.Source identifies, or 0 if it
	// is unknown. It reveals edits that preserve both size and mtime.
	Changed int64 `cbor:"3,keyasint,omitempty"`

	// The remaining fields are used only on the host.

	// Stored is the version of the file on the host that rc may replace or delete. It is nil if
	// that version equals Local. Its Kind is zero if rc did not write the file.
	Stored *Version `cbor:"4,keyasint,omitempty"`
	// Pending means that a sync has started to change the path from Stored to Local, and may not
	// have finished.
	Pending bool `cbor:"5,keyasint,omitempty"`
}

// Header describes a manifest.
type Header struct {
	// Source identifies the machine and directory from which the files were last uploaded.
	Source string `cbor:"1,keyasint,omitempty"`
	// Current is used only on the host. Its keys are sources that have synced the volume, up to a
	// limit. A value is false if another source has changed the volume since that source's last
	// sync.
	Current map[string]bool `cbor:"2,keyasint,omitempty"`
	// Since appears only in the client's manifests from version 0.10.0 and earlier, which set it if
	// the uploaded files were unknown. Such a manifest has no records, and a reader must treat it as
	// missing.
	Since int64 `cbor:"3,keyasint,omitempty"`
}

// Write durably replaces a manifest. It sorts the records slice in place.
func Write(file string, h Header, records []Record) error {
	slices.SortFunc(records, func(a, b Record) int { return pathorder.Compare(a.Name, b.Name) })
	return durable.Write(file, 0o600, func(w io.Writer) error {
		if err := codec.WriteMessage(w, h, maxBatch); err != nil {
			return err
		}
		for batch := range slices.Chunk(records, batchRecords) {
			if err := codec.WriteMessage(w, batch, maxBatch); err != nil {
				return err
			}
		}
		return codec.WriteMessage(w, []Record{}, maxBatch)
	})
}

// ErrDamaged means that a manifest is truncated or invalid.
var ErrDamaged = errors.New("the manifest is damaged")

// Reader reads a manifest.
type Reader struct {
	Header
	file  *os.File
	in    *bufio.Reader
	batch []Record
	ended bool
}

// Open reads the header of a manifest. The error can match fs.ErrNotExist and ErrDamaged.
func Open(file string) (*Reader, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	r := &Reader{file: f, in: bufio.NewReader(f)}
	if err := r.read(&r.Header); err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

// Close closes the file.
func (r *Reader) Close() { _ = r.file.Close() } // it was only read

// Next returns the next record, or nil after the last one. The error matches ErrDamaged.
func (r *Reader) Next() (*Record, error) {
	if len(r.batch) == 0 && !r.ended {
		r.batch = nil // decode into a new slice, so that returned records stay valid
		if err := r.read(&r.batch); err != nil {
			return nil, err
		}
		r.ended = len(r.batch) == 0
	}
	if r.ended {
		return nil, nil
	}
	record := &r.batch[0]
	r.batch = r.batch[1:]
	return record, nil
}

func (r *Reader) read(v any) error {
	data, err := codec.ReadRaw(r.in, maxBatch)
	if err == nil {
		err = codec.UnmarshalKnown(data, v)
	}
	if err != nil {
		return fmt.Errorf("%w: %q: %v", ErrDamaged, r.file.Name(), err)
	}
	return nil
}
