package worktree

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
)

// CacheSuffix ends the name of every file in Tree.CacheDir. Package pack keeps its indexes in the
// same directory, expires all files with this suffix, and never uploads them.
const CacheSuffix = ".index"

// The cache holds one value for each project and slot. A file contains the SHA-256 of the key, the
// CRC of the value, and the value. Losing one only costs time, so writes are not synced and their
// errors are ignored.

const cacheHeaderSize = sha256.Size + crc32.Size

func cacheHeader(key string, value []byte) []byte {
	sum := sha256.Sum256([]byte(key))
	return binary.BigEndian.AppendUint32(sum[:], crc32.ChecksumIEEE(value))
}

func (t *Tree) cacheFile(slot string) string {
	project := sha256.Sum256([]byte(t.Dir))
	return filepath.Join(t.CacheDir, fmt.Sprintf("%x-%s%s", project[:16], slot, CacheSuffix))
}

// ReadCache returns the value in a slot, if it is intact and was written with the same key.
func (t *Tree) ReadCache(slot, key string) (value []byte, found bool) {
	if t.CacheDir == "" {
		return nil, false
	}
	data, err := os.ReadFile(t.cacheFile(slot))
	if err != nil || len(data) < cacheHeaderSize {
		return nil, false
	}
	value = data[cacheHeaderSize:]
	if !bytes.HasPrefix(data, cacheHeader(key, value)) {
		return nil, false
	}
	return value, true
}

// WriteCache atomically replaces the value in a slot. The key must cover everything that the value
// depends on.
func (t *Tree) WriteCache(slot, key string, value []byte) {
	if t.CacheDir == "" || os.MkdirAll(t.CacheDir, 0o700) != nil {
		return
	}
	f, err := os.CreateTemp(t.CacheDir, "new-*"+CacheSuffix)
	if err != nil {
		return
	}
	_, err = f.Write(append(cacheHeader(key, value), value...))
	if f.Close() != nil || err != nil || os.Rename(f.Name(), t.cacheFile(slot)) != nil {
		_ = os.Remove(f.Name())
	}
}
