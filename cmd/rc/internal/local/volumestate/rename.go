package volumestate

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"rcd/internal/files/worktree"
)

// This file moves a checkout's record when the checkout is renamed. A copy of a checkout has the
// same ID as the original, so the directory's inode number decides which of the two keeps the
// volumes.

// refreshTimeout limits how long refresh waits for the store's lock. Another rc process holds the
// lock for only milliseconds per update.
const refreshTimeout = 10 * time.Second

// isAt reports whether a record describes the directory that is now at dir.
func (c Checkout) isAt(dir string) bool { return c.Dir == dir && c.Inode == worktree.Inode(dir) }

// isSetAside reports whether followRename has moved this record to another file name, because a
// different checkout with the same ID was renamed to its path.
func (c Checkout) isSetAside() bool { return c.file != "" && c.file != checkoutName(c.Dir, c.ID) }

// renamedTo returns the record that the checkout in dir had at an earlier path.
func (s *Store) renamedTo(dir, id string) (Checkout, bool) {
	for _, c := range s.Checkouts() {
		if c.ID != id || c.file == checkoutName(dir, id) {
			continue
		}
		old := c.Dir
		if c.isSetAside() { // c.Dir now belongs to another record
			old = ""
		}
		if worktree.WasRenamed(old, c.Inode, dir) {
			return c, true
		}
	}
	return Checkout{}, false
}

// refresh returns the record of the checkout in dir, after updating its path and inode number.
// stored is the record at that path, which is empty or outdated.
func (s *Store) refresh(stored Checkout, dir, id string) (c Checkout, err error) {
	_, renamed := s.renamedTo(dir, id)
	if !renamed && stored.ID == "" {
		return read[Checkout](s, checkoutName(dir, id)) // another rc may just have moved it here
	}
	ctx, cancel := context.WithTimeout(context.Background(), refreshTimeout)
	defer cancel()
	err = s.UpdateCheckout(ctx, dir, func(updated *Checkout) { c = *updated })
	// Unless the checkout was renamed, a failed update is harmless: the new inode number matters
	// only after a later rename.
	if err != nil && !renamed {
		return stored, nil
	}
	return c, err
}

// followRename renames the record file of a renamed checkout to match its new path. The caller must
// hold the lock, and must then update the record's contents.
func (s *Store) followRename(dir, id string) error {
	name := checkoutName(dir, id)
	stored, err := read[Checkout](s, name)
	// Two paths to one directory, such as bind mounts, can each have a record already.
	if err != nil || stored.isAt(dir) {
		return err
	}
	earlier, renamed := s.renamedTo(dir, id)
	if !renamed {
		return nil
	}
	if stored.ID != "" {
		// A copy of the checkout used to be at this path. Set its record aside instead of
		// overwriting it, because that copy may have been renamed too.
		aside := fileName(dir, id, fmt.Sprint(stored.Inode)) + checkoutSuffix
		err = os.Rename(filepath.Join(s.dir, name), filepath.Join(s.dir, aside))
	}
	if err == nil {
		err = os.Rename(filepath.Join(s.dir, earlier.file), filepath.Join(s.dir, name))
	}
	if err != nil {
		return fmt.Errorf("record that %q was renamed to %q: %w", earlier.Dir, dir, err)
	}
	return nil
}
