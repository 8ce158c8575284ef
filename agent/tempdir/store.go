package tempdir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"rcd/agent/proc"
	"rcd/internal/files/volumedir"
	"rcd/model"
)

// Dir is the private directory of a lease.
type Dir struct {
	model.JobRef        // the first job of the lease
	UID          uint32 // of the account
	Path         string // PARENT/rc-ID
}

// Temp returns the value of TMPDIR.
func (d Dir) Temp() string { return filepath.Join(d.Path, "tmp") }

// recordFormat is the name of a record, which is a symlink to Dir.Path. A symlink is never half
// written, and needs no sync that would delay the job. The name ends with the directory's own.
const recordFormat = "%d-%d-%d-"

// Store remembers the directories of a host, so that a later agent can remove them. All methods
// may be called concurrently, after Load.
type Store struct {
	records string

	mu   sync.Mutex // guards dirs; never held during an access to a file
	dirs []Dir      // those that nobody has withdrawn
}

// Load reads the records in a directory, which need not exist.
func (s *Store) Load(records string) error {
	s.records = records
	entries, err := os.ReadDir(records)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		var d Dir
		_, _ = fmt.Sscanf(e.Name(), recordFormat, &d.Job, &d.Lease, &d.UID) // checked below
		d.Path, _ = os.Readlink(filepath.Join(records, e.Name()))
		if filepath.Base(s.recordOf(d)) == e.Name() {
			s.dirs = append(s.dirs, d)
		}
	}
	return err
}

func (s *Store) recordOf(d Dir) string {
	return filepath.Join(s.records, fmt.Sprintf(recordFormat, d.Job, d.Lease, d.UID)+filepath.Base(d.Path))
}

// All returns the directories that nobody has withdrawn. The caller owns the result.
func (s *Store) All() []Dir {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.dirs)
}

// Of returns the directory of a lease.
func (s *Store) Of(lease uint64) (Dir, bool) {
	for _, d := range s.All() {
		if d.Lease == lease {
			return d, true
		}
	}
	return Dir{}, false
}

func (s *Store) add(d Dir) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dirs = append(s.dirs, d)
}

// Withdraw reserves a directory for the caller, who must Clean it. It returns false if another
// caller was first, or if another lease has taken the directory over.
func (s *Store) Withdraw(d Dir) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.Index(s.dirs, d)
	if i >= 0 {
		s.dirs = slices.Delete(s.dirs, i, i+1)
	}
	return i >= 0
}

// Create makes a new directory for a lease in a parent. All hosts that get the same seed choose the
// same name, unless they share the parent. It waits for the parent's file system. The error is
// ErrNameTaken, or says why the parent is unsuitable.
func (s *Store) Create(job model.JobRef, u *proc.User, parent Parent, seed string) (Dir, error) {
	d := Dir{JobRef: job, UID: uidOf(u), Path: filepath.Join(parent.Path, nameFor(seed))}
	if err := u.Do(func() error { return parent.prepare(d) }); err != nil {
		return Dir{}, err
	}
	err := s.create(d, u)
	if !errors.Is(err, fs.ErrExist) {
		return d, err
	}
	if isTakenLocally(d) {
		return Dir{}, ErrNameTaken
	}
	d.Path = filepath.Join(parent.Path, nameFor(""))
	return d, s.create(d, u)
}

// create writes the record first, so that a crash leaves no directory without one.
func (s *Store) create(d Dir, u *proc.User) error {
	if err := os.MkdirAll(s.records, 0o700); err != nil {
		return err
	}
	if err := os.Symlink(d.Path, s.recordOf(d)); err != nil {
		return err
	}
	if err := u.Do(d.makeNew); err != nil {
		_ = os.Remove(s.recordOf(d)) // otherwise the next agent does
		return err
	}
	s.add(d) // only now, so that no removal can overtake a creation that hangs
	return nil
}

// TakeOver passes the directory of a failed job's last attempt to the hold that keeps its devices.
// It returns false if the job has no directory that the hold's account owns.
func (s *Store) TakeOver(failed uint64, hold model.JobRef, u *proc.User) (Dir, bool) {
	var last Dir
	for _, d := range s.All() {
		if d.Job == failed && d.UID == uidOf(u) && d.Lease > last.Lease {
			last = d
		}
	}
	if !s.Withdraw(last) {
		return Dir{}, false
	}
	next := Dir{JobRef: hold, UID: last.UID, Path: last.Path}
	if os.Rename(s.recordOf(last), s.recordOf(next)) != nil {
		s.add(last)
		return Dir{}, false
	}
	s.add(next)
	return next, true
}

// Remove deletes a directory and then its record. u is its account, or nil if that is unknown. It
// deletes only what the account can, because a job may have moved another user's directory into it.
func (s *Store) Remove(ctx context.Context, d Dir, u *proc.User) error {
	if err := d.account(u).Do(func() error { return volumedir.RemoveTree(ctx, d.Path, d.UID) }); err != nil {
		return err
	}
	return ignoreMissing(os.Remove(s.recordOf(d)))
}

// account returns u, or looks up the directory's account if u is nil.
func (d Dir) account(u *proc.User) *proc.User {
	if u == nil && d.UID != uidOf(nil) {
		return proc.LookUpUser(d.UID) // it may need its groups to access a parent
	}
	return u
}

func uidOf(u *proc.User) uint32 {
	if u == nil {
		return uint32(os.Getuid())
	}
	return u.UID
}
