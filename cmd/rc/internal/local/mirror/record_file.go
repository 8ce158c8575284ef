package mirror

import (
	"bytes"
	"encoding/gob"
	"path/filepath"
	"sync/atomic"

	"rcd/internal/disk/durable"
	"rcd/internal/files/worktree"
)

// lastSaved is the record of this process's last successful Update. One rc run updates the record three
// times, and decoding it is slow in a large project. The next reader takes ownership of it.
var lastSaved atomic.Pointer[Record]

// read loads the state from the record's file.
func (r *Record) read() (err error) {
	if r.encoded, err = r.root.ReadFile(worktree.RecordFile); err != nil {
		return err
	}
	if last := lastSaved.Swap(nil); last != nil && bytes.Equal(last.encoded, r.encoded) {
		r.state = last.state
		return nil
	}
	if err := gob.NewDecoder(bytes.NewReader(r.encoded)).Decode(&r.state); err != nil || r.Columns == nil {
		return err
	}
	r.Sent, err = r.Columns.files()
	r.Columns = nil
	return err
}

// write replaces the record's file.
func (r *Record) write() error {
	stored := r.state
	stored.Format, stored.Sent, stored.Columns = format, nil, columnsOf(r.Sent)
	buf := bytes.NewBuffer(r.encoded[:0])
	if err := gob.NewEncoder(buf).Encode(stored); err != nil {
		return err
	}
	r.encoded = buf.Bytes()
	return durable.WriteFile(filepath.Join(r.root.Name(), worktree.RecordFile), r.encoded, 0o644)
}
