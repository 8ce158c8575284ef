package workdir

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sync/errgroup"

	"rcd/internal/bundle"
	"rcd/internal/bundle/store"
	"rcd/internal/bundle/unpack"
	"rcd/internal/room"
)

// fetchers is the number of objects that one job fetches at once.
const fetchers = 4

// Bundle is the bundle of one attempt of a job.
type Bundle struct {
	Job
	Generation uint64 // of the lease table
	Attempt    uint32 // from 0
	Retries    bool   // another attempt may follow
	Owner      string // the key of the job's owner
	ID         bundle.Sum
	// Fetch returns an object from the cluster, after it has checked its hash. It is called concurrently.
	Fetch func(ctx context.Context, sum bundle.Sum) ([]byte, error)
}

// Unpack makes the directory of a job, unless an earlier attempt has left it. The directory appears
// complete or not at all. Call Sweep afterwards. The error wraps that of Fetch or of ctx,
// bundle.ErrInvalid, ENOSPC if the files do not fit, or another error of the disk.
func (d *Dirs) Unpack(ctx context.Context, b Bundle) error {
	dir := d.Path(b.Job)
	o := origin{Cluster: b.Cluster, Generation: b.Generation, Attempt: b.Attempt, Owner: b.Owner, Bundle: b.ID.String(), Boot: d.BootID, Retries: b.Retries}
	if b.User != nil {
		o.UID = b.User.UID
	}
	if d.reusable(dir, o) {
		return nil
	}
	s := &source{Bundle: b, cache: d.cache, key: store.Key{Owner: store.OwnerOf(b.Cluster + "/" + b.Owner), ID: b.ID}}
	defer s.close()
	if err := d.prepare(ctx, s, filepath.Dir(dir)); err != nil {
		return err
	}
	if err := makeRoot(dir); err != nil {
		return err
	}
	temp, release := d.temporary(dir)
	defer release()
	if err := os.Mkdir(temp, 0o700); err != nil {
		return err
	}
	if err := unpack.Tree(ctx, s.manifest, s.open, temp, unpack.Options{Owner: b.User, Progress: s.room.use}); err != nil {
		return err
	}
	if err := chown(temp, b.User); err != nil { // last, so that the user cannot interfere
		return err
	}
	d.names.Lock()
	defer d.names.Unlock()
	if err := d.setAside(dir); err != nil {
		return err
	}
	if err := writeOrigin(dir, o, false); err != nil {
		return err
	}
	defer d.unsynced.Store(true)
	return os.Rename(temp, dir)
}

// reusable reports whether a directory was made for this job and is undamaged.
func (d *Dirs) reusable(dir string, now origin) bool {
	d.names.Lock()
	defer d.names.Unlock()
	old := readOrigin(dir)
	switch {
	case old.Cluster != now.Cluster, old.Owner != now.Owner, old.Bundle != now.Bundle, old.UID != now.UID:
		return false
	case old.Generation != now.Generation && old.Attempt >= now.Attempt: // a lost lease table has run it
		return false
	case old.Boot != "" && old.Boot != now.Boot:
		return false
	}
	return isDir(dir)
}

// source reads the objects of a bundle from the cache, and fetches what is not there. So the cache
// never causes a failure, and a bundle for which it has no room goes directly into the directory.
type source struct {
	Bundle
	cache    *store.Store
	key      store.Key
	manifest bundle.Manifest
	room     *promise // for the directory
	release  func()   // of the bundle in the cache
}

func (s *source) close() {
	if s.room != nil {
		s.room.release()
	}
	if s.release != nil {
		s.release()
	}
}

// prepare reserves space for the directory below root, and then fills the cache if that has room too.
func (d *Dirs) prepare(ctx context.Context, s *source, root string) error {
	unlock, err := d.lockFetch(ctx, s.key)
	if err != nil {
		return err
	}
	defer unlock()
	manifest, err := s.cache.Get(s.key, s.ID)
	if err != nil {
		if manifest, err = s.Fetch(ctx, s.ID); err != nil {
			return err
		}
	}
	if s.manifest, err = bundle.DecodeManifest(manifest); err != nil {
		return err
	}
	_, _ = s.cache.Begin(ctx, s.key.Owner, manifest, 0) // to keep the lists; it is repeated below
	size, entries, err := unpack.Size(ctx, s.manifest, s.open, room.Block)
	if err != nil {
		return err
	}
	// Two more for the directory and its origin.
	if s.room, err = d.promise(ctx, root, room.Space{Bytes: size + 2*room.Block, Files: entries + 2}); err != nil {
		return err
	}
	s.release = s.cache.Hold(s.key)
	missing, err := s.cache.Begin(ctx, s.key.Owner, manifest, 0)
	if err != nil {
		d.Log.Info("a bundle is not cached", "job", s.Number, "err", err)
		return nil
	}
	return s.fill(ctx, missing)
}

// lockFetch waits until no other job fetches a bundle.
func (d *Dirs) lockFetch(ctx context.Context, key store.Key) (unlock func(), err error) {
	for {
		d.mu.Lock()
		done, taken := d.fetching[key]
		if !taken {
			done = make(chan struct{})
			d.fetching[key] = done
		}
		d.mu.Unlock()
		if !taken {
			return func() {
				d.mu.Lock()
				defer d.mu.Unlock()
				delete(d.fetching, key)
				close(done)
			}, nil
		}
		select {
		case <-done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// fill fetches objects into the cache, until that refuses one.
func (s *source) fill(ctx context.Context, missing []bundle.Ref) error {
	group, fetching := errgroup.WithContext(ctx)
	group.SetLimit(fetchers)
	storing, refuse := context.WithCancel(fetching)
	defer refuse()
	for _, ref := range missing {
		if storing.Err() != nil {
			break
		}
		group.Go(func() error {
			object, err := s.fetch(fetching, ref)
			if err == nil && s.cache.Put(fetching, s.key, ref.Sum, object) != nil {
				refuse()
			}
			return err
		})
	}
	return group.Wait()
}

func (s *source) fetch(ctx context.Context, ref bundle.Ref) ([]byte, error) {
	object, err := s.Fetch(ctx, ref.Sum)
	if err == nil && int64(len(object)) != ref.Size {
		return nil, fmt.Errorf("%w: object %s has %d bytes, not %d", bundle.ErrInvalid, ref.Sum, len(object), ref.Size)
	}
	return object, err
}

// open implements unpack.Source.
func (s *source) open(ctx context.Context, ref bundle.Ref) (io.ReadCloser, error) {
	if path, err := s.cache.Path(s.key, ref.Sum); err == nil {
		if f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0); err == nil {
			return f, nil
		}
	}
	object, err := s.fetch(ctx, ref)
	if err != nil {
		return nil, err
	}
	_ = s.cache.Put(ctx, s.key, ref.Sum, object) // if the cache has room for the bundle
	return io.NopCloser(bytes.NewReader(object)), nil
}
