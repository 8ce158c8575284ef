package store

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"rcd/internal/disk/ages"
	"rcd/internal/files/bundle"
)

// Errors of a Store wrap one of these, bundle.ErrInvalid, or an error of Options.Needed or of the context.
var (
	// ErrUnknown means that Begin was never called for a bundle, or that the bundle was evicted.
	ErrUnknown = errors.New("the bundle is not stored here")
	// ErrNotListed means that the manifest does not list an object.
	ErrNotListed = errors.New("the object is not a part of the bundle")
	// ErrMissing means that an object has not been stored yet, or was discarded as corrupt.
	ErrMissing = errors.New("the object is not stored here")
	// ErrNoRoom means that the limit is reached, or that the disk is full or cannot be written.
	ErrNoRoom = errors.New("no room")
	// ErrShare means that the bundles of an owner that are in use would exceed the owner's share.
	ErrShare = errors.New("share exceeded")
)

// Owner identifies the owner of bundles. Owners share no objects.
type Owner [16]byte

// OwnerOf derives an Owner from any string that uniquely identifies the owner.
func OwnerOf(name string) Owner {
	sum := bundle.SumOf([]byte(name))
	return Owner(sum[:len(Owner{})])
}

// String returns the name of the owner's directory.
func (o Owner) String() string { return hex.EncodeToString(o[:]) }

// ParseOwner parses the output of Owner.String.
func ParseOwner(text string) (Owner, error) {
	raw, err := hex.DecodeString(text)
	if err != nil || len(raw) != len(Owner{}) || Owner(raw).String() != text {
		return Owner{}, fmt.Errorf("%.80q is not the key of an owner", text)
	}
	return Owner(raw), nil
}

// Key identifies a bundle in a store.
type Key struct {
	Owner Owner
	ID    bundle.Sum
}

// name identifies a bundle in Options.AgesFile.
func (k Key) name() string { return k.Owner.String() + "/" + k.ID.String() }

// Options configures a Store. Its functions may be called concurrently.
type Options struct {
	Dir string // created when it is needed; nothing else may write to it
	// Limit returns the store's maximum size in bytes, given the disk size. Nil means no limit.
	Limit func(disk int64) int64
	// Reserve returns the bytes to leave free, given the disk size. It defaults to func Reserve.
	Reserve func(disk int64) int64
	// Keep is how long a complete bundle is retained after its last use. If it is 0, bundles are
	// evicted only to free space.
	Keep time.Duration
	// AgesFile is a file outside Dir that records how long each bundle has been unused. If it is
	// empty, ages after a restart are derived from file times and the wall clock.
	AgesFile string
	// KeepResults, if set, overrides Keep for results when HalfForResults is true. It is called
	// with the store locked.
	KeepResults func() time.Duration
	// HalfForResults restricts job results to half of Limit and half of each owner's share.
	HalfForResults bool
	// Durable syncs each object to the disk before it counts as stored. A cache does not need it.
	Durable bool
	// Needed, if set, returns bundles to protect in addition to those protected by Hold. It is
	// called before each eviction, with the store unlocked. If it fails, nothing is evicted.
	Needed func(context.Context) (map[Key]bool, error)
	// Disk, if set, overrides how the disk's size and free space are measured.
	Disk   func(dir string) (size, free int64, err error)
	Logger *slog.Logger
}

// Store manages a directory of bundles. It is safe for concurrent use and starts no goroutines.
type Store struct {
	options Options
	ages    *ages.Book    // nil without Options.AgesFile
	writers chan struct{} // semaphore for concurrent object writes

	mu       sync.Mutex // guards the fields below, and those of all values that they refer to
	owners   map[Owner]*account
	bundles  map[Key]*entry
	holds    map[Key]int
	bytes    int64  // disk space for all manifests and objects, including missing ones
	promised int64  // the part of bytes reserved for missing objects
	results  int64  // the part of bytes referenced by results bundles
	uses     uint64 // incremented whenever a bundle is used
	failure  error  // the last write error, which occurred at failedAt
	failedAt time.Time
}

