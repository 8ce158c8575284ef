package workdir

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"syscall"

	"golang.org/x/sync/errgroup"

	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/store"
)

// source reads a bundle's objects from the cache, and downloads any that are missing. Cache
// failures are never fatal: a bundle that does not fit is streamed directly into the job's
// directory.
type source struct {
	dirs        *Dirs
	key         store.Key
	fetchObject fetchFunc
	elsewhere   fetchFunc // downloads from a second controller; may be nil
	manifest    []byte
	release     func() // lets the cache evict the bundle again
}

func (s *source) close() {
	if s.release != nil {
		s.release()
	}
}

// load returns the manifest. It also caches the manifest and file lists if they fit.
func (s *source) load(ctx context.Context) (bundle.Manifest, error) {
	unlock, err := s.dirs.lockFetch(ctx, s.key)
	if err != nil {
		return bundle.Manifest{}, err
	}
	defer unlock()
	if s.manifest, err = s.dirs.cache.Get(s.key, s.key.ID); err != nil {
		if s.manifest, err = s.fetchObject(ctx, s.key.ID); err != nil {
			return bundle.Manifest{}, err
		}
	}
	manifest, err := bundle.DecodeManifest(s.manifest)
	if err != nil {
		return bundle.Manifest{}, err
	}
	if _, err := s.dirs.cache.Begin(ctx, s.key.Owner, s.manifest, 0); err != nil { // fill tries again
		return manifest, nil
	}
	return manifest, s.cacheAll(ctx, manifest.Lists)
}

// fill downloads the bundle into the cache if it fits, and protects it from eviction until close.
func (s *source) fill(ctx context.Context) error {
	unlock, err := s.dirs.lockFetch(ctx, s.key)
	if err != nil {
		return err
	}
	defer unlock()
	s.release = s.dirs.cache.Hold(s.key)
	missing, err := s.dirs.cache.Begin(ctx, s.key.Owner, s.manifest, 0)
	if err != nil {
		s.dirs.Log.Info("a bundle is not cached", "bundle", s.key.ID, "err", err)
		return nil
	}
	if s.elsewhere == nil || len(missing) < twoSourcesFrom {
		return s.cacheAll(ctx, missing)
	}
	return s.cacheFromBothEnds(ctx, missing)
}

// twoSourcesFrom is the minimum number of objects for downloading from two controllers. At that
// size, fetching the last few objects twice costs little.
const twoSourcesFrom = 4 * fetchers

// cacheFromBothEnds is like cacheAll, but a second controller works backward through the list.
// Whichever completes the list cancels the other, so a slow controller causes no delay.
func (s *source) cacheFromBothEnds(ctx context.Context, missing []bundle.Ref) error {
	second, backward := &source{dirs: s.dirs, key: s.key, fetchObject: s.elsewhere}, slices.Clone(missing)
	slices.Reverse(backward)
	both, stop := context.WithCancel(ctx)
	failed := make(chan error, 1)
	go func() {
		err := second.cacheAll(both, backward)
		if err == nil {
			stop()
		}
		failed <- err
	}()
	err := s.cacheAll(both, missing)
	stop()
	if <-failed == nil {
		return nil
	}
	return err
}

// lockFetch takes a per-bundle lock, so that concurrent jobs do not download the same objects.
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

// cacheAll downloads objects into the cache. It stops without an error if the cache rejects one.
func (s *source) cacheAll(ctx context.Context, missing []bundle.Ref) error {
	group, fetching := errgroup.WithContext(ctx)
	group.SetLimit(fetchers)
	storing, refuse := context.WithCancel(fetching)
	defer refuse()
	for _, ref := range missing {
		if storing.Err() != nil {
			break
		}
		group.Go(func() error {
			if s.dirs.cache.Has(s.key, ref.Sum) {
				return nil
			}
			object, err := s.fetch(fetching, ref)
			if err == nil && s.dirs.cache.PutChecked(fetching, s.key, ref.Sum, object) != nil {
				refuse()
			}
			return err
		})
	}
	return cmp.Or(group.Wait(), ctx.Err())
}

func (s *source) fetch(ctx context.Context, ref bundle.Ref) ([]byte, error) {
	object, err := s.fetchObject(ctx, ref.Sum)
	if err == nil && int64(len(object)) != ref.Size {
		return nil, fmt.Errorf("%w: object %s has %d bytes, not %d", bundle.ErrInvalid, ref.Sum, len(object), ref.Size)
	}
	return object, err
}

// open implements unpack.Source.
func (s *source) open(ctx context.Context, ref bundle.Ref) (io.ReadCloser, error) {
	if path, err := s.dirs.cache.Path(s.key, ref.Sum); err == nil {
		if f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0); err == nil {
			return f, nil
		}
	}
	object, err := s.fetch(ctx, ref)
	if err != nil {
		return nil, err
	}
	_ = s.dirs.cache.PutChecked(ctx, s.key, ref.Sum, object) // caching is best effort
	return io.NopCloser(bytes.NewReader(object)), nil
}
