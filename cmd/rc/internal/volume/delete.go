package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"rcd/cmd/rc/internal/failure"
	"rcd/cmd/rc/internal/fetch"
	"rcd/filecopy"
	"rcd/internal/textfmt"
	"rcd/model"
)

// This file deletes files in a volume, and decides which volumes a project may delete in.

// useRm is the next step after a refused deletion.
const useRm = "use rm in a job or on the host"

// deletion is a request to delete files in a volume.
type deletion struct {
	// entry is the volume as .rc.yaml lists it, with the hosts on which to delete.
	entry     model.Volume
	below     string // a clean path in the volume, or "." for everything
	removeDir bool   // also delete the volume's directory; below must be "."
}

// deleteFiles asks for confirmation, deletes, and returns a description of what it deleted. It
// deletes nothing unless, on every host, the volume is this project's own, is not reached through a
// symlink, and has no other mount in the way. loadHosts must have been called.
func (s *Session) deleteFiles(ctx context.Context, d deletion) (what string, err error) {
	v := d.entry
	if v.Dir, err = s.dirOf(ctx, v); err != nil {
		return "", err
	}
	if v.Hosts, err = s.deletableHosts(ctx, d, v.Dir); err != nil {
		return "", err
	}
	if len(v.Hosts) == 0 {
		return "", failure.NotFound(fmt.Sprintf("the volume does not exist on %s. "+textfmt.Step+"Create it: %s", strings.Join(s.hostsOf(d.entry), ", "), s.volumeCommand("add", d.entry.Path)))
	}
	uses, err := s.usesOf(ctx, v)
	if err != nil {
		return "", err
	}
	what = fmt.Sprintf("%q in %s", d.below, v.Location())
	if d.below == "." {
		what = "everything in " + v.Location()
	}
	if jobs := uses.jobs(); len(jobs) > 0 && d.below == "." {
		return "", s.inUseError(jobs)
	} else if len(jobs) > 0 {
		s.Warn(fmt.Sprintf("the volume is in use by %s, which may still need %q", s.nameUses(jobs), d.below))
	}
	if err := s.Confirm("permanently delete " + what); err != nil {
		return "", err
	}
	// The question may have been open for a long time.
	d.entry.Hosts = v.Hosts
	if v.Hosts, err = s.deletableHosts(ctx, d, v.Dir); err != nil {
		return "", err
	}
	if err := fetch.KeepLocalCopies(v.Dir, d.below); err != nil {
		return "", err
	}
	defer func() { _ = fetch.KeepLocalCopies(v.Dir, d.below) }() // the first call covers all earlier fetches
	found := false
	for _, host := range v.Hosts {
		err := s.onHost(ctx, host, func(conn io.ReadWriteCloser, o filecopy.Options) error {
			if d.removeDir {
				return filecopy.RemoveVolume(ctx, conn, v.Dir, o)
			}
			return filecopy.ClearVolume(ctx, conn, v.Dir, d.below, o)
		})
		if err != nil && !errors.Is(err, filecopy.ErrNotFound) {
			return "", err
		}
		found = found || err == nil
	}
	if !found {
		return "", failure.NotFound(fmt.Sprintf("there is no %s; name a file or directory, not a pattern", what))
	}
	return what, nil
}

// deletableHosts returns the hosts that have the volume, whose expanded directory is dir. It fails
// unless the deletion is safe on all of them, so that their copies stay identical.
func (s *Session) deletableHosts(ctx context.Context, d deletion, dir string) (hosts []string, _ error) {
	for _, host := range s.hostsOf(d.entry) {
		status, err := s.inspect(ctx, host, dir, filecopy.VolumeQuery{})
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
		if err := s.checkClear(ctx, host, dir, d.below); err != nil {
			return nil, err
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