// account contains the objects of one owner.
type account struct {
	objects map[bundle.Sum]*object
	bundles int
	bytes   int64 // usage counted against the owner's share; see object.weight
	results int64 // the part of bytes referenced by results bundles
	// written counts the files added to the owner's directory. synced is the value that written had
	// at the last directory fsync.
	written, synced uint64
}

// entry is the in-memory record of a bundle.
type entry struct {
	key       Key
	manifest  *object   // not in account.objects
	objects   []*object // deduplicated and sorted by checksum
	bytes     int64     // total file size
	results   bool      // subject to Options.HalfForResults
	demoted   bool      // see Demote
	cacheOnly bool      // see BeginCacheOnly
	used      time.Time
	use       uint64 // value of Store.uses at the last use
}

// object is the in-memory record of a stored file, or of the space reserved for it.
type object struct {
	sum      bundle.Sum
	size     int64
	name     string // file name of a manifest; "" for other objects
	refs     int    // number of bundles that reference the object
	results  int    // number of results bundles among refs
	present  bool
	modified int64     // last known modification time of the file, in Unix nanoseconds
	checked  time.Time // when this process last verified the checksum
}

const manifestSuffix = ".bundle"

func (s *Store) dir(owner Owner) string { return filepath.Join(s.options.Dir, owner.String()) }

func (s *Store) path(owner Owner, o *object) string {
	if o.name != "" {
		return filepath.Join(s.dir(owner), o.name)
	}
	return filepath.Join(s.dir(owner), o.sum.String())
}

// Hold protects a bundle from eviction until release is called. It may be called before Begin.
func (s *Store) Hold(key Key) (release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.holds[key]++
	return sync.OnceFunc(func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.holds[key]--; s.holds[key] == 0 {
			delete(s.holds, key)
		}
	})
}

// Touch records a use of a bundle. Bundles are evicted in the order of their last use.
func (s *Store) Touch(key Key) {
	s.mu.Lock()
	e := s.bundles[key]
	if e != nil {
		s.use(e)
		s.setCacheOnly(e, false)
	}
	s.mu.Unlock()
	if e != nil {
		now := time.Now()
		_ = os.Chtimes(s.path(key.Owner, e.manifest), now, now) // matters only after a restart
	}
}

// use records a use in memory; mu is held.
func (s *Store) use(e *entry) {
	s.uses++
	e.used, e.use = time.Now(), s.uses
	e.demoted = false
}

// State describes a bundle in a store.
type State struct {
	// Missing lists the objects that are not stored, ordered by sum. It includes the manifest if that was
	// damaged.
	Missing []bundle.Ref
	// Have is the size of the stored objects, Total is the size of all objects, and Bytes is the
	// size of the files once extracted.
	Have, Total, Bytes int64
}

// State returns a bundle's state without reading the disk, or false if the bundle is unknown.
func (s *Store) State(key Key) (State, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.bundles[key]
	if e == nil {
		return State{}, false
	}
	state := State{Bytes: e.bytes}
	for o := range e.all {
		state.Total += o.size
		if o.present {
			state.Have += o.size
		} else {
			state.Missing = append(state.Missing, bundle.Ref{Sum: o.sum, Size: o.size})
		}
	}
	return state, true
}

// Complete reports whether all objects of a bundle are stored, without reading the disk.
func (s *Store) Complete(key Key) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.bundles[key]
	return e != nil && (s.promised == 0 || e.complete())
}

// all yields the manifest and the other objects.
func (e *entry) all(yield func(*object) bool) {
	if yield(e.manifest) {
		slices.Values(e.objects)(yield)
	}
}

func (e *entry) complete() bool {
	for o := range e.all {
		if !o.present {
			return false
		}
	}
	return true
}

func compareSums(a, b bundle.Sum) int { return slices.Compare(a[:], b[:]) }

