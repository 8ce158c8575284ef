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

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/local/ledger"
	"rcd/filecopy"
	"rcd/internal/text/slashpath"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// This file deletes files inside a volume, after checking that the project is allowed to do so.

// useRm is the advice that an error gives when rc refuses to delete files.
const useRm = "use rm in a job or on the host"

// deletion is a request to delete files in one volume.
type deletion struct {
	// entry is the volume, with the {user} placeholder still in its Dir. Its Hosts are the hosts on
	// which to delete.
	entry model.Volume
	dir   string // entry.Dir with {user} replaced
	// paths are the cleaned paths to delete, relative to the volume, or "." for all its contents.
	// No path is inside another.
	paths []string
	// oldHost is set when deleting the copy on a host that the volume has left. The volume's
	// directory itself is then removed too.
	oldHost string
}

// covers reports whether name, a cleaned path relative to the volume, is at or below one of
// d.paths.
func (d *deletion) covers(name string) bool {
	return slashpath.WithinAny(name, d.paths)
}

// add adds below, a cleaned path relative to the volume, to d.paths. It drops any path that is
// inside another.
func (d *deletion) add(below string) {
	if !d.covers(below) {
		d.paths = append(slices.DeleteFunc(d.paths, func(name string) bool { return slashpath.WithinRelative(name, below) }), below)
	}
}

// volume returns the volume with {user} replaced in its Dir.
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

// checkDeletion narrows d.entry.Hosts to the hosts that have the volume, and returns the jobs that
// use the volume. It fails if, on any host, the project does not own the volume, or the deletion
// would pass through a symlink or a mount point. It also refuses to empty a volume that a job uses.
// The caller must call loadHosts first.
func (s *Session) checkDeletion(ctx context.Context, d *deletion) (jobs uses, _ error) {
	hosts, err := s.deletableHosts(ctx, d)
	if err != nil {
		return nil, err
	}
	if len(hosts) == 0 {
		return nil, failure.NotFound(fmt.Sprintf("the volume does not exist on %s", strings.Join(s.hostsOf(d.entry), ", ")),
			suggest.Sequence("Create it", s.volumeCommand("add", d.entry.Path)))
	}
	d.entry.Hosts = hosts
	all, err := s.usesOf(ctx, d.volume())
	if err != nil {
		return nil, err
	}
	jobs = all.jobs()
	if len(jobs) > 0 && d.covers(".") {
		jobs = jobs.withServices()
		return nil, refusal(suggest.Textf("volume %q is in use by %s", s.shown(d.entry.Path), s.nameUses(jobs)).With(s.stepsToEnd(jobs)...))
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
	if err := ledger.KeepLocalCopies(d.dir, below); err != nil {
		return false, err
	}
	// Call KeepLocalCopies again after the deletion, to protect files that were being downloaded in
	// the meantime. Its error can be ignored, because the first call protects all earlier
	// downloads.
	defer func() { _ = ledger.KeepLocalCopies(d.dir, below) }()
	for _, host := range d.entry.Hosts {
		err := s.Cluster.Client.AuditVolumeClearing(ctx, host, wire.VolumeClearing{Submitter: s.Submitter, Dir: d.dir, Path: below})
		if err != nil && ctx.Err() == nil {
			s.Warn(failure.Message(err).Within("cannot record the deletion in the audit log: ", ""))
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

// deletableHosts returns the hosts that have the volume. It fails unless the deletion is safe on
// all of them, because deleting on only some hosts would make the copies differ.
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

// checkClear returns an error if the host reports that deleting below, a path in the volume dir,
// would pass through a symlink or a mount point.
func (s *Session) checkClear(ctx context.Context, host, dir, below string) error {
	err := s.onHost(ctx, host, func(conn io.ReadWriteCloser, o filecopy.Options) error {
		return filecopy.CheckClearVolume(ctx, conn, dir, below, o)
	})
	if remote, ok := errors.AsType[*filecopy.RemoteError](err); ok {
		return refuse("%s: %s", host, remote.Text)
	}
	return err
}
