package volume

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/volumeentry"
	"rcd/cmd/rc/internal/project"
	"rcd/filecopy"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

// Clear deletes the paths that the user typed from their volumes, on every host. A path that is a
// volume's mount point empties that volume. If oldHost is set, it instead deletes the copies that a
// move has left on that host. It checks all paths and asks for confirmation once before it deletes
// anything. The summary describes what was deleted, even if there is an error.
func (s *Session) Clear(ctx context.Context, typed []string, oldHost string) (summary string, _ error) {
	all, err := s.deletionsOf(ctx, typed, oldHost)
	if err != nil {
		return "", err
	}
	if err := s.loadHosts(ctx); err != nil {
		return "", err
	}
	for _, d := range all {
		if err := s.prepareDeletion(ctx, d); err != nil {
			return "", err
		}
	}
	if err := s.confirmDeletions(ctx, all); err != nil {
		return "", err
	}
	// Check again, because the user may have taken a long time to confirm.
	for _, d := range all {
		if _, err := s.checkDeletion(ctx, d); err != nil {
			return "", err
		}
	}
	var deleted, missing []string
	for _, d := range all {
		gone, err := s.deleteFiles(ctx, d)
		if len(gone) > 0 {
			deleted = append(deleted, d.describe(gone))
			summary = "deleted " + strings.Join(deleted, " and ") + "; local files were kept"
		}
		if err != nil {
			return summary, err
		}
		if rest := slices.DeleteFunc(slices.Clone(d.paths), func(name string) bool { return slices.Contains(gone, name) }); len(rest) > 0 {
			missing = append(missing, d.describe(rest))
		}
	}
	if len(missing) > 0 {
		return summary, failure.NotFound(fmt.Sprintf("cannot find %s; name a file or directory, not a pattern", strings.Join(missing, " and ")))
	}
	return summary, nil
}

// deletionsOf groups the paths that the user typed by volume. It contacts no host.
func (s *Session) deletionsOf(ctx context.Context, typed []string, oldHost string) (all []*deletion, _ error) {
	for _, name := range typed {
		v, below, err := s.locatePath(ctx, name)
		if err != nil {
			return nil, err
		}
		if oldHost != "" {
			if err := s.checkLeft(ctx, v, below, oldHost); err != nil {
				return nil, err
			}
		}
		at := slices.IndexFunc(all, func(d *deletion) bool { return d.entry.Path == v.Path })
		if at < 0 {
			at = len(all)
			all = append(all, &deletion{entry: v.current(), dir: v.Dir, oldHost: oldHost})
		}
		all[at].add(below)
	}
	return all, nil
}

// locatePath returns the volume that contains a path, and the cleaned path relative to that volume
// ("." for the volume itself).
func (s *Session) locatePath(ctx context.Context, typed string) (v located, below string, err error) {
	if typed == "" { // probably an unset shell variable
		return v, "", &failure.Usage{Text: "the path is empty"}
	}
	name := s.localPath(volumeentry.MountPoint(s.File.Root, s.File.Here, typed))
	at := slices.IndexFunc(s.File.Entries, func(e project.VolumeEntry) bool { return localpath.Within(name, s.localPath(e.Path)) })
	if at < 0 {
		return v, "", failure.NotFound(fmt.Sprintf("%q is not in a volume of this project", typed), showVolumes)
	}
	if v, err = s.locateEntry(ctx, s.File.Entries[at]); err != nil {
		return v, "", err
	}
	if !v.isPlaced() {
		return v, "", s.notAddedError(ctx, v)
	}
	below, err = filepath.Rel(s.localPath(v.Path), name)
	return v, filepath.ToSlash(below), err
}

// checkLeft validates rc volume clear --on oldHost. The path must be a whole volume (below is "."),
// and the checkout must no longer use that volume on oldHost.
func (s *Session) checkLeft(ctx context.Context, v located, below, oldHost string) error {
	all, err := s.locate(ctx)
	if err != nil {
		return err
	}
	usesOldHost := func(other located) bool { return other.Dir == v.Dir && other.IsOn(oldHost) }
	if below != "." || slices.ContainsFunc(all, usesOldHost) {
		return &failure.Usage{Text: "--on deletes a whole volume from a host that it no longer uses; omit --on to delete current files"}
	}
	return nil
}

