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

	"rcd/internal/ages"
	"rcd/internal/bundle"
)

// Errors of a Store wrap one of these, bundle.ErrInvalid, or an error of Options.Needed or of the context.
var (
	// ErrUnknown means that a bundle was not begun, or was evicted.
	ErrUnknown = errors.New("the bundle is not stored here")
	// ErrNotListed means that the manifest does not list an object.
	ErrNotListed = errors.New("the object is not a part of the bundle")
	// ErrMissing means that an object of a bundle was not put yet, or was damaged.
	ErrMissing = errors.New("the object is not stored here")
	// ErrNoRoom means that the limit is reached, or that the disk is full or cannot be written.
	ErrNoRoom = errors.New("no room")
	// ErrShare means that the bundles of an owner that are in use would exceed the owner's share.
	ErrShare = errors.New("share exceeded")
)

// Owner identifies the owner of bundles. Owners share no objects.
type Owner [16]byte

// OwnerOf returns the Owner for any text that differs between owners.
func OwnerOf(name string) Owner {
	sum := bundle.SumOf([]byte(name))
	return Owner(sum[:len(Owner{})])
}

// String returns the name of the owner's directory.
func (o Owner) String() string { return hex.EncodeToString(o[:]) }

// ParseOwner reads what String returns.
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
	// Limit returns the most bytes that the store may use on a disk of this size. Nil: no limit.
	Limit func(disk int64) int64
	// Reserve returns the bytes that must stay free on a disk of this size. Nil: the function Reserve.
	Reserve func(disk int64) int64
	// Keep is how long Sweep leaves a complete bundle after its last use. 0: until its room is needed.
	Keep time.Duration
	// AgesFile stores how long bundles have been unused, outside of Dir. "": after a restart, the wall clock and
	// the times of their files decide.
	AgesFile string
	// KeepResults replaces Keep for the results of HalfForResults. It is called with a lock. Nil: Keep.
	KeepResults func() time.Duration
	// HalfForResults limits the bundles with bundle.Manifest.Results to half of the limit and of each share.
	HalfForResults bool
	// Durable syncs each object to the disk before it counts as stored. A cache does not need it.
	Durable bool
	// Needed returns the bundles that must not be evicted, in addition to those that are held. It is
	// called before each eviction, without a lock. After an error, nothing is evicted. Nil: none.
	Needed func(context.Context) (map[Key]bool, error)
	// Disk replaces the function that returns the size and the free space of a disk.
	Disk   func(dir string) (size, free int64, err error)
	Logger *slog.Logger
}

// Store is a directory with bundles. Its methods may be called concurrently. It has no goroutine.
type Store struct {
	options Options
	ages    *ages.Book    // nil without Options.AgesFile
	writers chan struct{} // has an element for each object that is being written

	mu       sync.Mutex // guards the fields below, and those of all values that they refer to
	owners   map[Owner]*account
	bundles  map[Key]*entry
	holds    map[Key]int
	bytes    int64  // the cost of all bundles and objects, also of missing ones
	promised int64  // the cost of the missing objects
	results  int64  // the part of bytes that bundles with results list
	uses     uint64 // counts the uses of bundles
	failure  error  // of the last write, at failedAt
	failedAt time.Time
}

// account contains the objects of one owner.
type account struct {
	objects map[bundle.Sum]*object
	bundles int
	bytes   int64 // the weight of the objects and manifests
	results int64 // the part of bytes that bundles with results list
	// written counts the new names in the directory. The first synced of them are on the disk.
	written, synced uint64
}

// entry is a bundle.
type entry struct {
	key       Key
	manifest  *object   // not in account.objects
	objects   []*object // each once, ordered by sum
	bytes     int64     // of the files
	results   bool      // it counts towards the half for results
	demoted   bool      // see Demote
	cacheOnly bool      // see BeginOffer
	used      time.Time
	use       uint64 // Store.uses at that time
}

// object is a file of the store, or the room for it.
type object struct {
	sum      bundle.Sum
	size     int64
	name     string // of a manifest; "" for other objects
	refs     int    // the bundles that list it
	results  int    // those of them with results
	present  bool
	modified int64     // the time of the file when it was stored or found, in Unix nanoseconds
	checked  time.Time // when this process last compared it with its sum
}

const manifestSuffix = ".bundle"

func (s *Store) dir(owner Owner) string { return filepath.Join(s.options.Dir, owner.String()) }

func (s *Store) path(owner Owner, o *object) string {
	if o.name != "" {
		return filepath.Join(s.dir(owner), o.name)
	}
	return filepath.Join(s.dir(owner), o.sum.String())
}

// Hold protects a bundle from eviction until release is called. The bundle need not be begun yet.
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
	// Have is the size of the stored objects, Total that of all objects, and Bytes that of the files.
	Have, Total, Bytes int64
}

// State returns what is known about a bundle without reading the disk, or false if it is not begun.
func (s *Store) State(key Key) (State, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.bundles[key]
	if e == nil {
		return State{}, false
	}
	state := State{Bytes: e.bytes}
	for o := range e.all {
		if state.Total += o.size; o.present {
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

// add enters a bundle, whose new objects are missing; mu is held. It fails if an object is known with
// another size.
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

// remove deletes a bundle and the objects that no other lists, and returns the bytes that this frees on
// the disk; mu is held.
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

// discard deletes the file of an object, which is missing from then on; mu is held.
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

// weight returns what an object counts towards the share of its owner. Tiny objects and manifests count more
// than their size, so that a share also limits the memory for them, to about 2 % of it.
func (o *object) weight() int64 {
	if o.name != "" {
		return max(o.size*manifestWeight, leastWeight)
	}
	return max(o.cost(), leastWeight)
}
