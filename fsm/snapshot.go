package fsm

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"rcd/internal/codec"
	"rcd/model"
	"rcd/scheduler"
)

// ErrSnapshot means that the data is not a complete and undamaged snapshot that this build
// supports.
var ErrSnapshot = errors.New("invalid snapshot")

// Kinds of the records of a snapshot: append only. The kind of a table row is rowKind plus the ID
// of the table.
const (
	snapshotHeader  uint16 = 1
	snapshotTrailer uint16 = 2
	rowKind         uint16 = 16
)

// snapshotFormat is the version of the layout: header, rows by table and key, trailer.
const snapshotFormat = 1

// maxRecord is the maximum size of a record: a job of 1 MiB, or a device with all its labels.
const maxRecord = 16 << 20

type headerRecord struct {
	Format  uint32 `cbor:"1,keyasint"`
	Feature uint32 `cbor:"2,keyasint"` // feature level of the rows
	Index   uint64 `cbor:"3,keyasint"`
	Term    uint64 `cbor:"4,keyasint"` // epoch
}

type trailerRecord struct {
	Rows   uint64 `cbor:"1,keyasint"`
	Digest []byte `cbor:"2,keyasint"`
	Index  uint64 `cbor:"3,keyasint"` // the same as in the header, which no digest covers
}

// Snapshot is the immutable state at one index.
type Snapshot struct{ view *View }

// Snapshot returns the current state. Its cost does not depend on the size of the state.
func (m *Machine) Snapshot() *Snapshot { return &Snapshot{view: m.View()} }

// Index returns the index of the snapshot.
func (s *Snapshot) Index() uint64 { return s.view.index }

// WriteTo writes the snapshot and returns the number of bytes. Equal states have equal snapshots on
// every node.
func (s *Snapshot) WriteTo(w io.Writer) (int64, error) {
	out := &recordWriter{w: bufio.NewWriterSize(w, 1<<16)}
	v := s.view
	out.write(snapshotHeader, &headerRecord{Format: snapshotFormat, Feature: v.meta.Feature, Index: v.index, Term: v.meta.Term})
	out.write(rowKind+uint16(tableMeta), &v.meta)
	out.write(rowKind+uint16(tableSettings), &v.settings)
	for _, t := range v.tables() {
		t.write(out)
	}
	digest := v.digest.Bytes()
	out.write(snapshotTrailer, &trailerRecord{Rows: out.rows, Digest: digest[:], Index: v.index})
	if out.err == nil {
		out.err = out.w.Flush()
	}
	return out.written, out.err
}

// recordWriter writes records until the first error, and counts them.
type recordWriter struct {
	w       *bufio.Writer
	rows    uint64 // records without header and trailer
	written int64
	err     error
}

func (o *recordWriter) write(kind uint16, body any) {
	if o.err != nil {
		return
	}
	data, err := codec.Marshal(body)
	if err == nil {
		data = codec.Seal(codec.Header{Version: 1, Kind: kind, Flags: codec.FlagMandatory}, data)
		err = codec.WriteRaw(o.w, data, maxRecord)
	}
	if err != nil {
		o.err = fmt.Errorf("write snapshot record of kind %d: %w", kind, err)
		return
	}
	const lengthPrefix = 4
	o.written += int64(len(data)) + lengthPrefix
	if kind >= rowKind {
		o.rows++
	}
}

// Restore replaces the state by a snapshot. If it returns an error, which wraps ErrSnapshot or is
// that of r, the state has not changed. It computes the digest from the rows. A machine that had
// halted can apply entries again.
func (m *Machine) Restore(r io.Reader) error {
	v, sched, err := readSnapshot(r, m.options.Knows)
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.load(v, sched)
	m.halted = nil
	return nil
}

