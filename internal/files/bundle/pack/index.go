package pack

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"

	"rcd/internal/files/bundle"
	"rcd/internal/files/worktree"
)

const (
	// tick exceeds the resolution of file timestamps: 10 ms on Linux, 16 ms on Windows. Reading
	// starts one tick after the listing, so that any further edit changes the file's stamp. Waiting
	// avoids relying on a file server's clock, which can be wrong.
	tick = 20 * time.Millisecond
	// coarseTick exceeds the resolution of file systems with one- or two-second timestamps, such as
	// FAT. That is too long to wait, so newer files are left out of the index and reread next time.
	coarseTick = 3 * time.Second
	// indexAge is how long another project's index is retained after its last update.
	indexAge = 30 * 24 * time.Hour

	indexSuffix = worktree.CacheSuffix
	indexHeader = "rc index 1\n"
	sumSize     = sha256.Size
)

// index maps each piece's key to its checksum. On disk, it consists of a header, the pairs, and a
// SHA-256 of both.
type index map[bundle.Sum]bundle.Sum

// key identifies the content of a piece without reading it.
func (p *piece) key() bundle.Sum {
	h, text := sha256.New(), make([]byte, 0, 256)
	for _, e := range p.files {
		text = append(append(text[:0], e.Path...), 0)
		for _, n := range [...]uint64{uint64(p.offset), uint64(e.Size), uint64(e.Modified), uint64(e.Changed), e.Inode} {
			text = binary.LittleEndian.AppendUint64(text, n)
		}
		h.Write(text)
	}
	return bundle.Sum(h.Sum(nil))
}

// isRacy reports whether coarse timestamps could let a later edit leave the piece's key unchanged.
func (p *piece) isRacy(now time.Time) bool {
	for _, e := range p.files {
		for _, at := range [...]int64{e.Modified, e.Changed} {
			if at%int64(time.Second) == 0 && now.Sub(time.Unix(0, at)).Abs() < coarseTick {
				return true
			}
		}
	}
	return false
}

// UserIndexDir returns the current user's index directory, or "" if there is no cache directory.
func UserIndexDir() string {
	cache, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	return filepath.Join(cache, "rc", "index")
}

// indexFile returns the path of a tree's index, or "" if indexDir is empty.
func indexFile(indexDir, tree string) string {
	if indexDir == "" {
		return ""
	}
	return filepath.Join(indexDir, bundle.SumOf([]byte(tree)).String()[:32]+indexSuffix)
}

// readIndex returns an empty index if the file is missing or damaged.
func readIndex(file string) index {
	data, _ := os.ReadFile(file) // missing data fails the checksum test
	return decodeIndex(data)
}

func decodeIndex(data []byte) index {
	x := index{}
	end := len(data) - sumSize
	if end < 0 || bundle.SumOf(data[:end]) != bundle.Sum(data[end:]) {
		return x
	}
	for pairs, ok := bytes.CutPrefix(data[:end], []byte(indexHeader)); ok && len(pairs) >= 2*sumSize; pairs = pairs[2*sumSize:] {
		x[bundle.Sum(pairs)] = bundle.Sum(pairs[sumSize:])
	}
	return x
}

func (x index) encode() []byte {
	data := []byte(indexHeader)
	for key, sum := range x {
		data = append(append(data, key[:]...), sum[:]...)
	}
	sum := bundle.SumOf(data)
	return append(data, sum[:]...)
}

// replace writes x to file if it differs from old. Concurrent writers are safe, because any of
// their indexes is valid. Losing an index only costs time, so replace ignores errors and does not
// sync.
func (x index) replace(file string, old index) {
	dir := filepath.Dir(file)
	if file == "" || maps.Equal(x, old) || os.MkdirAll(dir, 0o700) != nil {
		return
	}
	f, err := os.CreateTemp(dir, "new-*"+indexSuffix)
	if err != nil {
		return
	}
	_, err = f.Write(x.encode())
	if f.Close() != nil || err != nil || os.Rename(f.Name(), file) != nil {
		_ = os.Remove(f.Name())
	}
	if len(old) == 0 { // clean up only when adding a new index
		removeOldIndexes(dir)
	}
}

func removeOldIndexes(dir string) {
	found, _ := os.ReadDir(dir) // cleanup is best effort
	for _, f := range found {
		if info, err := f.Info(); err == nil && strings.HasSuffix(f.Name(), indexSuffix) && time.Since(info.ModTime()) > indexAge {
			_ = os.Remove(filepath.Join(dir, f.Name()))
		}
	}
}
