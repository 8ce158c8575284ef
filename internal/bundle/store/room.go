package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"rcd/internal/bundle"
	"rcd/internal/room"
	"rcd/internal/textfmt"
)

const (
	// abandonedAfter is how long Sweep leaves an incomplete bundle after its last use.
	abandonedAfter = time.Hour
	// failedFor is how long no bundle is begun after a write has failed.
	failedFor = 10 * time.Second

	// leastFree is the reserve of a large disk. For a small disk it is one part in freeShare.
	leastFree = 2 << 30
	freeShare = 10
)

// Reserve returns the bytes that stay free on a disk of this size, as for the copies of output.
func Reserve(disk int64) int64 { return min(disk/freeShare, leastFree) }

// statDisk returns the size and the free space of the disk that contains a directory, or will contain it. A disk
// with few free inodes has no free space.
func statDisk(dir string) (size, free int64, err error) {
	d, err := room.Stat(dir)
	if d.Spare().Files <= 0 {
		return d.Size.Bytes, 0, err
	}
	return d.Size.Bytes, d.Free.Bytes, err
}

// disk is the state of the disk, and the limits that follow from it.
type disk struct{ free, reserve, limit int64 }

func (s *Store) disk() (disk, error) {
	size, free, err := s.options.Disk(s.options.Dir)
	if err != nil {
		return disk{}, fmt.Errorf("%w: %w", ErrNoRoom, err)
	}
	return disk{free: free, reserve: s.options.Reserve(size), limit: s.options.Limit(size)}, nil
}

func (s *Store) diskFull(d disk, need int64) error {
	return fmt.Errorf("%w: the disk of %s has %s free, must keep %s free, and needs %s more for files",
		ErrNoRoom, s.options.Dir, Size(d.free), Size(d.reserve), Size(need))
}

// Size returns a number of bytes for a message.
func Size(n int64) string { return textfmt.Size(n) }

// Begin stores the manifest of a bundle, whose ID is the sum of the manifest, and reserves room for its
// objects. It returns those that are missing, in the order in which a reader needs them. It can be repeated.
// Hold the bundle before, or have Options.Needed return it.
//
// It evicts bundles that are not in use, unless that cannot make enough room. If share is not 0, the bundles
// of the owner may take that many bytes, and at most three quarters of the limit.
func (s *Store) Begin(ctx context.Context, owner Owner, manifest []byte, share int64) ([]bundle.Ref, error) {
	return s.begin(ctx, owner, manifest, share, s.inUse)
}

// BeginWithoutEviction is Begin without an eviction.
func (s *Store) BeginWithoutEviction(ctx context.Context, owner Owner, manifest []byte, share int64) ([]bundle.Ref, error) {
	return s.begin(ctx, owner, manifest, share, func(context.Context) (protection, error) {
		return func(*entry) bool { return true }, nil
	})
}

// BeginReplacing is Begin, but evicts only bundles that were demoted.
func (s *Store) BeginReplacing(ctx context.Context, owner Owner, manifest []byte, share int64) ([]bundle.Ref, error) {
	return s.begin(ctx, owner, manifest, share, func(ctx context.Context) (protection, error) {
		inUse, err := s.inUse(ctx)
		return func(e *entry) bool { return !e.demoted || inUse(e) }, err
	})
}

// Backdate sets the time of the last use, for a bundle that was copied from another store.
func (s *Store) Backdate(key Key, used time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.bundles[key]; e != nil {
		e.used = used
		_ = os.Chtimes(s.path(key.Owner, e.manifest), used, used) // matters only after a restart
	}
}

