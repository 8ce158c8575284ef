package filecopy

import (
	"cmp"
	"encoding/hex"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"
)

const (
	// cacheAge is the time after which contents that were not used are deleted.
	cacheAge = 7 * 24 * time.Hour
	// maxCache limits the size of the cache, and cacheShare its part of the file system.
	maxCache   = 100 << 30
	cacheShare = 10
)

// cache contains the contents of files by checksum, so that the next copy of a directory sends only
// what has changed. Its files are copied, not linked, because jobs change their files. Errors
// only make a copy slower, so that they are not reported.
type cache struct{ root *os.Root }

// openCache opens the cache of the current user. It returns nil if there is no place for one.
func openCache() *cache {
	dir, err := os.UserCacheDir()
	if err != nil {
		return nil
	}
	dir = filepath.Join(dir, "rc", "files")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil
	}
	return &cache{root}
}

// open returns the file with this checksum, or nil. Its contents may be damaged.
func (c *cache) open(sum []byte) *os.File {
	name := hex.EncodeToString(sum)
	f, err := c.root.Open(name)
	if err != nil {
		return nil
	}
	now := time.Now()
	_ = c.root.Chtimes(name, now, now)
	return f
}

func (c *cache) remove(sum []byte) { _ = c.root.Remove(hex.EncodeToString(sum)) }

// add copies a file with a verified checksum, unless the disk may need the space: for the files that are still to arrive, left bytes
// in all, and for others.
func (c *cache) add(from *os.File, sum []byte, left int64) {
	name := hex.EncodeToString(sum)
	if _, err := c.root.Lstat(name); err == nil {
		return
	}
	_, spare := cacheSpace(c.root.Name())
	if info, err := from.Stat(); err != nil || info.Size()+left > spare {
		return
	}
	p, err := openPart(c.root, name)
	if err != nil {
		return
	}
	defer p.Close()
	if err := replaceContents(p.File, from); err != nil {
		_ = c.root.Remove(p.name) // the disk is full
		return
	}
	_ = p.commit(c.root, 0o600, time.Now(), unlessForeign)
}

// clean deletes old contents, and the oldest ones if the cache is too large.
func (c *cache) clean(now time.Time) {
	size, _ := cacheSpace(c.root.Name())
	c.shrink(now, min(maxCache, size/cacheShare))
}

func (c *cache) shrink(now time.Time, limit int64) {
	entries, err := fs.ReadDir(c.root.FS(), ".")
	if err != nil {
		return
	}
	var files []fs.FileInfo
	for _, e := range entries {
		if info, err := e.Info(); err == nil {
			files = append(files, info)
		}
	}
	slices.SortFunc(files, func(a, b fs.FileInfo) int { return cmp.Compare(b.ModTime().UnixNano(), a.ModTime().UnixNano()) })
	var size int64
	for _, f := range files {
		if size += f.Size(); size > limit || now.Sub(f.ModTime()) > cacheAge {
			_ = c.root.Remove(f.Name())
		}
	}
}
