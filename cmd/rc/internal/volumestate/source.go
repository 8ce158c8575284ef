package volumestate

import (
	"context"
	"crypto/rand"
	"os"
	"path/filepath"
	"time"

	"rcd/internal/manifest"
)

// This file describes the local directories from which data volumes are synced.

const machineName = "machine"

// SourceID identifies a local directory among those of all machines. Checkouts that link to the same
// directory share its ID. The directory need not exist.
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
	return fileName(machine, local), err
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
