package fetch

import (
	"maps"
	"path/filepath"
	"strconv"
	"time"
)

// record describes the contents that rc has last fetched to a path.
type record struct {
	Contents string    `json:"contents"` // see contentsOf
	Submit   string    `json:"submit"`   // see destination.submit
	At       time.Time `json:"at"`       // fetch time, on the local clock
	// Stamps encodes the size, modification time and mode of both the result and its local copy.
	// The two can differ on file systems such as exFAT.
	Stamps string `json:"stamps,omitempty"`
	// Final is set if the job had finished before the download; see transfer.isFinal.
	Final bool `json:"final,omitempty"`
	// Original is set if the user's file already had these contents, and the job only touched it.
	Original bool `json:"original,omitempty"`
	// Uploaded is set if rc volume add has uploaded the file since the last fetch.
	Uploaded upload `json:"uploaded,omitzero"`
	// Size is the size of a weights file in the volume. It is set only in records whose key comes
	// from weightsKey.
	Size int64 `json:"size,omitempty"`
	// Source is set for a file from an output volume.
	Source source `json:"source,omitzero"`
	// Listed is set along with Size, while the volume has the file; see rememberRuns.
	Listed listedFile `json:"listed,omitzero"`
}

// records maps the file names in one directory to their records. Names are quoted because JSON
// requires valid UTF-8.
type records map[string]record

// ledger remembers what rc has fetched, using one file per directory; see ledger_files.go. Losing a
// record is safe: the fetched file is then protected as the user's own work. The ledger therefore
// takes no lock and reports no errors.
//
// The key of a fetched file is its absolute path. Other kinds of record prefix the path with a word
// and a space, as in "mentioned /home/ann/out/best.pt".
type ledger struct {
	ledgerFiles
	known   map[string]records // by the directory part of the key
	unsaved map[string]records
}

func newLedger() *ledger {
	return &ledger{ledgerFiles: newLedgerFiles(), known: map[string]records{}, unsaved: map[string]records{}}
}

// get returns the record of an absolute path, or the zero value.
func (l *ledger) get(path string) record {
	dir, name := filepath.Split(path)
	if r, ok := l.unsaved[dir][strconv.Quote(name)]; ok {
		return r
	}
	if l.known[dir] == nil {
		l.known[dir] = l.read(dir)
	}
	return l.known[dir][strconv.Quote(name)]
}

func (l *ledger) put(path string, r record) {
	dir, name := filepath.Split(path)
	if l.unsaved[dir] == nil {
		l.unsaved[dir] = records{}
	}
	l.unsaved[dir][strconv.Quote(name)] = r
}

// save merges the unsaved records into the ledger's files. It rereads each file first, because
// another process may have updated it.
func (l *ledger) save() {
	clear(l.known)
	if len(l.unsaved) == 0 {
		return
	}
	for dir, added := range l.unsaved {
		all := l.read(dir)
		maps.Copy(all, added)
		maps.DeleteFunc(all, func(_ string, r record) bool { return r == record{} })
		if l.write(dir, all) {
			delete(l.unsaved, dir)
		}
	}
	l.expireCache()
}
