package bundle

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"rcd/internal/codec"
)

const (
	// MaxObject limits each object, also a manifest. Proxies accept request bodies of this size.
	MaxObject = 1 << 20
	// MaxObjects limits the objects of a bundle, so that its manifest fits into one.
	MaxObjects = 25_000
	// MaxFile limits a file. It exceeds what a manifest can name, because hosts also copy results without one.
	MaxFile = 1 << 40
	// MaxPath limits a path and the target of a link, as Linux does.
	MaxPath = 4096

	// Kept is how long the controllers keep a bundle after its last job, if they have room.
	Kept = 7 * 24 * time.Hour

	version = 1
)

// ErrInvalid is wrapped by errors about an object that no client creates.
var ErrInvalid = errors.New("invalid bundle")

// Sum is the SHA-256 of an object.
type Sum [sha256.Size]byte

// SumOf returns the name of an object.
func SumOf(object []byte) Sum { return sha256.Sum256(object) }

// String returns the sum in lower-case hex.
func (s Sum) String() string { return hex.EncodeToString(s[:]) }

// ParseSum reads what String returns.
func ParseSum(text string) (Sum, error) {
	raw, err := hex.DecodeString(text)
	if err != nil || len(raw) != sha256.Size || text != strings.ToLower(text) {
		return Sum{}, fmt.Errorf("%.80q is not a SHA-256 in lower-case hex", text)
	}
	return Sum(raw), nil
}

// Ref names an object of 1 to MaxObject bytes.
type Ref struct {
	_    struct{} `cbor:",toarray"`
	Sum  Sum
	Size int64
}

// Manifest lists the objects of a bundle in their order. An object can occur several times.
type Manifest struct {
	Version uint  `cbor:"1,keyasint"` // set by Encode
	Lists   []Ref `cbor:"2,keyasint,omitempty"`
	Data    []Ref `cbor:"3,keyasint,omitempty"`
	// Results: a job has written the files. The controllers have less room for such bundles.
	Results bool `cbor:"4,keyasint,omitempty"`
}

// Encode returns the manifest as an object. The same manifest always gives the same bytes.
func (m Manifest) Encode() []byte {
	m.Version = version
	return codec.MustMarshal(m)
}

// DecodeManifest reads and checks what Encode returns.
func DecodeManifest(object []byte) (Manifest, error) {
	var m Manifest
	if err := codec.Unmarshal(object, &m); err != nil {
		return Manifest{}, fmt.Errorf("%w: manifest: %w", ErrInvalid, err)
	}
	if m.Version != version {
		return Manifest{}, fmt.Errorf("%w: its format is %d, and this version reads %d", ErrInvalid, m.Version, version)
	}
	if n := len(m.Lists) + len(m.Data); n > MaxObjects {
		return Manifest{}, fmt.Errorf("%w: %d objects, at most %d", ErrInvalid, n, MaxObjects)
	}
	sizes := map[Sum]int64{}
	for _, ref := range slices.Concat(m.Lists, m.Data) {
		known, ok := sizes[ref.Sum]
		conflicts := ok && known != ref.Size
		if ref.Size < 1 || ref.Size > MaxObject || conflicts {
			return Manifest{}, fmt.Errorf("%w: object %s cannot have %d bytes", ErrInvalid, ref.Sum, ref.Size)
		}
		sizes[ref.Sum] = ref.Size
	}
	return m, nil
}

// Objects returns each list and each object with data once, in the order in which a reader needs them.
func (m Manifest) Objects() []Ref {
	seen := map[Sum]bool{}
	return slices.DeleteFunc(slices.Concat(m.Lists, m.Data), func(ref Ref) bool {
		repeated := seen[ref.Sum]
		seen[ref.Sum] = true
		return repeated
	})
}

// Bytes returns the size of all files.
func (m Manifest) Bytes() (n int64) {
	for _, ref := range m.Data {
		n += ref.Size
	}
	return n
}

// Type is the type of an entry.
type Type uint8

// The types of entries. The values are part of the format.
const (
	File Type = iota + 1
	Dir
	Link
)

// Entry is a file, a directory or a link below the root of the tree, which has no entry. Paths are bytes,
// because they need not be UTF-8.
type Entry struct {
	Path     []byte `cbor:"1,keyasint"` // relative, with slashes
	Type     Type   `cbor:"2,keyasint"`
	Mode     uint32 `cbor:"3,keyasint,omitempty"` // permission bits
	Size     int64  `cbor:"4,keyasint,omitempty"` // of a file
	Modified int64  `cbor:"5,keyasint,omitempty"` // in Unix nanoseconds; 0: unknown
	Target   []byte `cbor:"6,keyasint,omitempty"` // of a link
	// Received, in the results of a job: the job has started with this entry, and has not changed it.
	Received bool `cbor:"7,keyasint,omitempty"`
	// Submitted, in the results of a job: the contents are still those of the submit, where the file has this
	// value of Modified. The job has changed only its mode, its times or its names. 0: it has written the file.
	Submitted int64 `cbor:"8,keyasint,omitempty"`
	// Replaces, in the results of a job, is the sum of Modified and Size of the submitted file that the job has
	// written over; 0: none, or unknown.
	Replaces int64 `cbor:"10,keyasint,omitempty"`
	// Sparse, in the results of a job: the file has holes, so a reader should not write its blocks of zeros.
	Sparse bool `cbor:"9,keyasint,omitempty"`
	// Mirrored, in a submit: only --mirror has added the entry, so it is no code.
	Mirrored bool `cbor:"11,keyasint,omitempty"`
}

// ComparePaths is the order of the entries in results: by name, with the contents of a directory directly after it.
func ComparePaths(a, b []byte) int {
	for i := range min(len(a), len(b)) {
		switch {
		case a[i] == b[i]:
		case a[i] == '/':
			return -1
		case b[i] == '/':
			return 1
		default:
			return cmp.Compare(a[i], b[i])
		}
	}
	return cmp.Compare(len(a), len(b))
}

// Within reports whether path is dir or below it.
func Within(path, dir string) bool {
	rest, ok := strings.CutPrefix(path, dir)
	return ok && (rest == "" || rest[0] == '/')
}

// EncodeList returns entries as an object. The caller keeps it within MaxObject.
func EncodeList(entries []Entry) []byte { return codec.MustMarshal(entries) }

// DecodeList reads what EncodeList returns, and checks each entry. It does not check that parents
// are directories: the reader must never follow a link.
func DecodeList(object []byte) ([]Entry, error) {
	var entries []Entry
	if err := codec.UnmarshalKnown(object, &entries); err != nil {
		return nil, fmt.Errorf("%w: list: %w", ErrInvalid, err)
	}
	for i := range entries {
		if e := &entries[i]; !e.valid() {
			return nil, fmt.Errorf("%w: entry %.200q", ErrInvalid, e.Path)
		}
	}
	return entries, nil
}

func (e *Entry) valid() bool {
	if len(e.Path) > MaxPath || len(e.Target) > MaxPath || slices.Contains(e.Path, 0) || slices.Contains(e.Target, 0) {
		return false
	}
	for part := range strings.SplitSeq(string(e.Path), "/") {
		if part == "" || part == "." || part == ".." {
			return false
		}
	}
	if e.Mode&^0o777 != 0 || (e.Type == Link) != (len(e.Target) > 0) {
		return false
	}
	switch e.Type {
	case File:
		return e.Size >= 0 && e.Size <= MaxFile
	case Dir, Link:
		return e.Size == 0
	}
	return false
}
