package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"rcd/cmd/rc/internal/failure"
	"rcd/cmd/rc/internal/fetch"
	"rcd/filecopy"
	"rcd/internal/textfmt"
	"rcd/model"
	"rcd/wire"
)

// This file deletes files in a volume, and decides which volumes a project may delete in.

// useRm is the next step after a refused deletion.
const useRm = "use rm in a job or on the host"

// deletion is a request to delete files in one volume.
type deletion struct {
	// entry is the volume with {user} not expanded. Its Hosts are those on which to delete.
	entry model.Volume
	dir   string // entry.Dir, expanded
	// paths are clean paths in the volume, or "." for everything. None contains another.
	paths []string
	// oldHost is set when deleting the copy on a host that the volume has left. The volume's
	// directory itself is then removed too.
	oldHost string
}

// covers reports whether the deletion includes a clean path in the volume.
func (d *deletion) covers(name string) bool {
	return slices.ContainsFunc(d.paths, func(deleted string) bool { return isAtOrBelow(name, deleted) })
}

// add includes a clean path in the deletion.
func (d *deletion) add(below string) {
	if !d.covers(below) {
		d.paths = append(slices.DeleteFunc(d.paths, func(name string) bool { return isAtOrBelow(name, below) }), below)
	}
}

func isAtOrBelow(name, dir string) bool { return dir == "." || model.Volume{Path: dir}.Contains(name) }

// volume returns the volume with its Dir expanded.
func (d *deletion) volume() model.Volume { return model.Volume{Hosts: d.entry.Hosts, Dir: d.dir} }

// describe formats paths, a nonempty subset of d.paths, for a message. It never abbreviates the
// list, because the user must see everything that they confirm.
func (d *deletion) describe(paths []string) string {
	if paths[0] == "." {
		return "everything in " + d.volume().Location()
	}
	quoted := make([]string, len(paths))
	for i, name := range paths {
		quoted[i] = strconv.Quote(name)
	}
	return strings.Join(quoted, ", ") + " in " + d.volume().Location()
}

// checkDeletion limits a deletion to the hosts that have the volume, and returns the jobs that use it.
// It fails unless, on every host, the volume is this project's own, is not reached through a symlink,
// and has no other mount in the way. It refuses to empty a volume that a job uses. loadHosts must have
// been called.
func (s *Session) checkDeletion(ctx context.Context, d *deletion) (jobs uses, _ error) {
	hosts, err := s.deletableHosts(ctx, d)
	if err != nil {
		return nil, err
	}
	if len(hosts) == 0 {
		return nil, failure.NotFound(fmt.Sprintf("the volume does not exist on %s. "+textfmt.Step+"Create it: %s", strings.Join(s.hostsOf(d.entry), ", "), s.volumeCommand("add", d.entry.Path)))
	}
	d.entry.Hosts = hosts
	all, err := s.usesOf(ctx, d.volume())
	if err != nil {
		return nil, err
	}
	jobs = all.jobs()
	if len(jobs) > 0 && d.covers(".") {
		jobs = jobs.withServices()
		return nil, refuse("volume %q is in use by %s. %s", s.shown(d.entry.Path), s.nameUses(jobs), s.stepsToEnd(jobs))
	}
	return jobs, nil
}

// deleteFiles carries out a deletion that has passed checkDeletion. It returns the paths that it has
// found and deleted, even if there is an error.
func (s *Session) deleteFiles(ctx context.Context, d *deletion) (deleted []string, _ error) {
	for _, below := range d.paths {
		found, err := s.deletePath(ctx, d, below)
		if err != nil {
			return deleted, err
		}
		if !found {
			continue
		}
		deleted = append(deleted, below)
		if _, missing := os.Lstat(s.localPath(path.Join(d.entry.Path, below))); missing == nil && d.oldHost == "" {
			if err := s.store.ForgetManifest(d.dir); err != nil {
				return deleted, err
			}
		}
	}
	return deleted, nil
}

// deletePath deletes one path on all hosts, and reports whether any had it.
func (s *Session) deletePath(ctx context.Context, d *deletion, below string) (found bool, _ error) {
	if err := fetch.KeepLocalCopies(d.dir, below); err != nil {
		return false, err
	}
	// Call it again afterward for fetches that overlap the deletion. Ignore that error, because the
	// first call protects all earlier fetches.
	defer func() { _ = fetch.KeepLocalCopies(d.dir, below) }()
	for _, host := range d.entry.Hosts {
		err := s.Cluster.Client.AuditVolumeClearing(ctx, host, wire.VolumeClearing{Submitter: s.Submitter, Dir: d.dir, Path: below})
		if err != nil && !isOldController(err) && ctx.Err() == nil {
			s.Warn("cannot record the deletion in the audit log: " + failure.Text(err))
		}
		err = s.onHost(ctx, host, func(conn io.ReadWriteCloser, o filecopy.Options) error {
			if d.oldHost != "" {
				return filecopy.RemoveVolume(ctx, conn, d.dir, o)
			}
			return filecopy.ClearVolume(ctx, conn, d.dir, below, o)
		})
		if err != nil && !errors.Is(err, filecopy.ErrNotFound) {
			return false, err
		}
		found = found || err == nil
	}
	return found, nil
}

// deletableHosts returns the hosts that have the volume. It fails unless the deletion is safe on all
// of them, so that their copies stay identical.
func (s *Session) deletableHosts(ctx context.Context, d *deletion) (hosts []string, _ error) {
	for _, host := range s.hostsOf(d.entry) {
		status, err := s.inspect(ctx, host, d.dir, filecopy.VolumeQuery{})
		switch {
		case err != nil:
			return nil, err
		case !status.Exists && !status.Incomplete && !status.Denied:
			continue
		case !status.Created && !status.Incomplete:
			return nil, cmp.Or(s.checkRegistered(d.entry, host, status),
				refuse("rc volume add did not create %q on %s for you, so rc does not delete files in it; %s", status.Path, host, useRm))
		case status.Sync == filecopy.SyncRunning:
			return nil, refuse("a sync of %q is running on %s; wait for it or stop it, and try again", s.shown(d.entry.Path), host)
		case !s.owns(ctx, d.entry, host):
			return nil, refuse("rc volume add did not create %q on %s for %q in this project, so rc does not delete files in it; clear it in the project that created it, or %s",
				status.Path, host, s.shown(d.entry.Path), useRm)
		}
		for _, below := range d.paths {
			if err := s.checkClear(ctx, host, d.dir, below); err != nil {
				return nil, err
			}
		}
		hosts = append(hosts, host)
	}
	return hosts, nil
}

// checkClear asks a host whether a symlink or a mount is in the way of a deletion.
func (s *Session) checkClear(ctx context.Context, host, dir, below string) error {
	err := s.onHost(ctx, host, func(conn io.ReadWriteCloser, o filecopy.Options) error {
		return filecopy.CheckClearVolume(ctx, conn, dir, below, o)
	})
	if remote, ok := errors.AsType[*filecopy.RemoteError](err); ok {
		return refuse("%s: %s", host, remote.Text)
	}
	return err
}
