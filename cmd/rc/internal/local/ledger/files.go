package ledger

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"rcd/cmd/rc/internal/local/volumestate"
	"rcd/internal/files/bundle"
	"rcd/internal/files/worktree"
)

// This file decides where the ledger stores a directory's records. There are three locations:
//
//   - Records for a checkout that has an ID are stored next to that ID, keyed by relative path.
//     They survive renaming the checkout and clearing the cache, and a copy of the checkout
//     inherits them.
//   - Records of when rc volume clear ran apply to every checkout, so they are stored in the
//     user's volume state (see package volumestate).
//   - All other records are stored in the user's cache, keyed by absolute path. Versions of rc up
//     to 0.9 use only the cache.

// cacheRetention is how long the cache keeps a directory's records after the last fetch into that
// directory. Records in the other two locations never expire, because they keep fetches from
// replacing or deleting downloaded checkpoints.
const cacheRetention = 365 * 24 * time.Hour

// ledgerFiles reads and writes the ledger's files. The dir parameter of its methods is a ledger key
// without the final file name.
type ledgerFiles struct {
	cache, cleared string                   // directories; "" if the user has no home
	checkouts      map[string][]recordStore // caches the results of storesOf
}

// recordStore is a checkout's directory of ledger files. dir contains the records of the files
// below top, the checkout's root.
type recordStore struct{ dir, top string }

func newLedgerFiles() ledgerFiles {
	l := ledgerFiles{cleared: volumestate.ClearedDir(), checkouts: map[string][]recordStore{}}
	if cache, err := os.UserCacheDir(); err == nil {
		l.cache = filepath.Join(cache, "rc", "fetched")
	}
	return l
}

// ForgetCheckouts makes the ledger look for checkouts again. Call it after one has received an ID.
func (l *Ledger) ForgetCheckouts() { clear(l.checkouts) }

// storesOf returns the stores of the checkouts that contain an absolute directory, innermost first.
func (l ledgerFiles) storesOf(dir string) []recordStore {
	stores, known := l.checkouts[dir]
	if known {
		return stores
	}
	for _, store := range worktree.FetchRecords(dir) {
		stores = append(stores, recordStore{dir: store, top: dir})
	}
	if parent := filepath.Dir(dir); parent != dir {
		stores = append(stores, l.storesOf(parent)...)
	}
	l.checkouts[dir] = stores
	return stores
}

// files returns the ledger files that can contain a directory's records, with the preferred file
// first. The other files can contain records that were written before the checkout had an ID, that
// an older rc wrote, or that could not be written to the preferred file.
func (l ledgerFiles) files(dir string) (files []string) {
	add := func(store, key string) {
		if store != "" {
			files = append(files, filepath.Join(store, bundle.SumOf([]byte(key)).String()[:32]))
		}
	}
	kind, local := "", dir
	if !filepath.IsAbs(dir) {
		kind, local, _ = strings.Cut(dir, " ")
	}
	if kind == clearedKind {
		add(l.cleared, dir)
	} else if filepath.IsAbs(local) {
		for _, store := range l.storesOf(filepath.Clean(local)) {
			if relative, err := filepath.Rel(store.top, local); err == nil {
				add(store.dir, kind+" "+filepath.ToSlash(relative))
			}
		}
	}
	add(l.cache, dir)
	return files
}

// read returns a directory's records, merged from all files that can contain them. It moves any
// misplaced records to the preferred file.
func (l ledgerFiles) read(dir string) records {
	files := l.files(dir)
	all, misplaced := records{}, false
	// Read the preferred file last, so that records are not missed while another process moves them
	// there.
	for i := len(files) - 1; i >= 0; i-- {
		for name, r := range readRecords(files[i]) {
			misplaced = misplaced || i > 0
			// If the timestamps are equal, keep the record that was read first, from the less
			// preferred file. It is an update that could not be written to the preferred file.
			if other, found := all[name]; !found || r.At.After(other.At) {
				all[name] = r
			}
		}
	}
	if misplaced {
		l.replace(files, all)
	}
	return all
}

// write replaces a directory's records. If the preferred file cannot be written, for example in a
// read-only checkout, it tries the other locations, ending with the cache.
func (l ledgerFiles) write(dir string, all records) (written bool) {
	for files := l.files(dir); len(files) > 0; files = files[1:] {
		if l.replace(files, all) {
			return true
		}
	}
	return false
}

// replace writes records to the first of the files, and then deletes the others.
func (l ledgerFiles) replace(files []string, all records) (written bool) {
	// Never create the parent directories of a checkout's record directory. If the checkout has
	// been renamed, that would recreate its old path.
	mkdir := os.Mkdir
	store := filepath.Dir(files[0])
	if store == l.cache || store == l.cleared {
		mkdir = os.MkdirAll
	}
	if err := mkdir(store, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return false
	}
	if !writeRecords(files[0], all) {
		return false
	}
	for _, file := range files[1:] {
		_ = os.Remove(file) // most do not exist
	}
	return true
}

// readRecords returns nil for a missing or damaged file.
func readRecords(file string) (all records) {
	if data, err := os.ReadFile(file); err != nil || json.Unmarshal(data, &all) != nil {
		return nil
	}
	return all
}

func writeRecords(file string, all records) (written bool) {
	if len(all) == 0 {
		err := os.Remove(file)
		return err == nil || errors.Is(err, fs.ErrNotExist)
	}
	f, err := os.CreateTemp(filepath.Dir(file), "new-")
	if err != nil {
		return false
	}
	err = json.NewEncoder(f).Encode(all)
	if f.Close() != nil || err != nil || os.Rename(f.Name(), file) != nil {
		_ = os.Remove(f.Name())
		return false
	}
	return true
}

// expiredMark is an empty file in the cache whose time is that of the last expireCache.
const expiredMark = "expired"

// expireCache deletes old records from the cache, at most once a day. Each array member has a file
// there, so examining them all would slow down every fetch after a large sweep.
func (l ledgerFiles) expireCache() {
	mark := filepath.Join(l.cache, expiredMark)
	if info, err := os.Stat(mark); l.cache == "" || (err == nil && time.Since(info.ModTime()).Abs() < 24*time.Hour) {
		return
	}
	_ = os.WriteFile(mark, nil, 0o600) // without it, the next fetch repeats the work
	files, _ := os.ReadDir(l.cache)
	for _, f := range files {
		if info, err := f.Info(); err == nil && time.Since(info.ModTime()) > cacheRetention {
			_ = os.Remove(filepath.Join(l.cache, f.Name()))
		}
	}
}
