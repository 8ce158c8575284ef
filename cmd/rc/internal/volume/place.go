package volume

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/ledger"
	"rcd/cmd/rc/internal/local/volumeentry"
	"rcd/cmd/rc/internal/local/volumestate"
	"rcd/filecopy"
	"rcd/internal/files/worktree"
	"rcd/internal/text/suggest"
	"rcd/model"
)

// This file records where rc volume add has put a volume: in the checkout's state, or in .rc.yaml.

// AddAll sets up the volumes that a job with the session's profile would use, and returns a
// summary. o.On chooses the hosts for new volumes. Existing volumes must already be on those hosts.
func (s *Session) AddAll(ctx context.Context, o AddOptions) (string, error) {
	var summaries []string
	selected := s.Profile
	defer func() { s.Profile = selected }()
	seen := map[string]bool{}
	for _, entry := range slices.Clone(s.File.Entries) {
		if applies := entry.Profile == "" || entry.Profile == selected; !applies || seen[entry.Path] {
			continue
		}
		seen[entry.Path] = true
		one := o
		one.Path, one.all, s.Profile = s.shown(entry.Path), true, entry.Profile
		summary, err := s.Add(ctx, one)
		if err != nil {
			return "", err
		}
		summaries = append(summaries, summary)
	}
	if len(summaries) == 0 {
		return "", refuse("%s declares no volumes; name a directory, such as: rc volume add data", s.File.Name)
	}
	return strings.Join(summaries, "; "), nil
}

// slot returns the key under which the checkout's state records this entry.
func (a *adder) slot() volumestate.Slot { return a.File.SourceOf(a.entry).Slot }

// chooseRole returns the role to record for the volume: whether the checkout created it, attached
// it, or uses a directory that the user chose.
func (a *adder) chooseRole(ctx context.Context) volumestate.Role {
	sameDir := a.listed != nil && a.listed.Dir == a.entry.Dir
	switch {
	case sameDir && a.role != "":
		return a.role
	case !a.isManaged():
		return volumestate.Chosen
	case a.listed == nil && a.Attach == "":
		return volumestate.Created
	case sameDir && slices.ContainsFunc(a.listed.Hosts, func(host string) bool { return a.owns(ctx, *a.listed, host) }):
		return volumestate.Created
	case a.declared || a.Attach != "":
		return volumestate.Attached
	}
	return volumestate.Chosen
}

// reserve records the volume before its first upload begins, so that a repeated command resumes in
// the same directory, and rc volume clear can discard the upload.
func (a *adder) reserve(ctx context.Context, host string) error {
	if !a.declared {
		a.claim(ctx, a.entry.Volume, host)
		return nil
	}
	if a.listed != nil {
		return nil
	}
	return a.place(ctx)
}

func (a *adder) place(ctx context.Context) error {
	_, repository := worktree.Identity(ctx, a.File.Checkout)
	return a.store.UpdateCheckout(ctx, a.File.Checkout, func(c *volumestate.Checkout) {
		c.Repository = repository
		c.Place(a.slot(), a.entry.Volume, a.role)
	})
}

// record stores the volume's location, and reports whether .rc.yaml changed. It writes .rc.yaml
// last, so that an interrupted --convert leaves a working entry.
func (a *adder) record(ctx context.Context) (changed bool, _ error) {
	if err := a.recordHosts(ctx); err != nil {
		return false, err
	}
	written := a.entry
	if a.declared {
		written.Volume = volumeentry.Declare(written.Volume)
		if err := a.place(ctx); err != nil {
			return false, err
		}
		return a.File.Set(ctx, written)
	}
	if named := a.inFile; named != nil && named.Dir == written.Dir && !a.relocates() && !a.Shared {
		// A move affects only this user's copy, so keep the hosts in .rc.yaml unless --shared is
		// set.
		written.Hosts = named.Hosts
	}
	a.noteEntry(ctx, written.Volume, a.role)
	return a.File.Set(ctx, written)
}

// relocates reports whether the command changes the hosts or the directory of an existing location.
func (a *adder) relocates() bool {
	return a.listed != nil && a.listed.Location() != a.entry.Location()
}

// recordsHosts reports whether the command should record the volume's hosts for all checkouts and
// branches on this machine. It returns false if the hosts were merely read from .rc.yaml, because
// that file may be outdated.
func (a *adder) recordsHosts() bool {
	moves := a.relocates() && a.listed.Dir == a.entry.Dir
	return job.IsOwnDir(a.entry.Dir) && (moves || a.declared || a.Attach != "")
}

func (a *adder) recordHosts(ctx context.Context) error {
	if !a.recordsHosts() {
		return nil
	}
	var before []string
	if a.listed != nil && a.listed.Dir == a.entry.Dir {
		before = a.listed.Hosts
	}
	return a.store.UpdateCopies(ctx, a.dir, func(c *volumestate.Copies) { c.MoveTo(before, a.entry.Hosts) })
}