// find returns an object of a bundle; mu is held.
func (s *Store) find(key Key, sum bundle.Sum) (*object, error) {
	e := s.bundles[key]
	if e == nil {
		return nil, ErrUnknown
	}
	if sum == key.ID {
		return e.manifest, nil
	}
	i, ok := slices.BinarySearchFunc(e.objects, sum, func(o *object, sum bundle.Sum) int { return compareSums(o.sum, sum) })
	if !ok {
		return nil, ErrNotListed
	}
	return e.objects[i], nil
}

// add registers a bundle and reserves space for its new objects; mu is held. It fails if the owner
// already has an object with the same checksum but a different size.
func (s *Store) add(key Key, size int64, m bundle.Manifest) (*entry, error) {
	a, refs := s.owners[key.Owner], m.Objects()
	if a == nil {
		a = &account{objects: map[bundle.Sum]*object{}}
		s.owners[key.Owner] = a
	}
	for _, ref := range refs {
		if o := a.objects[ref.Sum]; o != nil && o.size != ref.Size {
			return nil, fmt.Errorf("%w: object %s has %d bytes in another bundle, not %d", bundle.ErrInvalid, ref.Sum, o.size, ref.Size)
		}
	}
	e := &entry{key: key, bytes: m.Bytes(), results: m.Results && s.options.HalfForResults, objects: make([]*object, len(refs))}
	e.manifest = &object{sum: key.ID, size: size, name: key.ID.String() + manifestSuffix}
	for i, ref := range refs {
		if a.objects[ref.Sum] == nil {
			a.objects[ref.Sum] = &object{sum: ref.Sum, size: ref.Size}
		}
		e.objects[i] = a.objects[ref.Sum]
	}
	slices.SortFunc(e.objects, func(a, b *object) int { return compareSums(a.sum, b.sum) })
	for o := range e.all {
		if o.refs++; o.refs == 1 {
			a.bytes, s.bytes, s.promised = a.bytes+o.weight(), s.bytes+o.cost(), s.promised+o.cost()
		}
	}
	s.countResults(e, 1)
	a.bundles++
	s.bundles[key] = e
	return e, nil
}

// remove deletes a bundle and any objects that no other bundle references. It returns the disk
// space freed; mu is held.
func (s *Store) remove(e *entry) (freed int64) {
	a := s.owners[e.key.Owner]
	s.countResults(e, -1)
	for o := range e.all {
		if o.refs--; o.refs > 0 {
			continue
		}
		if o.present {
			freed += o.cost()
			s.discard(e.key.Owner, o)
		}
		a.bytes, s.bytes, s.promised = a.bytes-o.weight(), s.bytes-o.cost(), s.promised-o.cost()
		if o != e.manifest {
			delete(a.objects, o.sum)
		}
	}
	delete(s.bundles, e.key)
	if a.bundles--; a.bundles == 0 {
		delete(s.owners, e.key.Owner)
		_ = os.Remove(s.dir(e.key.Owner)) // fails while an object is being written
	}
	return freed
}

// discard deletes an object's file and marks the object as missing; mu is held.
func (s *Store) discard(owner Owner, o *object) {
	if err := os.RemoveAll(s.path(owner, o)); err != nil {
		s.options.Logger.Warn("cannot delete a file of a bundle", "err", err)
	}
	o.present = false
	s.promised += o.cost()
}

// block is the unit in which file systems allocate space.
const block = 4096

// cost returns the space that an object takes on the disk.
func (o *object) cost() int64 { return (o.size + block - 1) / block * block }

const (
	leastWeight    = 32 << 10
	manifestWeight = 8
)

// weight returns the bytes that an object counts against its owner's share. Tiny objects and
// manifests count for more than their size, which limits their in-memory records to about 2% of the
// share.
func (o *object) weight() int64 {
	if o.name != "" {
		return max(o.size*manifestWeight, leastWeight)
	}
	return max(o.cost(), leastWeight)
}
