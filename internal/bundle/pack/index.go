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

	"rcd/internal/bundle"
	"rcd/internal/worktree"
)

const (
	// tick is more than a step of the clock that gives files their times: 10 ms on Linux, 16 ms on Windows. An edit
	// that is a tick later than the listing changes the stamp, so reading begins only then. No clocks are compared,
	// because that of a file server can be wrong.
	tick = 20 * time.Millisecond
	// coarseTick is the same for file systems that keep only seconds, or even seconds as FAT does. It is too long
	// to wait for, so files of this age are read again the next time.
	coarseTick = 3 * time.Second
	// indexAge is the time after its last change for which the index of another directory is kept.
	indexAge = 30 * 24 * time.Hour

	indexSuffix = worktree.CacheSuffix
	indexHeader = "rc index 1\n"
	sumSize     = sha256.Size
)

// index maps the key of a piece to its name. The file has a header, these pairs, and the SHA-256 of both.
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

// isRacy reports whether an edit after now could leave the key as it is.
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

// UserIndexDir returns the directory for the indexes of this user, or "" without a cache directory.
func UserIndexDir() string {
	cache, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	return filepath.Join(cache, "rc", "index")
}

// indexFile returns the name of the index of a tree, or "" if there is no directory for indexes.
func indexFile(indexDir, tree string) string {
	if indexDir == "" {
		return ""
	}
	return filepath.Join(indexDir, bundle.SumOf([]byte(tree)).String()[:32]+indexSuffix)
}

// readIndex returns an empty index if the file is missing or damaged.
func readIndex(file string) index {
	data, _ := os.ReadFile(file) // what is missing fails the check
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

// replace stores x in a file that had old. Of several processes the last one wins, and its pairs are true for
// all. A failure only costs time, so it reports none and does not wait for the disk.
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
	if len(old) == 0 { // the directory has grown
		removeOldIndexes(dir)
	}
}

func removeOldIndexes(dir string) {
	found, _ := os.ReadDir(dir) // they stay until the next time
	for _, f := range found {
		if info, err := f.Info(); err == nil && strings.HasSuffix(f.Name(), indexSuffix) && time.Since(info.ModTime()) > indexAge {
			_ = os.Remove(filepath.Join(dir, f.Name()))
		}
	}
}
