package tempdir

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/internal/files/checkpoint"
	"rcd/internal/files/volumedir"
)

// Kept is the directory of an ended lease, which contains only its models.
type Kept struct {
	Dir
	Since time.Time
}

// kept returns the store for the records of Kept directories. Their modification time is Kept.Since.
func (s *Store) kept() *Store { return &Store{records: filepath.Join(s.records, "kept")} }

// Clean is Remove, except that it leaves models in place, which AllKept then lists.
func (s *Store) Clean(ctx context.Context, d Dir, u *proc.User) error {
	var keep []string
	err := d.account(u).Do(func() error {
		found, err := checkpoint.Find(d.Temp())
		if err != nil {
			return err
		}
		keep = slices.Concat(found.Models, found.Companions)
		for _, file := range keep {
			_ = os.Chtimes(file, time.Now(), time.Time{}) // or systemd-tmpfiles may delete an old one early
		}
		return volumedir.RemoveTree(ctx, d.Path, d.UID, keep...)
	})
	record := s.recordOf(d)
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case keep != nil: // even after an error, or the models would never expire
		moved := cmp.Or(os.MkdirAll(s.kept().records, 0o700), unix.Lutimes(record, nil), os.Rename(record, s.kept().recordOf(d)))
		return cmp.Or(err, ignoreMissing(moved))
	case err != nil:
		return err
	}
	return ignoreMissing(os.Remove(s.recordOf(d)))
}

// ignoreMissing tolerates a record that a drain or an earlier try has already removed or moved.
func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// AllKept returns the directories in which Clean has left models, oldest first.
func (s *Store) AllKept() (all []Kept) {
	kept := s.kept()
	_ = kept.Load(kept.records) // the next call tries again
	for _, d := range kept.dirs {
		if info, err := os.Lstat(kept.recordOf(d)); err == nil {
			all = append(all, Kept{d, info.ModTime()})
		}
	}
	slices.SortFunc(all, func(a, b Kept) int { return a.Since.Compare(b.Since) })
	return all
}

// RemoveKept deletes a directory with its models.
func (s *Store) RemoveKept(ctx context.Context, k Kept) error {
	return s.kept().Remove(ctx, k.Dir, nil)
}