// prepareDeletion selects the hosts of a deletion, and warns of its consequences.
func (s *Session) prepareDeletion(ctx context.Context, d *deletion) error {
	if d.oldHost != "" {
		if err := s.checkOldCopy(ctx, d.entry, d.oldHost); err != nil {
			return err
		}
		d.entry.Hosts = []string{d.oldHost}
	}
	jobs, err := s.checkDeletion(ctx, d)
	if err != nil {
		return err
	}
	if len(jobs) > 0 {
		s.Warn(suggest.Textf("volume %q is in use by %s, which may still need these files", s.shown(d.entry.Path), s.nameUses(jobs)))
	}
	// With --on, skip the warning: checkOldCopy has already verified that the volume's current
	// hosts have an up-to-date copy.
	if d.oldHost == "" {
		s.warnOfOnlyCopies(ctx, d)
	}
	return context.Cause(ctx)
}

// warnOfOnlyCopies warns if some of the files to delete have no matching copy on this machine.
func (s *Session) warnOfOnlyCopies(ctx context.Context, d *deletion) {
	sizes := map[string]int64{}
	for _, host := range d.entry.Hosts {
		there, err := s.readCopy(ctx, host, d.dir)
		if err != nil { // a failed check must not prevent the deletion
			s.Warn(failure.Message(err).Within("cannot check which files you have downloaded: ", ""))
			return
		}
		for name, e := range there.tree {
			if e.IsFile() && d.covers(name) && !isLocalCopy(s.localPath(path.Join(d.entry.Path, name)), e) {
				sizes[name] = e.Size
			}
		}
	}
	if len(sizes) == 0 {
		return
	}
	names := slices.Sorted(maps.Keys(sizes))
	var total int64
	for _, size := range sizes {
		total += size
	}
	largest := slices.MaxFunc(names, func(a, b string) int { return cmp.Compare(sizes[a], sizes[b]) })
	shown := s.shown(path.Join(d.entry.Path, largest))
	if len(names) == 1 {
		s.Warn(suggest.Textf("%q (%s) was never downloaded, or your copy is missing or different", shown, textfmt.Size(total)))
		return
	}
	s.Warn(suggest.Textf("%s (%s) were never downloaded, or your copies are missing or different; the largest is %q",
		textfmt.Count(len(names), "file"), textfmt.Size(total), shown))
}

// isLocalCopy reports whether a local file has the size and time of a volume's file.
func isLocalCopy(local string, e filecopy.VolumeEntry) bool {
	info, err := os.Stat(local)
	return err == nil && info.Mode().IsRegular() && sameVersion(filecopy.VolumeEntry{Size: info.Size(), Modified: info.ModTime().UnixNano()}, e)
}

// confirmDeletions asks the user to confirm all deletions with a single prompt.
func (s *Session) confirmDeletions(ctx context.Context, all []*deletion) error {
	var described, warnings []string
	for _, d := range all {
		others, err := s.sharing(ctx, d.entry)
		if err != nil {
			return err
		}
		what := d.describe(d.paths)
		if others != "" {
			what += ", a volume that this checkout " + others
			warnings = append(warnings, sharingWarning+others)
		}
		described = append(described, what)
	}
	if err := s.Confirm("permanently delete " + strings.Join(described, " and ")); err != nil {
		return err
	}
	// Repeat the warnings, because --yes skips the prompt that includes them.
	for _, warning := range warnings {
		s.Warn(suggest.Text(warning))
	}
	return nil
}

const sharingWarning = "deleting files in a volume that this checkout "

// confirmSharing wraps s.Confirm so that its prompts mention the other checkouts that use v.
// Calling restore undoes the change.
func (s *Session) confirmSharing(ctx context.Context, v model.Volume) (restore func(), _ error) {
	others, err := s.sharing(ctx, v)
	confirm := s.Confirm
	if others != "" {
		s.Confirm = func(action string) error {
			if err := confirm(action + ", a volume that this checkout " + others); err != nil {
				return err
			}
			// Repeat the warning, because --yes skips the prompt that includes it.
			s.Warn(suggest.Text(sharingWarning + others))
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
		return failure.NotFound(fmt.Sprintf("%s has no copy of the volume", oldHost), showVolumes)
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
			s.Warn(suggest.Textf("%s lacks some files of the old copy, such as %q", host, names[0]))
		}
	}
	return nil
}
