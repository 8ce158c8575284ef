package fetch

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"rcd/internal/bundle"
)

// ledgerRetention is how long a directory's records are stored after the last fetch into it.
const ledgerRetention = 365 * 24 * time.Hour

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
	// Source is set for a file from an output volume.
	Source source `json:"source,omitzero"`
	// Volume is set only under a contentsKey.
	Volume contents `json:"volume,omitzero"`
}

// records maps the file names in one directory to their records. Names are quoted because JSON
// requires valid UTF-8.
type records map[string]record

// ledger remembers what rc has fetched, using one file in the user's cache per directory. Losing a
// record is safe: the fetched file is then protected as the user's own work. The ledger therefore
// takes no lock and reports no errors.
type ledger struct {
	store   string             // cache directory, or "" to keep records only in memory
	known   map[string]records // by absolute directory
	unsaved map[string]records
}

func newLedger() *ledger {
	l := &ledger{known: map[string]records{}, unsaved: map[string]records{}}
	if cache, err := os.UserCacheDir(); err == nil {
		l.store = filepath.Join(cache, "rc", "fetched")
	}
	return l
}

func (l *ledger) file(dir string) string {
	return filepath.Join(l.store, bundle.SumOf([]byte(dir)).String()[:32])
}

func (l *ledger) read(dir string) records {
	all := records{}
	if data, err := os.ReadFile(l.file(dir)); l.store != "" && err == nil && json.Unmarshal(data, &all) != nil {
		return records{}
	}
	return all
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

// save merges the unsaved records into the cache files, which other processes may have updated. It
// also deletes expired cache files.
func (l *ledger) save() {
	clear(l.known)
	if l.store == "" || len(l.unsaved) == 0 || os.MkdirAll(l.store, 0o700) != nil {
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
	files, _ := os.ReadDir(l.store)
	for _, f := range files {
		if info, err := f.Info(); err == nil && time.Since(info.ModTime()) > ledgerRetention {
			_ = os.Remove(filepath.Join(l.store, f.Name()))
		}
	}
}

func (l *ledger) write(dir string, all records) (written bool) {
	f, err := os.CreateTemp(l.store, "new-")
	if err != nil {
		return false
	}
	err = json.NewEncoder(f).Encode(all)
	if f.Close() != nil || err != nil || os.Rename(f.Name(), l.file(dir)) != nil {
		_ = os.Remove(f.Name())
		return false
	}
	return true
}
