package volumestate

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rcd/internal/files/worktree"
	"rcd/model"
)

const (
	checkoutSuffix = ".checkout"
	// abandonedAfter is how long to keep the record of a checkout that is gone and has no
	// Locations, counted from the record's last update. It is not deleted immediately, because the
	// checkout's disk may only be unmounted.
	abandonedAfter = 30 * 24 * time.Hour
)

// Slot identifies an entry of .rc.yaml in one checkout.
type Slot struct {
	Checkout string `json:"checkout"`          // the directory of .rc.yaml: absolute, without symlinks
	Profile  string `json:"profile,omitempty"` // "" for the defaults
	Path     string `json:"path"`              // the mount point: relative to Checkout, or absolute
}

// Role is how a checkout came to use a volume.
type Role string

// The roles of a checkout.
const (
	Created  Role = "created"  // rc volume add created the volume for this checkout
	Attached Role = "attached" // the user has attached a volume that rc created for another checkout
	Chosen   Role = "chosen"   // the user has named or confirmed the directory
	Used     Role = "used"     // jobs have used a .rc.yaml entry that was added elsewhere
)

// Location is where a checkout has the volume for one mount point.
type Location struct {
	Profile string   `json:"profile,omitempty"`
	Path    string   `json:"path"`            // as in Slot
	Hosts   []string `json:"hosts,omitempty"` // when recorded; Copies tracks later moves
	Dir     string   `json:"dir"`             // {user} is not expanded
	Role    Role     `json:"role"`
}

// Fill returns v with its hosts and directory set to this location.
func (l Location) Fill(v model.Volume) model.Volume {
	v.Hosts, v.Dir = l.Hosts, l.Dir
	return v
}

// Checkout is the record of one checkout. It is identified by both path and ID, so neither a copy
// of the checkout nor a new clone at the same path inherits its volumes. The record follows the
// checkout if it is renamed; see rename.go.
type Checkout struct {
	Dir string `json:"dir"`
	ID  string `json:"id"` // see worktree.CheckoutID
	// Inode distinguishes a renamed checkout from its copies, which have the same ID. It is 0 if
	// unknown, as in records written by rc 0.9.
	Inode uint64 `json:"inode,omitempty"`
	// Source is the name that SourceID uses in place of Dir, so that source IDs survive a rename of
	// the checkout. It is empty until the first rename; see sourceName.
	Source string `json:"source,omitempty"`
	// Repository is the identifying string from worktree.Identity, as of the last time that a
	// location was recorded.
	Repository string `json:"repository,omitempty"`
	// Locations are the locations of the volumes that .rc.yaml only declares. There is at most one
	// for each slot.
	Locations []Location `json:"locations,omitempty"`
	// Entries are the .rc.yaml entries that name a directory, and that the checkout has added or
	// used.
	Entries []Location `json:"entries,omitempty"`

	file string // the record's file name in the store; only set by Checkouts
}

func checkoutName(dir, id string) string { return fileName(dir, id) + checkoutSuffix }

func (l Location) isIn(slot Slot) bool { return l.Profile == slot.Profile && l.Path == slot.Path }

// Location returns the location of a declared volume.
func (c Checkout) Location(slot Slot) (Location, bool) {
	at := slices.IndexFunc(c.Locations, func(l Location) bool { return l.isIn(slot) })
	if at < 0 {
		return Location{}, false
	}
	return c.Locations[at], true
}

// Place sets the location of a declared volume.
func (c *Checkout) Place(slot Slot, v model.Volume, role Role) {
	c.Forget(slot)
	c.Locations = append(c.Locations, Location{Profile: slot.Profile, Path: slot.Path, Hosts: v.Hosts, Dir: v.Dir, Role: role})
}

// Forget removes the location of a declared volume.
func (c *Checkout) Forget(slot Slot) {
	c.Locations = slices.DeleteFunc(c.Locations, func(l Location) bool { return l.isIn(slot) })
}

// NoteEntry records how the checkout came to use v, for a .rc.yaml entry that names its directory.
func (c *Checkout) NoteEntry(slot Slot, v model.Volume, role Role) {
	same := func(l Location) bool {
		return l.Path == slot.Path && l.Dir == v.Dir && slices.Equal(l.Hosts, v.Hosts) && l.Role == role
	}
	c.Entries = append(slices.DeleteFunc(c.Entries, same), Location{Path: slot.Path, Hosts: v.Hosts, Dir: v.Dir, Role: role})
}

// Uses returns every volume that the checkout is known to use: its Locations, followed by its
// Entries.
func (c Checkout) Uses() []Location { return slices.Concat(c.Locations, c.Entries) }

// IsGone reports whether the checkout has been deleted, renamed or replaced.
func (c Checkout) IsGone() bool {
	if c.isSetAside() {
		return true
	}
	if _, err := os.Stat(c.Dir); err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	id, err := worktree.CheckoutID(c.Dir)
	return err == nil && id != c.ID
}

// Checkout returns the record of the checkout in dir, which must be absolute and free of symlinks.
// It first updates the record if the checkout has been renamed.
func (s *Store) Checkout(dir string) (Checkout, error) {
	id, err := worktree.CheckoutID(dir)
	if id == "" || err != nil {
		return Checkout{Dir: dir}, err
	}
	c, err := read[Checkout](s, checkoutName(dir, id))
	if err == nil && !c.isAt(dir) {
		c, err = s.refresh(c, dir, id)
	}
	c.Dir, c.ID = dir, id
	return c, err
}

// UpdateCheckout durably changes what is recorded about the checkout in dir.
func (s *Store) UpdateCheckout(ctx context.Context, dir string, change func(*Checkout)) error {
	return s.locked(ctx, func() error {
		id, err := worktree.MarkCheckout(dir)
		if err != nil {
			return err
		}
		if err := s.followRename(dir, id); err != nil {
			return err
		}
		defer s.deleteAbandoned()
		return rewrite(s, checkoutName(dir, id), func(c *Checkout) {
			if c.Dir != "" && c.Dir != dir {
				c.Source = sourceName(*c, s.Checkouts())
			}
			c.Dir, c.ID, c.Inode = dir, id, worktree.Inode(dir)
			change(c)
		})
	})
}

// Checkouts returns all recorded checkouts, including those that are gone. It skips unreadable ones.
func (s *Store) Checkouts() (all []Checkout) {
	files, _ := os.ReadDir(s.dir) // a store has no directory before its first update
	for _, f := range files {
		if !strings.HasSuffix(f.Name(), checkoutSuffix) {
			continue
		}
		if c, err := read[Checkout](s, f.Name()); err == nil {
			c.file = f.Name()
			all = append(all, c)
		}
	}
	return all
}

// deleteAbandoned deletes old records of checkouts that are gone; see abandonedAfter. Otherwise,
// the store would grow without limit on a machine that makes a new clone for each build.
func (s *Store) deleteAbandoned() {
	for _, c := range s.Checkouts() {
		file := filepath.Join(s.dir, c.file)
		info, err := os.Stat(file)
		if err == nil && len(c.Locations) == 0 && time.Since(info.ModTime()) > abandonedAfter && c.IsGone() {
			_ = os.Remove(file) // the next update tries again
		}
	}
}