func (s *Store) begin(ctx context.Context, owner Owner, manifest []byte, share int64, protect func(context.Context) (protection, error)) ([]bundle.Ref, error) {
	if len(manifest) > bundle.MaxObject {
		return nil, fmt.Errorf("%w: the manifest has %d bytes, at most %d", bundle.ErrInvalid, len(manifest), bundle.MaxObject)
	}
	m, err := bundle.DecodeManifest(manifest)
	if err != nil {
		return nil, err
	}
	key := Key{owner, bundle.SumOf(manifest)}
	defer s.Hold(key)()
	s.Touch(key)
	err = s.admit(key, int64(len(manifest)), m, share, nil)
	if errors.Is(err, errCrowded) {
		var inUse protection
		if inUse, err = protect(ctx); err == nil {
			err = s.admit(key, int64(len(manifest)), m, share, inUse)
		}
	}
	if err != nil {
		return nil, err
	}
	if err := s.Check(ctx, key); err != nil {
		return nil, err
	}
	if err := s.Put(ctx, key, key.ID, manifest); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(m.Objects(), func(ref bundle.Ref) bool { return s.owners[owner].objects[ref.Sum].present }), nil
}

// errCrowded means that a bundle does not fit without an eviction.
var errCrowded = errors.New("eviction needed")

// admit enters a bundle if it fits. It evicts only if inUse is not nil.
func (s *Store) admit(key Key, size int64, m bundle.Manifest, share int64, inUse protection) (err error) {
	d, errDisk := s.disk()
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.bundles[key]
	if e == nil {
		if e, err = s.add(key, size, m); err != nil {
			return err
		}
		s.use(e)
		defer func() {
			if err != nil {
				s.remove(e)
			}
		}()
	}
	switch {
	case e.complete():
		return nil
	case errDisk != nil:
		return errDisk
	}
	if err := s.recentFailure(); err != nil {
		return err
	}
	share = shareOn(d, share)
	a := s.owners[key.Owner]
	if s.fits(d) && a.bytes <= share && (!e.results || s.resultsFit(a, d, share)) {
		return nil
	}
	if inUse == nil {
		return errCrowded
	}
	idle := s.idle(inUse)
	all, own := s.yield(idle, key.Owner)
	switch {
	case d.free+all-s.promised < d.reserve:
		return s.diskFull(d, s.promised)
	case s.bytes-all > d.limit:
		return fmt.Errorf("%w: files that are in use would take %s in %s, whose limit is %s", ErrNoRoom, Size(s.bytes-all), s.options.Dir, Size(d.limit))
	case a.bytes-own > share:
		return fmt.Errorf("%w: %s of %s", ErrShare, Size(a.bytes-own), Size(share))
	}
	if e.results {
		if idle, err = s.evictResults(key.Owner, &d, share, idle); err != nil {
			return err
		}
	}
	for _, old := range idle {
		if old.key.Owner == key.Owner && a.bytes > share {
			d.free += s.remove(old)
		}
	}
	s.evict(d, idle)
	return nil
}

// recentFailure returns the error of a write within failedFor; mu is held.
func (s *Store) recentFailure() error {
	if time.Since(s.failedAt) < failedFor {
		return s.failure
	}
	return nil
}

// fits reports whether all bundles are within the limits, once they are complete; mu is held.
func (s *Store) fits(d disk) bool { return s.bytes <= d.limit && d.free-s.promised >= d.reserve }

// protection reports whether a bundle must stay; mu is held.
type protection func(*entry) bool

// inUse protects the bundles that are held or needed, and those that are used after the call has begun.
func (s *Store) inUse(ctx context.Context) (protection, error) {
	s.mu.Lock()
	before := s.uses
	s.mu.Unlock()
	var needed map[Key]bool
	if s.options.Needed != nil {
		var err error
		if needed, err = s.options.Needed(ctx); err != nil {
			return nil, fmt.Errorf("find the bundles that are needed: %w", err)
		}
	}
	return func(e *entry) bool { return needed[e.key] || s.holds[e.key] > 0 || e.use > before }, nil
}

// idle returns the bundles that may be evicted, the demoted and then the least recently used first; mu is held.
func (s *Store) idle(inUse protection) (list []*entry) {
	for _, e := range s.bundles {
		if !inUse(e) {
			list = append(list, e)
		}
	}
	slices.SortFunc(list, func(a, b *entry) int {
		return cmp.Or(cmp.Compare(a.worth(), b.worth()), a.used.Compare(b.used), cmp.Compare(a.use, b.use))
	})
	return list
}

