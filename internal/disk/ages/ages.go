package ages

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"sync"
	"time"

	"rcd/internal/disk/durable"
)

const (
	// saveChanges and saveAges limit how often Save writes: after a change, and without one. The next process
	// lacks at most that much of each age.
	saveChanges = time.Minute
	saveAges    = time.Hour
)

// Reading is the uptime of a cluster, which continues while this process is stopped.
type Reading struct {
	Of       string `json:"of"` // readings with different values cannot be compared
	UptimeMS int64  `json:"uptime_ms"`
}

// stored is the content of the file.
type stored struct {
	Reading Reading              `json:"reading,omitzero"`
	Ages    map[string]storedAge `json:"ages"`
}

type storedAge struct {
	Modified int64 `json:"modified,omitempty"`
	AgeMS    int64 `json:"age_ms"`
}

type record struct {
	modified int64     // the time of the file, in Unix milliseconds; only to notice a change
	since    time.Time // has a monotonic reading
	loaded   bool      // an earlier process has measured it
}

// Book has the ages of some files, by name. Its methods may be called concurrently.
type Book struct {
	path   string
	opened time.Time
	saving sync.Mutex // held while the file is written

	mu      sync.Mutex // guards the fields below
	records map[string]record
	// first: there is no file yet, so the times of files are all that is known about their age.
	first   bool
	changed bool
	saved   time.Time
	reading Reading   // at readAt
	readAt  time.Time // zero: reading is from the file
}

// Open reads the ages that an earlier process has saved. If the file is damaged, all ages begin again.
func Open(path string) *Book {
	b := &Book{path: path, opened: time.Now(), records: map[string]record{}}
	data, err := os.ReadFile(path)
	b.first = errors.Is(err, fs.ErrNotExist)
	var file stored
	if err != nil || json.Unmarshal(data, &file) != nil {
		return b
	}
	b.reading = file.Reading
	for name, a := range file.Ages {
		b.records[name] = record{a.Modified, b.opened.Add(-time.Duration(a.AgeMS) * time.Millisecond), true}
	}
	return b
}

// Since returns since when a file has had its time of modification. The result has a monotonic reading, so
// compare it only with times that have one too.
func (b *Book) Since(name string, modified time.Time) time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	r, known := b.records[name]
	if known && r.modified == modified.UnixMilli() {
		return r.since
	}
	return b.begin(name, modified, known)
}

// Known is Since for a caller that reports each change with Set.
func (b *Book) Known(name string, modified time.Time) time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	if r, known := b.records[name]; known {
		return r.since
	}
	return b.begin(name, modified, false)
}

// begin starts the age of a file; mu is held.
func (b *Book) begin(name string, modified time.Time, known bool) time.Time {
	since := time.Now()
	if b.first && !known && modified.Before(b.opened) {
		since = b.opened.Add(-b.opened.Sub(modified))
	}
	b.records[name], b.changed = record{modified: modified.UnixMilli(), since: since}, true
	return since
}

// Set records that the age of a file has begun at a time.
func (b *Book) Set(name string, modified, since time.Time) {
	now := time.Now()
	r := record{modified: modified.UnixMilli(), since: now.Add(-now.Sub(since))}
	b.mu.Lock()
	defer b.mu.Unlock()
	if old := b.records[name]; old.modified != r.modified || !old.since.Equal(r.since) {
		b.records[name], b.changed = r, true
	}
}

// Observe receives the uptime of the cluster. The first call adds to the saved ages how much of it has passed
// while no process had the book, and reports whether there was any.
func (b *Book) Observe(now Reading) (aged bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	missed := time.Duration(now.UptimeMS-b.reading.UptimeMS)*time.Millisecond - time.Since(b.opened)
	aged = b.readAt.IsZero() && b.reading.Of == now.Of && missed > 0
	b.reading, b.readAt = now, time.Now()
	if !aged {
		return false
	}
	for name, r := range b.records {
		if r.loaded {
			r.since = r.since.Add(-missed)
			b.records[name] = r
		}
	}
	b.changed = true
	return true
}

// Save stores the ages for the next process, unless it has done so recently. It forgets the files for which
// exists returns false. Call it regularly, after Since or Known was called for all files.
func (b *Book) Save(exists func(name string) bool) error {
	b.saving.Lock()
	defer b.saving.Unlock()
	b.mu.Lock()
	b.first = false
	idle := time.Since(b.saved)
	hasChanges := b.changed && len(b.records) > 0
	worthSaving := hasChanges || idle >= saveAges
	if idle < saveChanges || !worthSaving {
		b.mu.Unlock()
		return nil
	}
	records, reading, readAt := maps.Clone(b.records), b.reading, b.readAt
	b.saved, b.changed = time.Now(), false
	b.mu.Unlock()

	if readAt.IsZero() {
		readAt = b.opened
	}
	reading.UptimeMS += time.Since(readAt).Milliseconds() // the ages have that time already
	file := stored{Reading: reading, Ages: map[string]storedAge{}}
	for name, r := range records {
		if exists(name) {
			file.Ages[name] = storedAge{r.modified, time.Since(r.since).Milliseconds()}
		} else {
			b.forget(name, r)
		}
	}
	data, err := json.Marshal(file)
	if err != nil {
		return err
	}
	return durable.WriteFile(b.path, data, 0o600)
}

// forget deletes a record, unless it has changed.
func (b *Book) forget(name string, r record) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.records[name] == r {
		delete(b.records, name)
	}
}
