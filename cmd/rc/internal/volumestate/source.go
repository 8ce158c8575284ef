package volumestate

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"rcd/internal/manifest"
)

// This file describes the local directories from which data volumes are synced.

const machineName = "machine"

// SourceID identifies a local directory among those of all machines. Checkouts that link to the same
// directory share its ID. Renaming a checkout does not change the IDs of its directories. The
// directory need not exist.
func (s *Store) SourceID(ctx context.Context, local string) (string, error) {
	machine, err := read[string](s, machineName)
	if err == nil && machine == "" {
		err = update(ctx, s, machineName, func(stored *string) {
			if *stored == "" {
				*stored = rand.Text()
			}
			machine = *stored
		})
	}
	if resolved, err := filepath.EvalSymlinks(local); err == nil {
		local = resolved
	}
	return fileName(machine, s.beforeRenames(local)), err
}

// beforeRenames returns an absolute path with the sourceName of the checkout that contains it.
func (s *Store) beforeRenames(local string) string {
	for dir := local; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		// After an error, the directory counts as another source, which makes a sync more cautious.
		if c, _ := s.Checkout(dir); c.Inode != 0 || c.Source != "" {
			return sourceName(c, s.Checkouts()) + local[len(dir):]
		}
	}
	return local
}

// sourceName returns the first path of a checkout. Each new clone at a path is thus the same source,
// as a build machine requires, unless an earlier checkout still uses that name after a rename.
func sourceName(c Checkout, all []Checkout) string {
	if c.Source != "" {
		return c.Source
	}
	if slices.ContainsFunc(all, func(other Checkout) bool { return other.Source == c.Dir && !other.IsGone() }) {
		return fmt.Sprint(c.Dir, " ", c.ID, " ", c.Inode)
	}
	return c.Dir
}

// IgnoresChanges reports whether the user has silenced the warning that a source differs from the
// volume in dir.
func (s *Store) IgnoresChanges(dir, source string) (bool, error) {
	return read[bool](s, ignoredName(dir, source))
}

// SetIgnoresChanges durably sets the result of IgnoresChanges.
func (s *Store) SetIgnoresChanges(ctx context.Context, dir, source string, ignore bool) error {
	if stored, err := s.IgnoresChanges(dir, source); err == nil && stored == ignore {
		return nil
	}
	return update(ctx, s, ignoredName(dir, source), func(stored *bool) { *stored = ignore })
}

func ignoredName(dir, source string) string { return fileName(dir, source) + ".ignored" }

// StartManifest records from when on changes count for a volume whose uploaded files are unknown. It
// keeps an existing manifest.
func (s *Store) StartManifest(ctx context.Context, dir string, since time.Time) error {
	return s.locked(ctx, func() error {
		if _, err := os.Lstat(s.ManifestFile(dir)); err == nil {
			return nil
		}
		return manifest.Write(s.ManifestFile(dir), manifest.Header{Since: since.UnixNano()}, nil)
	})
}
