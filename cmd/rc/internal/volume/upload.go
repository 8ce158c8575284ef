package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"rcd/cmd/rc/internal/local/ledger"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/filecopy"
	"rcd/internal/files/worktree"
	"rcd/internal/text/suggest"
)

// This file decides which local files may be uploaded to a volume.

// upload lists the files to send from a volume's local directory. The paths in files and skipped
// are relative to that directory.
type upload struct {
	dir   string              // absolute, without symlinks; "" if the directory does not exist
	files filecopy.VolumeTree // with size, time and mode; includes directories and symlinks
	// skipped lists the credentials that are excluded from files, in sorted order. A directory's
	// contents are not listed separately.
	skipped  []string
	warnings []string // about credentials, to show when the upload begins
	// outside lists the symlinks in files that lead out of the directory, and followed those that
	// files has replaced with their targets. Both are sorted.
	outside, followed []string
}

// listUpload lists the local directory at a mount point. It includes ignored files, but skips
// credentials, as rc does when it submits a job. Call confirmUpload before sending anything.
func (s *Session) listUpload(ctx context.Context, mountPoint string) (*upload, error) {
	if warning, err := ledger.UndoInterruptedFetch(ctx, s.File.Root); err != nil {
		return nil, err
	} else if warning != "" {
		s.Warn(suggest.Text(warning))
	}
	if _, err := os.Lstat(s.localPath(mountPoint)); errors.Is(err, fs.ErrNotExist) {
		return &upload{}, nil
	}
	return s.listDir(ctx, s.localPath(mountPoint))
}

// listDir is listUpload for the absolute path of an existing directory.
func (s *Session) listDir(ctx context.Context, local string) (*upload, error) {
	all, err := filecopy.ReadVolumeTree(ctx, local, filecopy.Options{Note: asText(s.Warn)})
	if errors.Is(err, filecopy.ErrNotFound) {
		return nil, refuse("%v; fix or remove the link, or name a directory on the host with --dir", err)
	}
	if err != nil {
		return nil, err
	}
	delete(all, worktree.UnfetchedMark)
	entries := make([]worktree.Entry, 0, len(all))
	for _, name := range slices.Sorted(maps.Keys(all)) {
		e := worktree.Entry{Path: name, Mode: all[name].Mode, Stamp: worktree.Stamp{Size: all[name].Size}}
		if all[name].Target != "" {
			e.Mode |= fs.ModeSymlink
		}
		entries = append(entries, e)
	}
	screened, err := worktree.Screen(ctx, s.File.Root, local, entries)
	if err != nil {
		return nil, err
	}
	u := &upload{files: make(filecopy.VolumeTree, len(screened.Allowed)), skipped: screened.Skipped, warnings: screened.Notes}
	for _, name := range screened.Allowed {
		u.files[name] = all[name]
		if filecopy.LeadsOut(name, all[name].Target) {
			u.outside = append(u.outside, name)
		}
	}
	u.dir, err = filepath.EvalSymlinks(local)
	return u, err
}

// confirmUpload asks for confirmation if the repository, rather than the user, may have chosen the
// directory to upload. A malicious repository could point to private files with a tracked symlink
// or with a mount point in .rc.yaml, and then read them in a job. listed means that the mount point
// comes from .rc.yaml.
func (s *Session) confirmUpload(ctx context.Context, mountPoint string, u *upload, listed bool) error {
	if u.dir == "" {
		return nil
	}
	routes := []string{s.localPath(mountPoint)}
	for _, link := range u.followed {
		routes = append(routes, filepath.Join(u.dir, link))
	}
	var tracked []string
	for _, link := range worktree.TrackedLinks(ctx, routes...) {
		target, _ := filepath.EvalSymlinks(link) // the listing has resolved it
		tracked = append(tracked, fmt.Sprintf("the symbolic link %q to %q", link, target))
	}
	if len(tracked) > 0 {
		return s.Confirm(fmt.Sprintf("follow %s, which git tracks, and upload %q", strings.Join(tracked, " and "), u.dir))
	}
	if listed && !localpath.Within(u.dir, s.File.Root) {
		return s.Confirm(fmt.Sprintf("upload %q from outside the project", u.dir))
	}
	return context.Cause(ctx)
}

// omitIncomplete removes the checkpoints that lack their weights from the initial upload of an
// output volume, and warns about what the volume will be missing.
func (a *adder) omitIncomplete(planned *seed) {
	if planned.local.dir == "" {
		return
	}
	found := ledger.OmitIncomplete(planned.local.dir, planned.tree)
	if len(found.Omitted) > 0 {
		a.Warn(suggest.Textf("the new volume has no checkpoint in %s, because the weights are not on this machine; of the files there, only logs and metrics are uploaded", a.quotedPaths(found.Omitted)))
	}
	if len(found.Missing) > 0 {
		a.Warn(suggest.Textf("the new volume lacks %s, which this machine does not have; the weights that you have are uploaded, but may not be a whole checkpoint", a.quotedPaths(found.Missing)))
	}
}

// maxNamedPaths is the maximum number of paths in one warning. A long training run can have enough
// checkpoints to fill the screen.
const maxNamedPaths = 10

// quotedPaths lists paths in the volume as the user would type them.
func (a *adder) quotedPaths(names []string) string {
	var quoted []string
	for _, name := range names[:min(len(names), maxNamedPaths)] {
		quoted = append(quoted, strconv.Quote(a.shown(path.Join(a.entry.Path, name))))
	}
	text := strings.Join(quoted, ", ")
	if len(names) > maxNamedPaths {
		text += fmt.Sprintf(" and %d more", len(names)-maxNamedPaths)
	}
	return text
}