// yield returns the room that the eviction of bundles would make, in all and for one owner; mu is held.
func (s *Store) yield(bundles []*entry, owner Owner) (all, own int64) {
	refs := map[*object]int{}
	for _, e := range bundles {
		for o := range e.all {
			if refs[o]++; refs[o] < o.refs {
				continue
			}
			if all += o.cost(); e.key.Owner == owner {
				own += o.weight()
			}
		}
	}
	return all, own
}

// evict removes idle bundles until the others fit; mu is held. Owners with more than a quarter of the limit
// come first, so that one cannot displace the bundles of all others.
func (s *Store) evict(d disk, idle []*entry) {
	for _, above := range []int64{d.limit / 4, 0} {
		for _, e := range idle {
			if s.fits(d) || s.bundles[e.key] != e {
				continue
			}
			if e.demoted || s.owners[e.key.Owner].bytes > above {
				d.free += s.remove(e)
			}
		}
	}
}

// expired reports whether a bundle that is not in use has stayed long enough; mu is held.
func (s *Store) expired(e *entry) bool {
	age, keep := time.Since(e.used), s.options.Keep
	if e.results && s.options.KeepResults != nil {
		keep = s.options.KeepResults()
	}
	if keep > 0 && age >= keep {
		return true
	}
	return age >= abandonedAfter && !e.complete()
}

// saveAges stores the last uses for the next process.
func (s *Store) saveAges() {
	if s.ages == nil {
		return
	}
	present := map[string]bool{}
	s.mu.Lock()
	for key, e := range s.bundles {
		name := key.name()
		present[name] = true
		s.ages.Set(name, time.Time{}, e.used)
	}
	s.mu.Unlock()
	if err := s.ages.Save(func(name string) bool { return present[name] }); err != nil {
		s.options.Logger.Warn("failed to store the ages of bundles; they may stay longer", "err", err)
	}
}

// Delete removes the chosen bundles, except those in use. chosen is called with a lock.
func (s *Store) Delete(ctx context.Context, chosen func(Key) bool) error {
	inUse, err := s.inUse(ctx)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.idle(inUse) {
		if chosen(e.key) {
			s.remove(e)
		}
	}
	return nil
}

// Sweep evicts the bundles that are not in use and have expired or were abandoned, and more of them while
// the store exceeds its limit or the disk has less free space than its reserve. Call it regularly.
func (s *Store) Sweep(ctx context.Context) error {
	s.saveAges()
	d, err := s.disk()
	if err != nil {
		return err
	}
	s.mu.Lock()
	due := false
	for _, e := range s.bundles {
		due = due || !s.fits(d) || s.expired(e)
	}
	s.mu.Unlock()
	if !due {
		return nil
	}
	inUse, err := s.inUse(ctx)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	idle := s.idle(inUse)
	for _, e := range idle {
		if s.expired(e) {
			d.free += s.remove(e)
		}
	}
	s.evict(d, idle)
	return nil
}

// Free evicts bundles that are not in use and were not used for some time, the least recently used first, until that
// has freed n bytes on the disk. It returns the bytes that it has freed.
func (s *Store) Free(ctx context.Context, n int64, unused time.Duration) (freed int64, err error) {
	inUse, err := s.inUse(ctx)
	if err != nil {
		return 0, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.idle(inUse) {
		if freed < n && time.Since(e.used).Abs() >= unused {
			freed += s.remove(e)
		}
	}
	return freed, nil
}

// Usage is the space that a store takes.
type Usage struct {
	Bundles int
	Bytes   int64 // on the disk
	Limit   int64 // 0 if the size of the disk is unknown
}

// Usage returns the space that the store takes.
func (s *Store) Usage() Usage {
	d, _ := s.disk()
	s.mu.Lock()
	defer s.mu.Unlock()
	return Usage{Bundles: len(s.bundles), Bytes: s.bytes - s.promised, Limit: d.limit}
}
