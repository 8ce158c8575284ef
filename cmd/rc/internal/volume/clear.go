package volume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/failure"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/project"
	"rcd/filecopy"
	"rcd/model"
)

// Clear deletes a path in a volume on all its hosts, or empties the volume. With oldHost, it
// deletes the copy that a move has left there instead. It returns a summary.
func (s *Session) Clear(ctx context.Context, typed, oldHost string) (string, error) {
	if typed == "" { // probably an unset shell variable
		return "", &failure.Usage{Text: "the path is empty"}
	}
	name := job.MountPoint(s.File.Root, s.File.Here, typed)
	at := slices.IndexFunc(s.File.Entries, func(e project.VolumeEntry) bool { return isWithin(s.localPath(name), s.localPath(e.Path)) })
	if at < 0 {
		return "", failure.NotFound(fmt.Sprintf("%q is not in a volume of this project. See: rc volume list", typed))
	}
	v := s.File.Entries[at].Volume
	below, err := filepath.Rel(s.localPath(v.Path), s.localPath(name))
	if err != nil {
		return "", err
	}
	below = filepath.ToSlash(below)
	usesOldHost := func(e project.VolumeEntry) bool { return e.Dir == v.Dir && e.IsOn(oldHost) }
	if oldHost != "" && (below != "." || slices.ContainsFunc(s.File.Entries, usesOldHost)) {
		return "", &failure.Usage{Text: fmt.Sprintf("--on deletes a whole volume from a host that %s no longer lists for it; omit --on to delete current files", s.File.Name)}
	}
	if err := s.loadHosts(ctx); err != nil {
		return "", err
	}
	if v.Dir, err = s.dirOf(ctx, v); err != nil {
		return "", err
	}
	if oldHost != "" {
		if err := s.checkOldCopy(ctx, v, oldHost); err != nil {
			return "", err
		}
		v.Hosts = []string{oldHost}
	}
	if v.Hosts, err = s.clearableHosts(ctx, v); err != nil {
		return "", err
	}
	users, err := s.jobsUsing(ctx, v)
	if err != nil {
		return "", err
	}
	what := fmt.Sprintf("%q in %s", below, v.Location())
	if below == "." {
		what = "everything in " + v.Location()
	}
	if len(users) > 0 && below == "." {
		return "", refuse("%s uses this volume and has not finished. Wait: rc wait %[1]s   Stop it: rc kill %[1]s", users[0])
	} else if len(users) > 0 {
		s.Warn(fmt.Sprintf("%s uses this volume and has not finished; it may still need %q", users[0], below))
	}
	if err := s.Confirm("permanently delete " + what); err != nil {
		return "", err
	}
	found := false
	for _, host := range v.Hosts {
		err := s.onHost(ctx, host, func(conn io.ReadWriteCloser, o filecopy.Options) error {
			if oldHost != "" {
				return filecopy.RemoveVolume(ctx, conn, v.Dir, o)
			}
			return filecopy.ClearVolume(ctx, conn, v.Dir, below, o)
		})
		if err != nil && !errors.Is(err, filecopy.ErrNotFound) {
			return "", err
		}
		found = found || err == nil
	}
	if !found {
		return "", failure.NotFound(fmt.Sprintf("there is no %s; name a file or directory, not a pattern", what))
	}
	return "deleted " + what + "; local files were kept", nil
}

// checkOldCopy refuses to delete a copy unless the volume's hosts have a separate, current one.
func (s *Session) checkOldCopy(ctx context.Context, v model.Volume, oldHost string) error {
	old, err := s.readCopy(ctx, oldHost, v.Dir)
	if err != nil {
		return err
	}
	if !old.Exists && !old.Incomplete {
		return failure.NotFound(fmt.Sprintf("%s has no copy of the volume. See: rc volume list", oldHost))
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

// clearableHosts returns the hosts that have the volume. It fails unless all of them would accept
// the deletion, so that their copies stay identical.
func (s *Session) clearableHosts(ctx context.Context, v model.Volume) (hosts []string, _ error) {
	for _, host := range s.hostsOf(v) {
		status, err := s.inspect(ctx, host, v.Dir, filecopy.VolumeQuery{})
		switch {
		case err != nil:
			return nil, err
		case status.Created, status.Incomplete:
			hosts = append(hosts, host)
		case status.Exists, status.Denied:
			return nil, refuse("rc volume add did not create %q on %s for you, so rc does not delete files in it; use rm in a job or on the host", status.Path, host)
		}
	}
	if len(hosts) == 0 {
		return nil, failure.NotFound(fmt.Sprintf("the volume does not exist on %s. Create it: %s", strings.Join(s.hostsOf(v), ", "), s.volumeCommand("add", v.Path)))
	}
	return hosts, nil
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
