package volume

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/failure"
	"rcd/cmd/rc/internal/fetch"
	"rcd/filecopy"
	"rcd/internal/volumedir"
	"rcd/model"
)

// This file deletes files in a volume. No other code in this package does.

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
	users, err := s.jobsUsing(ctx, v)
	if err != nil {
		return "", err
	}
	what = fmt.Sprintf("%q in %s", d.below, v.Location())
	if d.below == "." {
		what = "everything in " + v.Location()
	}
	if len(users) > 0 && d.below == "." {
		return "", refuse("%s uses this volume and has not finished. Wait: rc wait %[1]s   Stop it: rc kill %[1]s", users[0])
	} else if len(users) > 0 {
		s.Warn(fmt.Sprintf("%s uses this volume and has not finished; it may still need %q", users[0], d.below))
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
			return nil, refuse("rc volume add did not create %q on %s for you, so rc does not delete files in it; %s", status.Path, host, useRm)
		case !s.owns(ctx, d.entry, host):
			return nil, refuse("rc volume add did not create %q on %s for %q in this project, so rc does not delete files in it; clear it in the project that created it, or %s",
				status.Path, host, s.shown(d.entry.Path), useRm)
		}
		if err := s.checkNoLink(ctx, host, dir, status); err != nil {
			return nil, err
		}
		if err := s.checkNoMount(ctx, host, dir, d.below, status); err != nil {
			return nil, err
		}
		hosts = append(hosts, host)
	}
	if len(hosts) == 0 {
		return nil, failure.NotFound(fmt.Sprintf("the volume does not exist on %s. Create it: %s", strings.Join(s.hostsOf(d.entry), ", "), s.volumeCommand("add", d.entry.Path)))
	}
	return hosts, nil
}

// checkNoLink refuses a managed directory that is a symlink, or lies behind one. Its status is that
// of the link's target, which can be another project's volume.
func (s *Session) checkNoLink(ctx context.Context, host, dir string, status filecopy.VolumeStatus) error {
	if status.Incomplete { // the host checks this before it discards an upload
		return nil
	}
	// Adopting a volume that is already recorded only checks its path.
	err := s.onHost(ctx, host, func(conn io.ReadWriteCloser, o filecopy.Options) error {
		return filecopy.AdoptVolume(ctx, conn, dir, false, o)
	})
	if remote, ok := errors.AsType[*filecopy.RemoteError](err); ok {
		return refuse("%q on %s may lead to another volume, so rc does not delete files in it; %s (the host reports: %s)", status.Path, host, useRm, remote.Text)
	}
	return err
}

// checkNoMount refuses a deletion that would cross into another mount. It reads the mount table,
// because a bind mount can have the same device number as the volume.
func (s *Session) checkNoMount(ctx context.Context, host, dir, below string, status filecopy.VolumeStatus) error {
	var table bytes.Buffer
	err := s.onHost(ctx, host, func(conn io.ReadWriteCloser, o filecopy.Options) error {
		table.Reset()
		return filecopy.PullFile(ctx, conn, "/proc/self/mountinfo", o, func(int64) (io.Writer, error) { return &table, nil })
	})
	if err != nil {
		return fmt.Errorf("cannot check the volume for mounts, so nothing was deleted: %w", err)
	}
	target := path.Join(path.Base(dir), below)
	if status.Incomplete { // only the host knows the name of the staging directory
		target = "."
	}
	point, err := mountInTheWay(table.String(), path.Dir(dir), target)
	if err != nil {
		return refuse("cannot check the volume for mounts on %s, because %v; %s", host, err, useRm)
	}
	if point != "" {
		return refuse("%q on %s is a mount point, and rc does not delete files in another mount; unmount it, or clear only the paths next to it", point, host)
	}
	return nil
}

// mountInTheWay searches a table in the format of /proc/self/mountinfo. It returns a mount point on
// the way from projectDir to the relative path target, or inside target, or "" if there is none.
//
// projectDir has the form rc-volumes/USER/PROJECT. Only USER/PROJECT is compared, because the table
// has resolved paths, and rc-volumes can be a symlink.
func mountInTheWay(table, projectDir, target string) (string, error) {
	const pointField = 4
	const maxTable = 1 << 20 // package filecopy truncates a file in /proc at this size
	if len(table) >= maxTable || !strings.HasSuffix(table, "\n") {
		return "", errors.New("its mount table is incomplete")
	}
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	project := strings.TrimPrefix(projectDir, volumedir.Parent) + "/"
	deleted := path.Join(project, target) + "/"
	for line := range strings.Lines(table) {
		fields := strings.Split(line, " ")
		if len(fields) <= pointField {
			return "", errors.New("its mount table has an unknown format")
		}
		point := unescape.Replace(fields[pointField])
		if strings.Contains(point+"/", deleted) {
			return point, nil
		}
		for parent := path.Clean(deleted); strings.HasPrefix(parent+"/", project); parent = path.Dir(parent) {
			if strings.HasSuffix(point, parent) {
				return point, nil
			}
		}
	}
	return "", nil
}

// jobsUsing returns the user's running and queued jobs that mount a volume, whose Dir is expanded.
func (s *Session) jobsUsing(ctx context.Context, v model.Volume) (ids []string, _ error) {
	state, err := s.Cluster.Client.State(ctx)
	if err != nil {
		return nil, err
	}
	same := func(other model.Volume) bool {
		return strings.HasPrefix(other.Dir+"/", v.Dir+"/") && slices.ContainsFunc(v.Hosts, other.IsOn)
	}
	for _, j := range slices.Concat(state.Jobs, state.Queued) {
		if slices.ContainsFunc(j.Volumes, same) {
			ids = append(ids, j.ID)
		}
	}
	return ids, nil
}
