package filecopy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"rcd/internal/clock"
	"rcd/internal/disk/durable"
	"rcd/internal/files/volumedir"
)

// This file implements the host's side of volume_move.go. Nothing here deletes a volume's files.

const (
	probePrefix = ".rc-probe-"
	// probeLifetime is the age at which a probe file counts as abandoned. A move needs its probe
	// for only a few seconds.
	probeLifetime = time.Hour
	// markerWait limits how long a change to the move marker waits for the volume's lock, which a
	// sync or another such change may hold.
	markerWait = 5 * time.Second
)

var errOtherMove = errors.New("another command has moved the volume meanwhile; wait until it ends, and run this command again")

// serveMove handles the actions of volume_move.go, and closes the link.
func (v *hostVolume) serveMove(ctx context.Context, l *link, action volumeAction, ask moveRequest, o Options) error {
	var err error
	change := func(step func(moveRequest) error) error {
		return l.whileWorking(ctx, func() error { return v.whileLocked(ctx, func() error { return step(ask) }) })
	}
	switch action {
	case volumeOffer:
		var s *source
		if s, err = v.openPart(ask.Part, o); err == nil {
			defer s.close()
			return (&sender{link: l, source: s, report: o.Progress}).run(ctx)
		}
	case volumeAccept:
		if err = v.prepareAccept(ask); err == nil {
			return v.accept(ctx, l, ask.Part, o)
		}
	case volumeTrace:
	case volumeRetire:
		err = change(v.retire)
	case volumeRedirect:
		err = change(v.redirect)
	case volumeRestore:
		err = change(v.restore)
	case volumeAddProbe:
		err = v.addProbe(ask.Probe)
	case volumeDropProbe:
		err = v.dropProbe(ask.Probe)
	default:
		err = errMessage
	}
	var status VolumeStatus
	if err == nil {
		status, err = v.trace(ask.Probe)
	}
	if err == nil {
		err = l.sendValue(kindDone, status)
	}
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		err = fmt.Errorf("%w; a move needs a few kilobytes there, so delete a file, and run the command again", reason(err))
	}
	l.close(err)
	return err
}

func (v *hostVolume) sibling(name string) string { return filepath.Join(filepath.Dir(v.path), name) }

func isPresent(name string) bool {
	_, err := os.Lstat(name)
	return err == nil
}

func (v *hostVolume) trace(probe string) (VolumeStatus, error) {
	status, err := v.status()
	if err != nil || status.Denied {
		return status, err
	}
	status.Trace = VolumeTrace{Syncing: volumedir.IsHalfSynced(v.path), HasProbe: probe != "" && isPresent(v.probePath(probe))}
	marker, err := volumedir.ReadMarker(v.path)
	if marker == nil {
		return status, err
	}
	status.Trace.MovedTo, status.Trace.Pending = hostListOf(marker.To), marker.Pending
	if isPresent(v.sibling(marker.Retired)) {
		status.Trace.Retired = marker.Retired
	}
	return status, nil
}

// openPart returns a source that reads one of the volume's directories. The source counts every
// file that it cannot send as unreadable, including devices, pipes and sockets.
func (v *hostVolume) openPart(part VolumePart, o Options) (*source, error) {
	var files fileSystem = &localFiles{}
	dir := v.path
	switch part {
	case PartLive:
	case PartRetired:
		marker, err := volumedir.ReadMarker(v.path)
		if err != nil {
			return nil, err
		}
		if marker == nil {
			return nil, errOtherMove
		}
		dir = v.sibling(marker.Retired)
	case PartSide:
		files, dir = sideFiles{files}, volumedir.SideDir(v.path)
	default:
		return nil, errMessage
	}
	if volumedir.IsHalfSynced(v.path) {
		return nil, errors.New("a sync of the volume has not finished; complete it with rc volume sync")
	}
	s, err := openSources(files, []string{dir + "/"}, false, o)
	if part == PartSide && errors.Is(err, ErrNotFound) {
		return seedSource("", nil, o.Note)
	}
	if err == nil {
		s.exact = true
	}
	return s, err
}

