package bundle

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"rcd/internal/codec"
	"rcd/internal/files/pathorder"
)

const (
	// MaxObject is the maximum size of an object or manifest in bytes. Proxies accept request
	// bodies of this size.
	MaxObject = 1 << 20
	// MaxObjects is the maximum number of objects per bundle, so that a manifest fits in MaxObject.
	MaxObjects = 25_000
	// MaxFile is the maximum file size in bytes. It exceeds the capacity of a stored bundle,
	// because hosts also use this format to copy results directly.
	MaxFile = 1 << 40
	// MaxPath is the maximum length of a path or symlink target, matching Linux's PATH_MAX.
	MaxPath = 4096

	// Retention is how long controllers retain a bundle after a job last used it, space permitting.
	Retention = 7 * 24 * time.Hour

	version = 1
)

// ErrInvalid is wrapped by errors about malformed objects, which a correct client never creates.
var ErrInvalid = errors.New("invalid bundle")

// Sum is the SHA-256 of an object.
type Sum [sha256.Size]byte

// SumOf returns an object's checksum, which also serves as its name.
func SumOf(object []byte) Sum { return sha256.Sum256(object) }

// String returns the sum in lower-case hex.
func (s Sum) String() string { return hex.EncodeToString(s[:]) }

// ParseSum parses the output of Sum.String.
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
	// Results marks files written by a job. Controllers apply a lower storage limit to results.
	Results bool `cbor:"4,keyasint,omitempty"`
}

// Encode returns the manifest as an object. The same manifest always gives the same bytes.
func (m Manifest) Encode() []byte {
	m.Version = version
	return codec.MustMarshal(m)
}

// DecodeManifest decodes and validates the output of Encode.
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

// Objects returns the distinct list and data objects, in the order in which a reader needs them.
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

// Entry describes a file, directory or symlink. The root directory has no entry. Paths are byte
// slices because they need not be valid UTF-8.
type Entry struct {
	Path     []byte `cbor:"1,keyasint"` // relative, with slashes
	Type     Type   `cbor:"2,keyasint"`
	Mode     uint32 `cbor:"3,keyasint,omitempty"` // permission bits
	Size     int64  `cbor:"4,keyasint,omitempty"` // of a file
	Modified int64  `cbor:"5,keyasint,omitempty"` // in Unix nanoseconds; 0: unknown
	Target   []byte `cbor:"6,keyasint,omitempty"` // of a link
	// Received is set in results if the job started with this entry and did not change it.
	Received bool `cbor:"7,keyasint,omitempty"`
	// Submitted is set in results if the job changed only a submitted file's mode, times or names.
	// It holds the file's Modified value in the submission, or 0 if the job wrote the contents.
	Submitted int64 `cbor:"8,keyasint,omitempty"`
	// Replaces is set in results to identify the submitted file that the job overwrote. It is that
	// file's Modified + Size, or 0 if there was no such file or it is unknown.
	Replaces int64 `cbor:"10,keyasint,omitempty"`
	// Sparse is set in results if the file has holes, so extraction should skip blocks of zeros.
	Sparse bool `cbor:"9,keyasint,omitempty"`
	// Mirrored is set in a submission if the entry was included only because of --mirror. Such an
	// entry does not count as source code.
	Mirrored bool `cbor:"11,keyasint,omitempty"`
}

// ComparePaths defines the order of entries in results: by name, with each directory immediately
// followed by its contents.
func ComparePaths(a, b []byte) int { return pathorder.Compare(a, b) }

// EncodeList encodes entries as a list object. The caller must ensure that it fits in MaxObject.
func EncodeList(entries []Entry) []byte { return codec.MustMarshal(entries) }

// DecodeList decodes the output of EncodeList and validates each entry. It does not verify that an
// entry's parents are directories, so the caller must never follow symlinks.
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
