package volumestate

import (
	"context"
	"crypto/rand"
	"fmt"
	"path/filepath"
	"slices"
)

// This file describes the local directories from which data volumes are synced.

const machineName = "machine"

// SourceID returns an ID for a local directory that is unique across machines. Checkouts that link
// to the same directory get the same ID. Renaming a checkout does not change the IDs of its
// directories. The directory need not exist.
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

// beforeRenames replaces the checkout's directory at the start of an absolute path with the
// checkout's sourceName, so that the result is the same after a rename.
func (s *Store) beforeRenames(local string) string {
	for dir := local; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		// Ignore the error. At worst, the directory gets a different source ID, which only makes a
		// sync more cautious.
		if c, _ := s.Checkout(dir); c.Inode != 0 || c.Source != "" {
			return sourceName(c, s.Checkouts()) + local[len(dir):]
		}
	}
	return local
}

// sourceName returns the name that identifies a checkout in source IDs, which is normally its
// original path. Successive clones at the same path, as on a build machine, thus count as the same
// source. If a renamed checkout still uses that path as its name, sourceName appends the ID and
// inode number to keep the two apart.
func sourceName(c Checkout, all []Checkout) string {
	if c.Source != "" {
		return c.Source
	}
	if slices.ContainsFunc(all, func(other Checkout) bool { return other.Source == c.Dir && !other.IsGone() }) {
		return fmt.Sprint(c.Dir, " ", c.ID, " ", c.Inode)
	}
	return c.Dir
}

// IgnoresChanges reports whether the user has turned off the comparison of a local directory
// with the volume in dir. source is that directory's SourceID.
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
