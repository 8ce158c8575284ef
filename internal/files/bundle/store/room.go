package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"rcd/internal/disk/room"
	"rcd/internal/files/bundle"
	"rcd/internal/text/textfmt"
)

const (
	// abandonedAfter is how long an incomplete bundle may go unused before Sweep evicts it.
	abandonedAfter = time.Hour
	// failedFor is how long new uploads are rejected after a write error.
	failedFor = 10 * time.Second

	// The store leaves leastFree bytes or 1/freeShare of the disk free, whichever is smaller.
	leastFree = 2 << 30
	freeShare = 10
)

// Reserve returns the bytes to leave free on a disk of the given size. Job log storage uses the
// same rule.
func Reserve(disk int64) int64 { return min(disk/freeShare, leastFree) }

// statDisk returns the size and free space of the file system for dir, which need not exist yet. It
// reports no free space if the file system is low on inodes.
func statDisk(dir string) (size, free int64, err error) {
	d, err := room.Stat(dir)
	if d.Available().Files <= 0 {
		return d.Size.Bytes, 0, err
	}
	return d.Size.Bytes, d.Free.Bytes, err
}

// disk holds the current free space, the space to leave free, and the store's limit, in bytes.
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

// Size formats a byte count for display.
func Size(n int64) string { return textfmt.Size(n) }

// Begin stores a bundle's manifest and reserves disk space for its objects. The bundle ID is the
// manifest's checksum. Begin returns the missing objects in the order in which a reader needs them,
// and is idempotent. Protect the bundle first, with Hold or Options.Needed.
//
// Begin evicts idle bundles if that frees enough space. A nonzero share limits the owner's bundles
// to that many bytes, and to three quarters of the store's limit.
func (s *Store) Begin(ctx context.Context, owner Owner, manifest []byte, share int64) ([]bundle.Ref, error) {
	return s.begin(ctx, owner, manifest, share, s.inUse)
}

// BeginWithoutEviction is like Begin, but uses only free space.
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

// Backdate sets a bundle's last-use time, so that a copy from another store keeps its age.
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
	// Try without eviction first, because finding the protected bundles can be slow or fail.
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

// admit registers a bundle and reserves space for it, evicting bundles that inUse does not protect.
// If inUse is nil, it returns errCrowded instead of evicting.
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
	// Before evicting anything, check that eviction can free enough space.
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
	// Enforce the narrowest limits first: results, then the owner's share, then the whole store.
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

// recentFailure returns the last write error if it occurred within failedFor; mu is held.
func (s *Store) recentFailure() error {
	if time.Since(s.failedAt) < failedFor {
		return s.failure
	}
	return nil
}

// fits reports whether the store, including reserved space, is within its limits; mu is held.
func (s *Store) fits(d disk) bool { return s.bytes <= d.limit && d.free-s.promised >= d.reserve }

// protection reports whether a bundle is exempt from eviction. It is called with mu held.
type protection func(*entry) bool

// inUse returns a protection for bundles that are held or needed. It also covers bundles used since
// the call started, because the result of Options.Needed may predate their use.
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

// idle returns the unprotected bundles in eviction order: cache-only, then demoted, then the rest,
// each least recently used first; mu is held.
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

// yield returns the space that evicting bundles would free, in total and in owner's share; mu is
// held.
func (s *Store) yield(bundles []*entry, owner Owner) (all, own int64) {
	refs := map[*object]int{}
	for _, e := range bundles {
		for o := range e.all {
			// An object is freed only if every bundle that references it is evicted.
			if refs[o]++; refs[o] < o.refs {
				continue
			}
			all += o.cost()
			if e.key.Owner == owner {
				own += o.weight()
			}
		}
	}
	return all, own
}

// evict removes idle bundles until the store is within its limits; mu is held. It starts with
// demoted bundles and owners who use over a quarter of the limit, so that one user cannot displace
// everyone else's bundles.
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

// expired reports whether an idle bundle is past its retention period or is an abandoned upload; mu
// is held.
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

// saveAges persists the last-use times so that they survive a restart.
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

// Delete removes the idle bundles for which chosen returns true. chosen runs with the store locked.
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

// Sweep evicts idle bundles that have expired or were abandoned. It then evicts other idle bundles
// while the store exceeds its limit or free space is below the reserve. Call it periodically.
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

// Free tries to free n bytes by evicting bundles that have been idle for at least the duration
// unused, in the usual eviction order. It returns the number of bytes freed.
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

// Usage describes a store's disk usage.
type Usage struct {
	Bundles int
	Bytes   int64 // on the disk
	Limit   int64 // 0 if the size of the disk is unknown
}

// Usage returns the store's disk usage, excluding space reserved for missing objects.
func (s *Store) Usage() Usage {
	d, _ := s.disk()
	s.mu.Lock()
	defer s.mu.Unlock()
	return Usage{Bundles: len(s.bundles), Bytes: s.bytes - s.promised, Limit: d.limit}
}