// sideFiles filters a volume's metadata directory (volumedir.SideDir), so that it lists only the
// files that are copied when the volume moves.
type sideFiles struct{ fileSystem }

func (s sideFiles) readDirIn(o *origin, below string) ([]fs.DirEntry, error) {
	entries, err := s.fileSystem.readDirIn(o, below)
	return slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return staysOnHost(e.Name()) }), err
}

// staysOnHost reports whether a file in the metadata directory must not move with the volume. Those
// files are the sync lock, the move marker, and temporary versions of the marker.
func staysOnHost(name string) bool {
	return strings.HasPrefix(name, volumedir.MarkerName) || name == filepath.Base(volumedir.SyncLockFile(""))
}

// prepareAccept validates a request to receive a part of the volume. Before receiving metadata, it
// deletes the metadata files that the source lacks, because they describe an earlier copy.
func (v *hostVolume) prepareAccept(ask moveRequest) error {
	if err := v.owner.CheckManaged(v.dir); err != nil {
		return err
	}
	switch ask.Part {
	case PartLive, PartStage:
		return nil
	case PartRetired:
		return errMessage
	}
	side, err := v.openSide()
	if err != nil {
		return err
	}
	defer func() { _ = side.Close() }()
	found, err := readRootDir(side, ".")
	for _, f := range found {
		isKept := slices.ContainsFunc(ask.Keep, func(name []byte) bool { return bytes.Equal(name, []byte(f.Name())) })
		if !isKept && !staysOnHost(f.Name()) {
			err = errors.Join(err, side.RemoveAll(f.Name()))
		}
	}
	return err
}

// openSide creates and opens the volume's metadata directory, which must not be a symlink.
func (v *hostVolume) openSide() (*os.Root, error) {
	side := volumedir.SideDir(v.path)
	if err := os.MkdirAll(side, 0o777); err != nil {
		return nil, err
	}
	if info, err := os.Lstat(side); err == nil && !info.IsDir() {
		return nil, fmt.Errorf("%q is not a directory; remove it", side)
	}
	return os.OpenRoot(side)
}

func (v *hostVolume) accept(ctx context.Context, l *link, part VolumePart, o Options) error {
	ctx, stop := l.guard(ctx, seedSilence)
	l.acceptPacked()
	v.isRelayed, v.staysStaged = true, part == PartStage
	r := &receiver{link: l, volume: v, onHost: true, durable: true, note: o.Note, report: o.Progress}
	if part != PartLive && part != PartStage {
		r.volume, r.to = nil, volumedir.SideDir(v.path)
	}
	err := stop(r.run(ctx))
	if err == nil && part == PartLive {
		_ = v.whileLocked(context.WithoutCancel(ctx), v.removeIdleMarker) // a leftover marker is harmless while the directory exists
	}
	return err
}

func (v *hostVolume) removeIdleMarker() error {
	if !isPresent(v.path) {
		return nil
	}
	return volumedir.RemoveMarker(v.path)
}

// whileLocked runs a step that changes the marker of a managed volume. It holds the volume's sync
// lock, which excludes both other such steps and syncs. A running sync would otherwise continue to
// write to the retired copy.
func (v *hostVolume) whileLocked(ctx context.Context, step func() error) error {
	if err := v.owner.CheckManaged(v.dir); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, markerWait)
	defer cancel()
	for {
		f, err := volumedir.TryLockSync(v.path)
		if err != nil {
			return err
		}
		if f != nil {
			defer func() { _ = f.Close() }()
			return step()
		}
		if clock.Sleep(ctx, stagePoll) != nil {
			return errors.New("another command is changing the volume; wait until it ends, and run this command again")
		}
	}
}

