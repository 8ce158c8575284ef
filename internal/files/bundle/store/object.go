package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"rcd/internal/disk/durable"
	"rcd/internal/files/bundle"
)

// maxWriters limits concurrent object writes. Concurrency lets their fsyncs overlap, and the limit
// bounds how long they can delay a Raft log fsync on the same disk.
const maxWriters = 8

var errDamaged = errors.New("the contents do not match the name")

// isTransient reports whether a read error comes from resource limits or permissions, and so does
// not imply that the file is corrupt.
func isTransient(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM) || errors.Is(err, fs.ErrPermission)
}

// Put verifies an object's checksum and stores the object if it is missing. Call Begin first.
func (s *Store) Put(ctx context.Context, key Key, sum bundle.Sum, data []byte) error {
	if bundle.SumOf(data) != sum {
		return fmt.Errorf("%w: the contents of object %s have another SHA-256", bundle.ErrInvalid, sum)
	}
	return s.PutChecked(ctx, key, sum, data)
}

// PutChecked is like Put for an object whose checksum the caller has already verified.
func (s *Store) PutChecked(ctx context.Context, key Key, sum bundle.Sum, data []byte) error {
	select {
	case s.writers <- struct{}{}:
		defer func() { <-s.writers }()
	case <-ctx.Done():
		return ctx.Err()
	}
	o, was, err := s.lookUp(key, sum)
	if err != nil || was.present {
		return err
	}
	if o.size != int64(len(data)) {
		return fmt.Errorf("%w: object %s has %d bytes, not %d", bundle.ErrInvalid, sum, len(data), o.size)
	}
	d, err := s.disk()
	if err != nil {
		return err
	}
	if d.free-o.cost() < d.reserve {
		return s.diskFull(d, o.cost())
	}
	// Write without the lock, then rename under the lock so that eviction cannot interfere.
	temp, modified, err := s.write(key.Owner, data)

	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil && (o.refs == 0 || o.present) { // evicted meanwhile, or put by another call
		_ = os.Remove(temp)
		if o.refs == 0 {
			return ErrUnknown
		}
		return nil
	}
	if err == nil {
		if err = os.Rename(temp, s.path(key.Owner, o)); err != nil {
			_ = os.Remove(temp)
		}
	}
	if err != nil {
		return s.fail(err)
	}
	o.present, o.modified, o.checked = true, modified, time.Now()
	s.promised -= o.cost()
	s.owners[key.Owner].written++
	return nil
}

// fail records that the disk cannot be written; mu is held.
func (s *Store) fail(err error) error {
	var errno syscall.Errno
	if errors.As(err, &errno) {
		err = errno // omit the temporary file's name from the message
	}
	s.failure, s.failedAt = fmt.Errorf("%w: cannot write to %s: %w", ErrNoRoom, s.options.Dir, err), time.Now()
	return s.failure
}

// write stores data in a temporary file in the owner's directory, creating the directory if needed.
func (s *Store) write(owner Owner, data []byte) (path string, modified int64, err error) {
	f, err := os.CreateTemp(s.dir(owner), "*.tmp")
	if errors.Is(err, fs.ErrNotExist) {
		if err = cmp.Or(os.MkdirAll(s.dir(owner), 0o700), s.syncParents()); err == nil {
			f, err = os.CreateTemp(s.dir(owner), "*.tmp")
		}
	}
	if err != nil {
		return "", 0, err
	}
	if _, err = f.Write(data); err == nil && s.options.Durable {
		err = f.Sync()
	}
	info, errStat := f.Stat()
	if err = cmp.Or(err, errStat, f.Close()); err != nil {
		_ = os.Remove(f.Name())
		return "", 0, err
	}
	return f.Name(), info.ModTime().UnixNano(), nil
}

// lookUp returns a bundle's object record, and a copy that is safe to read without the lock.
func (s *Store) lookUp(key Key, sum bundle.Sum) (*object, object, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o, err := s.find(key, sum)
	if err != nil {
		return nil, object{}, err
	}
	return o, *o, nil
}

