package store

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"strings"

	"rcd/internal/disk/ages"
	"rcd/internal/files/bundle"
)

// Open loads the store in options.Dir, which need not exist. It deletes files that no bundle
// references, but evicts no bundles.
func Open(ctx context.Context, options Options) (*Store, error) {
	if options.Limit == nil {
		options.Limit = func(int64) int64 { return math.MaxInt64 }
	}
	if options.Reserve == nil {
		options.Reserve = Reserve
	}
	if options.Disk == nil {
		options.Disk = statDisk
	}
	if options.Logger == nil {
		options.Logger = slog.New(slog.DiscardHandler)
	}
	s := &Store{
		options: options, writers: make(chan struct{}, maxWriters),
		owners: map[Owner]*account{}, bundles: map[Key]*entry{}, holds: map[Key]int{},
	}
	if options.AgesFile != "" {
		s.ages = ages.Open(options.AgesFile)
	}
	dirs, err := os.ReadDir(options.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read stored bundles: %w", err)
	}
	for _, dir := range dirs {
		owner, err := ParseOwner(dir.Name())
		if err != nil || !dir.IsDir() {
			continue // such as lost+found
		}
		if err := s.load(ctx, owner); err != nil {
			return nil, fmt.Errorf("read stored bundles: %w", err)
		}
	}
	return s, nil
}

// load registers the bundles in one owner's directory.
func (s *Store) load(ctx context.Context, owner Owner) error {
	files, err := os.ReadDir(s.dir(owner))
	if err != nil {
		return err
	}
	// Read the manifests first, to learn which objects should exist.
	listed := map[string]*object{}
	for _, file := range files {
		if err := ctx.Err(); err != nil {
			return err
		}
		name, isManifest := strings.CutSuffix(file.Name(), manifestSuffix)
		id, err := bundle.ParseSum(name)
		if !isManifest || err != nil {
			continue
		}
		e, err := s.loadManifest(Key{owner, id}, file)
		if isTransient(err) {
			return err
		}
		if err != nil {
			s.options.Logger.Warn("deleting a damaged bundle", "file", filepath.Join(s.dir(owner), file.Name()), "err", err)
			continue
		}
		listed[file.Name()] = e.manifest
	}
	// Mark those objects as present, and delete files that are unreferenced or have the wrong size.
	a := s.owners[owner]
	for _, file := range files {
		o := listed[file.Name()]
		if sum, err := bundle.ParseSum(file.Name()); err == nil && a != nil {
			o = a.objects[sum]
		}
		info, err := file.Info()
		if o == nil || err != nil || !info.Mode().IsRegular() || info.Size() != o.size {
			_ = os.RemoveAll(filepath.Join(s.dir(owner), file.Name())) // tried again at the next start
			continue
		}
		o.present, o.modified = true, info.ModTime().UnixNano()
		s.promised -= o.cost()
		a.written++ // the previous process may have exited before syncing the directory
	}
	return nil
}

func (s *Store) loadManifest(key Key, file fs.DirEntry) (*entry, error) {
	info, err := file.Info()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() > bundle.MaxObject {
		return nil, errDamaged
	}
	data, err := os.ReadFile(filepath.Join(s.dir(key.Owner), file.Name()))
	if err != nil {
		return nil, err
	}
	if bundle.SumOf(data) != key.ID {
		return nil, errDamaged
	}
	m, err := bundle.DecodeManifest(data)
	if err != nil {
		return nil, err
	}
	e, err := s.add(key, int64(len(data)), m)
	if err != nil {
		return nil, err
	}
	e.used = info.ModTime()
	e.cacheOnly = info.Mode().Perm() == cacheOnlyMode
	e.demoted = e.cacheOnly
	if s.ages != nil {
		e.used = s.ages.Known(key.name(), e.used)
	}
	return e, nil
}
