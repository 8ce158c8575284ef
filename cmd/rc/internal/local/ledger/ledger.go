package ledger

import (
	"maps"
	"path/filepath"
	"strconv"
	"time"
)

// Record describes the contents that rc has last fetched to a path.
type Record struct {
	Contents string    `json:"contents"` // see mirror.ContentsOf
	Submit   string    `json:"submit"`   // see staging.Target.Submit
	At       time.Time `json:"at"`       // fetch time, on the local clock
	// Stamps encodes the size, modification time and mode of both the result and its local copy.
	// The two can differ on file systems such as exFAT. Its fields are the size, time and mode of the
	// result, and then the time and mode of the copy.
	Stamps string `json:"stamps,omitempty"`
	// Final is set if the job had finished before the download.
	Final bool `json:"final,omitempty"`
	// Original is set if the user's file already had these contents, and the job only touched it.
	Original bool `json:"original,omitempty"`
	// Uploaded is set if rc volume add has uploaded the file since the last fetch.
	Uploaded Upload `json:"uploaded,omitzero"`
	// Size is the size of a weights file in the volume. It is set only in records whose key comes
	// from WeightsKey.
	Size int64 `json:"size,omitempty"`
	// Source is set for a file from an output volume.
	Source Source `json:"source,omitzero"`
	// Listed is set along with Size, while the volume has the file.
	Listed ListedFile `json:"listed,omitzero"`
}

// records maps the file names in one directory to their records. Names are quoted because JSON
// requires valid UTF-8.
type records map[string]Record

// Ledger remembers what rc has fetched, using one file per directory; see files.go. Losing a
// record is safe: the fetched file is then protected as the user's own work. The ledger therefore
// takes no lock and reports no errors. It is not safe for concurrent use.
//
// The key of a fetched file is its absolute path. Other kinds of record prefix the path with a word
// and a space, as in "mentioned /home/ann/out/best.pt".
type Ledger struct {
	ledgerFiles
	known   map[string]records // by the directory part of the key
	unsaved map[string]records
}

// New returns the user's ledger, which reads its files on demand.
func New() *Ledger {
	return &Ledger{ledgerFiles: newLedgerFiles(), known: map[string]records{}, unsaved: map[string]records{}}
}

// Get returns the record of an absolute path, or the zero value.
func (l *Ledger) Get(path string) Record {
	dir, name := filepath.Split(path)
	if r, ok := l.unsaved[dir][strconv.Quote(name)]; ok {
		return r
	}
	if l.known[dir] == nil {
		l.known[dir] = l.read(dir)
	}
	return l.known[dir][strconv.Quote(name)]
}

// Put sets the record of a key until the next Save, which stores it. The zero value deletes it.
func (l *Ledger) Put(path string, r Record) {
	dir, name := filepath.Split(path)
	if l.unsaved[dir] == nil {
		l.unsaved[dir] = records{}
	}
	l.unsaved[dir][strconv.Quote(name)] = r
}

// Reload drops the records that were read from the files, because another process may have updated
// them. It keeps the unsaved records.
func (l *Ledger) Reload() { clear(l.known) }

// Save merges the unsaved records into the ledger's files. It rereads each file first, because
// another process may have updated it.
func (l *Ledger) Save() {
	clear(l.known)
	if len(l.unsaved) == 0 {
		return
	}
	for dir, added := range l.unsaved {
		all := l.read(dir)
		maps.Copy(all, added)
		maps.DeleteFunc(all, func(_ string, r Record) bool { return r == Record{} })
		if l.write(dir, all) {
			delete(l.unsaved, dir)
		}
	}
	l.expireCache()
}