// attachAdvice returns the commands that would attach an existing volume instead of creating a new
// one. It gives the advice only once per volume, and returns nil afterward. Without this advice, a
// script that adds volumes in each new clone would silently upload the same data again.
func (a *adder) attachAdvice(ctx context.Context, host string) []suggest.Step {
	if a.listed != nil || !a.declared || a.mentioned {
		return nil
	}
	a.mentioned = true
	found := a.Cluster.FindAttachable(ctx, a.store, a.slot())
	// The listing can be incomplete, so also check the directory that --shared would use, whose name
	// is predictable.
	name, identity := worktree.Identity(ctx, a.File.Root)
	shared := a.store.Expand(model.Volume{Hosts: []string{host}, Dir: sharedDir(name, identity, a.entry.Path)})
	if !slices.ContainsFunc(found, func(other job.Attachable) bool { return other.Dir == shared.Dir }) {
		if status, _ := a.inspect(ctx, host, shared.Dir, filecopy.VolumeQuery{}); status.Exists {
			found = append(found, job.Attachable{Volume: shared})
		}
	}
	return a.Cluster.AttachAdvice(a.slot(), found)
}

// explainLocation reports the consequences of a new location or mode.
func (a *adder) explainLocation(ctx context.Context) {
	if old := a.inFile; old != nil && old.Mode != a.entry.Mode {
		a.Note(suggest.Textf("changed the mode from %s to %s; jobs that were already submitted keep the old one", volumeentry.ModeName(old.Mode), volumeentry.ModeName(a.entry.Mode)))
	}
	if a.Convert && a.inFile != nil && !volumeentry.IsDeclaration(*a.inFile) {
		a.Note(suggest.Text("the volume now belongs to this checkout. Other checkouts that get this change need rc volume add"))
	}
	if a.declared && a.Dir != "" && a.inFile == nil {
		a.Note(suggest.Text("only this checkout uses that directory").
			With(suggest.Sequence("To name it in the file for everyone", a.volumeCommand("add", a.entry.Path, "--shared"))))
	}
	if a.Attach != "" || a.Convert {
		if others, _ := a.sharing(ctx, a.entry.Volume); others != "" && a.entry.Mode != model.VolumeReadOnly {
			a.Warn(suggest.Textf("%q is a volume that this checkout %s; their jobs can overwrite each other's files", a.shown(a.entry.Path), others))
		}
	}
	if !a.relocates() {
		return
	}
	old := a.store.Expand(*a.listed)
	left := slices.DeleteFunc(slices.Clone(old.Hosts), a.entry.IsOn)
	if len(left) > 0 || old.Dir != a.dir {
		a.Note(suggest.Text("any files at the previous location were kept: " + old.Location()))
	}
	for _, host := range left {
		if a.isManaged() && old.Dir == a.dir {
			a.Warn(suggest.Textf("unlike rc volume move, this command does not retire the copy on %s, so jobs from your other machines can still use it",
				host).
				With(suggest.Sequence("Delete the old copy", a.volumeCommand("clear", a.entry.Path, "--on", host))))
		}
	}
}

// Forget removes the checkout's location for the volume at the mount point that the user typed, and
// returns a summary. It deletes no files, makes later fetches keep the downloaded files, and does
// not contact the volume's hosts. The entry stays in .rc.yaml, but is reduced to its path and mode.
func (s *Session) Forget(ctx context.Context, typed string) (string, error) {
	found, err := s.locate(ctx, typed)
	if err != nil {
		return "", err
	}
	v := found[0]
	slot := s.File.SourceOf(v.entry).Slot
	if !v.declared {
		if err := s.Confirm(fmt.Sprintf("remove the location of %q from %s, which affects every checkout once you commit it", s.shown(v.Path), s.File.Name)); err != nil {
			return "", err
		}
	}
	if err := ledger.KeepLocalCopies(v.Dir, "."); err != nil {
		return "", err
	}
	// Do this even for an entry that names a directory, because the state may have a location from
	// a branch that only declares the volume.
	if err := s.store.UpdateCheckout(ctx, slot.Checkout, func(c *volumestate.Checkout) { c.Forget(slot) }); err != nil {
		return "", err
	}
	declaration := v.entry
	declaration.Volume = volumeentry.Declare(declaration.Volume)
	if _, err := s.File.Set(ctx, declaration); err != nil {
		return "", err
	}
	s.Note(suggest.Textf("%s still declares %q, so jobs need a volume there unless you delete that entry",
		s.File.Name, s.shown(v.Path)).With(
		s.Cluster.SlotStep("Create a new one", slot, "add"),
		s.Cluster.SlotStep("Use this one again", slot, "add", "--attach", v.Location())))
	if job.IsOwnDir(v.entry.Dir) {
		for _, host := range v.Hosts {
			s.Note(suggest.Steps(suggest.RC("To delete its files on "+host, "volume", "remove", host+":"+v.Dir, "--delete")))
		}
	}
	return fmt.Sprintf("this checkout no longer uses %s; no files were deleted", v.Location()), nil
}
