package volume

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/volumestate"
	"rcd/cmd/rc/internal/project"
	"rcd/filecopy"
	"rcd/internal/files/worktree"
	"rcd/internal/text/suggest"
	"rcd/model"
)

// This file decides whether a volume belongs to this checkout. The host cannot decide that, because
// it records only which user created a directory. Nor is an entry in .rc.yaml proof, because it can
// name any of that user's volumes.

// slotOf returns the key under which the checkout's state records v's mount point, with the profile
// left empty.
func (s *Session) slotOf(v model.Volume) volumestate.Slot {
	return s.File.SourceOf(project.VolumeEntry{Volume: v}).Slot
}

// noteEntry records how the checkout came to use v, for a .rc.yaml entry that names its directory.
// It ignores errors, so that such entries also work without a writable home directory. Without the
// record, the owns method can judge only by the directory's name.
func (s *Session) noteEntry(ctx context.Context, v model.Volume, role volumestate.Role) {
	if store, err := s.state(ctx); err == nil {
		_ = store.UpdateCheckout(ctx, s.File.Checkout, func(c *volumestate.Checkout) { c.NoteEntry(s.slotOf(v), v, role) })
	}
}

// claim records that the checkout has created the directory of an entry on a host.
func (s *Session) claim(ctx context.Context, v model.Volume, host string) {
	v.Hosts = []string{host}
	s.noteEntry(ctx, v, volumestate.Created)
}

// owns reports whether the checkout may delete files in a volume. It may if it created or attached
// the volume for this mount point, or if the volume's directory is the one that rc volume add
// --shared would choose. The caller must leave the {user} placeholder in v.Dir, because v.Dir is
// compared with directory names that contain the placeholder.
func (s *Session) owns(ctx context.Context, v model.Volume, host string) bool {
	name, identity := worktree.Identity(ctx, s.File.Root)
	beforeFirstCommit := sharedDir(filepath.Base(s.File.Root), s.File.Root, v.Path)
	if v.Dir == sharedDir(name, identity, v.Path) || v.Dir == beforeFirstCommit {
		return true
	}
	store, err := s.state(ctx)
	if err != nil {
		return false
	}
	own, err := store.Checkout(s.File.Checkout)
	if err != nil {
		return false
	}
	isThis := func(l volumestate.Location) bool {
		return l.Path == s.slotOf(v).Path && l.Dir == v.Dir && (l.Role == volumestate.Created || l.Role == volumestate.Attached)
	}
	if slices.ContainsFunc(own.Locations, isThis) {
		return true
	}
	// The remaining case is an entry that names its directory in .rc.yaml. Two clones can create
	// that directory on different hosts, so the checkout must have a record for this host, or for a
	// host from which the volume was moved.
	hosts := []string{host}
	if copies, err := store.Copies(store.Expand(v).Dir); err == nil && slices.Contains(slices.Concat(copies.Hosts, copies.Left), host) {
		hosts = append(hosts, copies.Left...)
	}
	return slices.ContainsFunc(hosts, func(host string) bool {
		wasCreated := func(l volumestate.Location) bool { return isThis(l) && slices.Contains(l.Hosts, host) }
		return slices.ContainsFunc(own.Entries, wasCreated)
	})
}

// sharing describes who else uses a volume, as in "shares with /home/ann/exp". It returns "" if
// nothing suggests that the volume is shared. The caller must leave the {user} placeholder in
// v.Dir, because the checkouts' records contain it too.
func (s *Session) sharing(ctx context.Context, v model.Volume) (string, error) {
	store, err := s.state(ctx)
	if err != nil {
		return "", err
	}
	var others []string
	attached := false
	for _, c := range store.Checkouts() {
		uses := slices.DeleteFunc(c.Uses(), func(l volumestate.Location) bool { return l.Dir != v.Dir })
		switch {
		case len(uses) == 0 || c.IsGone():
		case c.Dir != s.File.Checkout:
			others = append(others, c.Dir)
		default:
			attached = slices.ContainsFunc(uses, func(l volumestate.Location) bool { return l.Role == volumestate.Attached })
		}
	}
	slices.Sort(others)
	switch {
	case len(others) > 0:
		return fmt.Sprintf("shares with %s", strings.Join(others, " and ")), nil
	case attached:
		return "has attached, and may share with a checkout on another machine", nil
	}
	return "", nil
}

// checkRegistered refuses one of the user's own volumes if its host has no record of it. The host
// keeps its records outside the rc-volumes directory and indexes them by resolved path, so
// restoring the volume from a backup or moving it to a new disk loses its record.
func (s *Session) checkRegistered(entry model.Volume, host string, status filecopy.VolumeStatus) error {
	if !status.Exists || status.Added || !job.IsOwnDir(entry.Dir) {
		return nil
	}
	return refusal(suggest.Textf("%s has no record of volume %q, for example because its directory was restored or moved to another disk",
		host, s.shown(entry.Path)).
		With(suggest.Sequence("Register it again, keeping its files", s.volumeCommand("add", entry.Path))))
}