// checkCreated refuses a directory that the user chose with --dir, or that belongs to another user.
func (v *hostVolume) checkCreated() error {
	record, err := v.owner.Lookup(v.dir)
	if err == nil && (record == nil || !record.Created) {
		return fmt.Errorf("rc volume add did not create %q for you, so rc does not change it", v.path)
	}
	return err
}

func (v *hostVolume) retire(ask moveRequest) error {
	if len(ask.To) == 0 {
		return errMessage
	}
	if err := v.checkCreated(); err != nil {
		return err
	}
	if !isPresent(v.path) {
		return v.redirect(moveRequest{To: ask.To, Pending: ask.Pending})
	}
	marker := volumedir.Marker{To: ask.To, Pending: ask.Pending}
	for at := time.Now().UTC(); marker.Retired == "" || isPresent(v.sibling(marker.Retired)); at = at.Add(time.Second) {
		marker.Retired = volumedir.RetiredPrefix(v.path) + at.Format("20060102T150405Z")
	}
	if err := volumedir.WriteMarker(v.path, marker); err != nil {
		return err
	}
	return renameDurably(v.path, v.sibling(marker.Retired))
}

func renameDurably(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(to))
}

func (v *hostVolume) redirect(ask moveRequest) error {
	if len(ask.To) == 0 {
		return errMessage
	}
	marker, err := volumedir.ReadMarker(v.path)
	if marker == nil {
		return cmp.Or(err, errOtherMove)
	}
	takesOver := marker.Pending && slices.Equal(marker.To, ask.Expect)
	if !takesOver && !slices.Equal(marker.To, ask.To) {
		return errOtherMove
	}
	// A completed move never becomes pending again, because the retired copy may be outdated.
	marker.To, marker.Pending = ask.To, marker.Pending && ask.Pending
	return volumedir.WriteMarker(v.path, *marker)
}

func (v *hostVolume) restore(ask moveRequest) error {
	marker, err := volumedir.ReadMarker(v.path)
	if marker == nil {
		return err
	}
	if !slices.Equal(marker.To, ask.Expect) || marker.Pending != ask.Pending {
		return errOtherMove
	}
	if retired := v.sibling(marker.Retired); isPresent(retired) {
		if err := v.checkCreated(); err != nil {
			return err
		}
		if err := renameDurably(retired, v.path); err != nil {
			return err
		}
	}
	return volumedir.RemoveMarker(v.path)
}

// probePath returns the path of a probe file. The name looks like that of a partial file (see
// partName), so that listings and copies skip it.
func (v *hostVolume) probePath(probe string) string {
	return filepath.Join(v.path, fmt.Sprintf("%s%.32x%s", probePrefix, probe, partSuffix))
}

func (v *hostVolume) addProbe(probe string) error {
	if err := v.owner.CheckManaged(v.dir); err != nil {
		return err
	}
	return v.keepingTime(func() error {
		found, _ := os.ReadDir(v.path) // creating the probe reports the error
		for _, f := range found {
			if !strings.HasPrefix(f.Name(), probePrefix) || !isPart(f.Name()) {
				continue
			}
			if info, err := f.Info(); err == nil && time.Since(info.ModTime()) > probeLifetime {
				_ = os.Remove(filepath.Join(v.path, f.Name())) // on failure, only an empty, hidden file remains
			}
		}
		return os.WriteFile(v.probePath(probe), nil, 0o644)
	})
}

func (v *hostVolume) dropProbe(probe string) error {
	if !isPresent(v.probePath(probe)) {
		return nil
	}
	return v.keepingTime(func() error { return os.Remove(v.probePath(probe)) })
}

// keepingTime calls change, and then restores the modification time of the volume's directory.
func (v *hostVolume) keepingTime(change func() error) error {
	info, err := os.Stat(v.path)
	if err != nil {
		return err
	}
	if err := change(); err != nil {
		return err
	}
	return unlessForeign(os.Chtimes(v.path, time.Time{}, info.ModTime()))
}