// Get reads an object and verifies its checksum. A corrupt object is deleted and reported as
// ErrMissing. To read the manifest, pass key.ID as sum.
func (s *Store) Get(key Key, sum bundle.Sum) ([]byte, error) {
	o, was, err := s.lookUp(key, sum)
	if err != nil {
		return nil, err
	}
	if !was.present {
		return nil, ErrMissing
	}
	data, modified, err := readObject(s.path(key.Owner, o), was)
	if isTransient(err) {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// The object may have been evicted or rewritten while it was read without the lock.
	unchanged := o.present && o.modified == was.modified
	if err != nil {
		if unchanged {
			s.options.Logger.Warn("deleting a damaged object of a bundle", "file", s.path(key.Owner, o), "err", err)
			s.discard(key.Owner, o)
		}
		return nil, ErrMissing
	}
	if unchanged {
		o.modified, o.checked = modified, time.Now()
	}
	return data, nil
}

func readObject(path string, o object) (data []byte, modified int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, 0, err
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return nil, 0, err
	}
	data = make([]byte, o.size)
	if _, err := io.ReadFull(f, data); err != nil {
		return nil, 0, err
	}
	if info.Size() != o.size || bundle.SumOf(data) != o.sum {
		return nil, 0, errDamaged
	}
	return data, info.ModTime().UnixNano(), nil
}

// trustFor is how long a verified file is assumed intact if its size and modification time are
// unchanged.
const trustFor = 24 * time.Hour

// isTrusted reports whether this process verified an object's checksum within trustFor, and the
// file appears unchanged since then.
func (s *Store) isTrusted(owner Owner, o object) bool {
	info, err := os.Lstat(s.path(owner, &o))
	return err == nil && info.Size() == o.size && info.ModTime().UnixNano() == o.modified && time.Since(o.checked) < trustFor
}

// Has reports whether an object of a bundle is stored, without reading the disk.
func (s *Store) Has(key Key, sum bundle.Sum) bool {
	_, was, _ := s.lookUp(key, sum)
	return was.present
}

// Path verifies an object as Check does and returns its file path, for cloning or copying. Hold the
// bundle to keep the file from being evicted.
func (s *Store) Path(key Key, sum bundle.Sum) (string, error) {
	o, was, err := s.lookUp(key, sum)
	if err != nil {
		return "", err
	}
	if !was.present || !s.isTrusted(key.Owner, was) {
		if _, err := s.Get(key, sum); err != nil {
			return "", err
		}
	}
	return s.path(key.Owner, o), nil
}

// Check marks a bundle's deleted or corrupt objects as missing. It reads only files that appear
// changed or that this process has not verified within a day.
func (s *Store) Check(ctx context.Context, key Key) error {
	s.Scrub(ctx, key, math.MaxInt64)
	return ctx.Err()
}

// Scrub is like Check, but stops once it has read the number of bytes given by most. It returns the
// number of objects examined and bytes read.
func (s *Store) Scrub(ctx context.Context, key Key, most int64) (objects int, read int64) {
	for _, o := range s.stored(key) {
		if read >= most || ctx.Err() != nil {
			break
		}
		objects++
		if !s.isTrusted(key.Owner, o) {
			if _, err := s.Get(key, o.sum); err == nil { // Get discards a corrupt object
				read += o.size
			}
		}
	}
	return objects, read
}

// stored returns copies of the records of a bundle's objects that are on disk.
func (s *Store) stored(key Key) []object {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.bundles[key]
	if e == nil {
		return nil
	}
	list := slices.Grow([]object(nil), len(e.objects)+1)
	for o := range e.all {
		if o.present {
			list = append(list, *o)
		}
	}
	return list
}

// Sync returns ErrMissing if a bundle is incomplete. In a Durable store, it also syncs the owner's
// directory so that the bundle survives a power failure.
func (s *Store) Sync(key Key) error {
	s.mu.Lock()
	e, a := s.bundles[key], s.owners[key.Owner]
	if e == nil || !e.complete() {
		s.mu.Unlock()
		return ErrMissing
	}
	written, synced := a.written, a.synced
	s.mu.Unlock()
	if written == synced || !s.options.Durable {
		return nil
	}
	err := durable.SyncDir(s.dir(key.Owner))
	if synced == 0 { // a previous process may have created the directory without syncing it
		err = cmp.Or(err, s.syncParents())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		return s.fail(err)
	}
	a.synced = max(a.synced, written)
	return nil
}

// syncParents makes the directory entries of the store and its owner directories durable.
func (s *Store) syncParents() error {
	if !s.options.Durable {
		return nil
	}
	return cmp.Or(durable.SyncDir(s.options.Dir), durable.SyncDir(filepath.Dir(s.options.Dir)))
}
