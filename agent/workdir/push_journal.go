package workdir

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"rcd/internal/disk/durable"
	"rcd/internal/files/bundle"
)

// Pushes keep their state beside the job's directory, where the job cannot reach it: a journal in the
// format of a baseline, and a stash with incoming files and the originals that they replaced.

const (
	pushedSuffix = ".pushed"
	// maxJournal bounds the agent's memory. It holds about 400,000 pushed files.
	maxJournal = 32 << 20
)

func journalFile(dir string) string { return filepath.Join(originFile(dir)+pushedSuffix, "journal") }
func stashDir(dir string) string    { return filepath.Join(originFile(dir)+pushedSuffix, "stash") }

// stashName returns the name of a replaced file in the stash.
func stashName(name string) string { return bundle.SumOf([]byte(name)).String() }

// journalKind is the type of a journal entry. Its values are stored on disk.
type journalKind byte

const (
	pushedEntry   journalKind = iota
	replacedInput             // stashing and restoring change its ctime, so the baseline no longer matches
)

type journalEntry struct {
	kind  journalKind
	stamp stamp
}

func (e journalEntry) appendTo(b []byte, name string) []byte {
	return e.stamp.appendTo(append(append(b, name...), 0, byte(e.kind)))
}

// journal lists what was pushed into a directory. All its users share one value, and an entry is added
// before its file appears, so that a concurrent listing never mistakes the file for a result.
type journal struct {
	users    int        // guarded by journals.mu
	changing sync.Mutex // held while a file is installed or pushes are reverted

	mu      sync.Mutex // guards the fields below
	entries map[string][]journalEntry
	size    int64 // total bytes of the complete records in the file
}

// journals holds the journals that are in use.
type journals struct {
	mu    sync.Mutex // guards byDir
	byDir map[string]*journal
}

func (all *journals) open(dir string) (j *journal, release func()) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byDir == nil {
		all.byDir = map[string]*journal{}
	}
	if j = all.byDir[dir]; j == nil {
		j = &journal{}
		data, _ := os.ReadFile(journalFile(dir)) // without it, pushed files count as results
		j.load(data)
		all.byDir[dir] = j
	}
	j.users++
	return j, func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		if j.users--; j.users == 0 {
			delete(all.byDir, dir)
		}
	}
}

func (j *journal) load(data []byte) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.entries, j.size = map[string][]journalEntry{}, 0
	for r := (&baselineReader{in: bufio.NewReaderSize(bytes.NewReader(data), bundle.MaxPath+1)}); r.advance(); {
		name := string(r.path)
		j.entries[name] = append(j.entries[name], journalEntry{journalKind(r.record[0]), decodeStamp(r.record[1:])})
		j.size += int64(len(name) + 1 + len(r.record))
	}
}

// add records an entry. The caller holds j.changing.
func (j *journal) add(file *os.File, name string, e journalEntry) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.size > maxJournal {
		return errors.New("too many files were pushed to this job; submit a new one")
	}
	n, err := file.WriteAt(e.appendTo(nil, name), j.size)
	if err == nil {
		j.entries[name] = append(j.entries[name], e)
		j.size += int64(n)
	}
	return err
}

func (j *journal) entriesOf(name string) []journalEntry {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.entries[name]
}

// isPushed reports whether an entry came from a push, and has not been written since.
func (j *journal) isPushed(name string, s stamp) bool {
	return slices.ContainsFunc(j.entriesOf(name), func(e journalEntry) bool { return e.kind == pushedEntry && s.sameData(e.stamp) })
}

// withPushed is a baseline in which pushed files are inputs.
type withPushed struct {
	baseline
	journal *journal
}

func (b withPushed) provenanceOf(name string, s stamp) provenance {
	for _, e := range b.journal.entriesOf(name) {
		if s.sameData(e.stamp) && (e.kind == pushedEntry || s.mode == e.stamp.mode) {
			return input
		}
	}
	return b.baseline.provenanceOf(name, s)
}

// RevertPushes undoes the pushes into a directory that another attempt is about to reuse. Pushed files
// that the job has changed are results, and stay. After an error, it can be called again.
func (d *Dirs) RevertPushes(job Job) error {
	dir := d.Path(job)
	j, release := d.journals.open(dir)
	defer release()
	j.changing.Lock()
	defer j.changing.Unlock()
	if len(j.entries) == 0 {
		return nil
	}
	user, stash, err := openStash(dir)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(stash) }()
	var remaining []byte
	err = user.Do(func() error {
		for _, name := range slices.Backward(slices.Sorted(maps.Keys(j.entries))) { // children first
			if err := j.revert(dir, stash, name); err != nil && !isGone(err) {
				return fmt.Errorf("revert pushed file %q: %w", name, err)
			}
			for _, e := range j.entries[name] {
				if e.kind == replacedInput {
					remaining = e.appendTo(remaining, name)
				}
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	j.load(remaining)
	return cmp.Or(durable.WriteFile(journalFile(dir), remaining, 0o600), os.RemoveAll(stashDir(dir)))
}

func (j *journal) revert(dir string, stash int, name string) error {
	above, base := path.Split(name)
	parent, err := openBelow(dir, above)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(parent) }()
	now, err := stampAt(parent, base)
	if err != nil || !j.isPushed(name, now) {
		return err
	}
	if now.mode&unix.S_IFMT == unix.S_IFDIR {
		_ = unix.Unlinkat(parent, base, unix.AT_REMOVEDIR) // fails, as intended, if it contains results
		return nil
	}
	err = unix.Renameat(stash, stashName(name), parent, base)
	if errors.Is(err, fs.ErrNotExist) { // the push created it
		return unix.Unlinkat(parent, base, 0)
	}
	return err
}
