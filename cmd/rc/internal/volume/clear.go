package volume

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"rcd/cmd/rc/internal/failure"
	"rcd/cmd/rc/internal/project"
	"rcd/cmd/rc/internal/volumeentry"
	"rcd/filecopy"
	"rcd/internal/textfmt"
	"rcd/model"
)

// Clear deletes a path in a volume on all its hosts, or empties the volume. With oldHost, it
// deletes the copy that a move has left there instead. It returns a summary.
func (s *Session) Clear(ctx context.Context, typed, oldHost string) (string, error) {
	if typed == "" { // probably an unset shell variable
		return "", &failure.Usage{Text: "the path is empty"}
	}
	name := volumeentry.MountPoint(s.File.Root, s.File.Here, typed)
	at := slices.IndexFunc(s.File.Entries, func(e project.VolumeEntry) bool { return isWithin(s.localPath(name), s.localPath(e.Path)) })
	if at < 0 {
		return "", failure.NotFound(fmt.Sprintf("%q is not in a volume of this project. "+textfmt.Step+"See: rc volume list", typed))
	}
	found, err := s.locateEntry(ctx, s.File.Entries[at])
	if err != nil {
		return "", err
	}
	if !found.isPlaced() {
		return "", s.notAddedError(ctx, found)
	}
	v := found.current()
	below, err := filepath.Rel(s.localPath(v.Path), s.localPath(name))
	if err != nil {
		return "", err
	}
	below = filepath.ToSlash(below)
	all, err := s.locate(ctx)
	if err != nil {
		return "", err
	}
	usesOldHost := func(other located) bool { return other.Dir == found.Dir && other.IsOn(oldHost) }
	if oldHost != "" && (below != "." || slices.ContainsFunc(all, usesOldHost)) {
		return "", &failure.Usage{Text: "--on deletes a whole volume from a host that it no longer uses; omit --on to delete current files"}
	}
	if err := s.loadHosts(ctx); err != nil {
		return "", err
	}
	if oldHost != "" {
		if err := s.checkOldCopy(ctx, v, oldHost); err != nil {
			return "", err
		}
		v.Hosts = []string{oldHost}
	}
	restore, err := s.confirmSharing(ctx, v)
	if err != nil {
		return "", err
	}
	defer restore()
	what, err := s.deleteFiles(ctx, deletion{entry: v, below: below, removeDir: oldHost != ""})
	if err != nil {
		return "", err
	}
	if _, missing := os.Lstat(s.localPath(name)); missing == nil && oldHost == "" {
		store, err := s.state(ctx)
		if err == nil {
			err = store.ForgetManifest(found.Dir)
		}
		if err != nil {
			return "", err
		}
	}
	return "deleted " + what + "; local files were kept", nil
}

// confirmSharing makes Confirm name the other users of a volume, until restore is called.
func (s *Session) confirmSharing(ctx context.Context, v model.Volume) (restore func(), _ error) {
	others, err := s.sharing(ctx, v)
	confirm := s.Confirm
	if others != "" {
		s.Confirm = func(action string) error {
			if err := confirm(action + ", a volume that this checkout " + others); err != nil {
				return err
			}
			s.Warn("deleting files in a volume that this checkout " + others) // --yes has skipped the question
			return nil
		}
	}
	return func() { s.Confirm = confirm }, err
}

// checkOldCopy refuses to delete a copy unless the volume's hosts have a separate, current one.
func (s *Session) checkOldCopy(ctx context.Context, v model.Volume, oldHost string) (err error) {
	if v.Dir, err = s.dirOf(ctx, v); err != nil {
		return err
	}
	old, err := s.readCopy(ctx, oldHost, v.Dir)
	if filecopy.MovedTo(err) != nil {
		return s.explainRetired(ctx, oldHost, v.Dir)
	}
	if err != nil {
		return err
	}
	if !old.Exists && !old.Incomplete {
		return failure.NotFound(fmt.Sprintf("%s has no copy of the volume. "+textfmt.Step+"See: rc volume list", oldHost))
	}
	for _, host := range v.Hosts {
		current, err := s.readCopy(ctx, host, v.Dir)
		if err != nil {
			return err
		}
		if err := old.checkReplacedBy(current, v.Dir); err != nil {
			return err
		}
		if names := notIn(current.tree, old.tree); len(names) > 0 {
			s.Warn(fmt.Sprintf("%s lacks some files of the old copy, such as %q", host, names[0]))
		}
	}
	return nil
}