// readSnapshot reads the records in the order in which WriteTo writes them.
func readSnapshot(r io.Reader, knows uint32) (*View, *scheduler.Scheduler, error) {
	in := bufio.NewReaderSize(r, 1<<16)
	v := emptyView()
	v.meta, v.settings = metaRow{}, model.Settings{}
	var header headerRecord
	if err := readInto(in, snapshotHeader, &header); err != nil {
		return nil, nil, err
	}
	if header.Format != snapshotFormat {
		return nil, nil, fmt.Errorf("%w: format %d, expected %d", ErrSnapshot, header.Format, snapshotFormat)
	}
	if header.Feature > knows {
		return nil, nil, fmt.Errorf("%w: %w: it has level %d and this build supports %d", ErrSnapshot, ErrFeatureLevel, header.Feature, knows)
	}
	if err := readInto(in, rowKind+uint16(tableMeta), &v.meta); err != nil {
		return nil, nil, err
	}
	if err := readInto(in, rowKind+uint16(tableSettings), &v.settings); err != nil {
		return nil, nil, err
	}
	for rows := uint64(2); ; rows++ {
		kind, body, err := readRecord(in)
		if err != nil {
			return nil, nil, err
		}
		if kind != snapshotTrailer {
			if err := v.loadRow(kind, body); err != nil {
				return nil, nil, fmt.Errorf("%w: row %d: %w", ErrSnapshot, rows, err)
			}
			continue
		}
		if _, err := in.ReadByte(); !errors.Is(err, io.EOF) {
			return nil, nil, fmt.Errorf("%w: bytes after the trailer", ErrSnapshot)
		}
		var trailer trailerRecord
		if err := codec.Unmarshal(body, &trailer); err != nil {
			return nil, nil, fmt.Errorf("%w: trailer: %w", ErrSnapshot, err)
		}
		v.index = header.Index
		if header.Term != v.meta.Term || header.Feature != v.meta.Feature || header.Index != trailer.Index || trailer.Rows != rows {
			return nil, nil, fmt.Errorf("%w: header, trailer and rows are inconsistent", ErrSnapshot)
		}
		return v.finish(trailer.Digest)
	}
}

// readInto reads a record of the given kind.
func readInto(in *bufio.Reader, want uint16, body any) error {
	kind, data, err := readRecord(in)
	if err != nil {
		return err
	}
	if kind != want {
		return fmt.Errorf("%w: record of kind %d, expected %d", ErrSnapshot, kind, want)
	}
	if err := codec.Unmarshal(data, body); err != nil {
		return fmt.Errorf("%w: record of kind %d: %w", ErrSnapshot, kind, err)
	}
	return nil
}

func readRecord(in *bufio.Reader) (uint16, []byte, error) {
	data, err := codec.ReadRaw(in, maxRecord)
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return 0, nil, fmt.Errorf("%w: unexpected end", ErrSnapshot)
	case errors.Is(err, codec.ErrTooLarge):
		return 0, nil, fmt.Errorf("%w: %w", ErrSnapshot, err)
	case err != nil:
		return 0, nil, fmt.Errorf("read snapshot: %w", err)
	}
	h, body, err := codec.Open(data)
	if err != nil {
		return 0, nil, fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	if h.Version != 1 || h.Flags != codec.FlagMandatory {
		return 0, nil, fmt.Errorf("%w: record of version %d with flags %#x", ErrSnapshot, h.Version, h.Flags)
	}
	return h.Kind, body, nil
}

// loadRow adds a row to its table. The indexes are built after the last row.
func (v *View) loadRow(kind uint16, body []byte) error {
	if kind < rowKind+uint16(tableJobs) || kind > rowKind+uint16(lastTable) {
		return fmt.Errorf("unexpected kind %d", kind)
	}
	return v.tables()[kind-rowKind-uint16(tableJobs)].load(body)
}

// finish verifies the digest and builds the indexes and the scheduler.
func (v *View) finish(digest []byte) (_ *View, s *scheduler.Scheduler, err error) {
	v.seal(new(hasher))
	if got := v.digest.Bytes(); !bytes.Equal(got[:], digest) {
		return nil, nil, fmt.Errorf("%w: digest %x, expected %x", ErrSnapshot, got, digest)
	}
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: its rows are inconsistent: %v", ErrSnapshot, r)
		}
	}()
	v.linkMembers()
	v.buildIndexes()
	v.indexGroups()
	return v, rebuildScheduler(v), nil
}
