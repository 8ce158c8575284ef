package filecopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"rcd/internal/files/volumedir"
)

// hostVolume is the directory of a volume on this host.
type hostVolume struct {
	owner volumedir.Owner
	dir   string // as in model.Volume
	path  string // absolute
	// isRelayed means that the files come from another host, which also sends rc's metadata files
	// (PartSide). staysStaged means that the files remain in the staging directory afterward, so
	// jobs cannot use the volume yet.
	isRelayed, staysStaged bool
}

// stage returns the staging directory in which the volume is assembled. rc cp would use the same
// staging directory when copying to v.path.
func (v *hostVolume) stage() string {
	return filepath.Join(filepath.Dir(v.path), partName(filepath.Base(v.path), 0))
}

// serveVolume handles opVolume, and closes the link.
func serveVolume(ctx context.Context, l *link, dir string, ask volumeRequest, o Options) error {
	owner, err := volumedir.Current()
	v := &hostVolume{owner: owner, dir: dir, path: volumedir.Resolve(owner.Home, dir)}
	var status VolumeStatus
	switch {
	case err != nil:
	case ask.Move != nil:
		return v.serveMove(ctx, l, ask.Action, *ask.Move, o)
	case ask.Action == volumeSeed:
		if err = checkNotMoved(v.path); err == nil {
			return v.seed(ctx, l, o)
		}
	case ask.Action == volumeSync && ask.Sync != nil:
		return v.sync(ctx, l, *ask.Sync, o)
	case ask.Action == volumeInspect:
		if status, err = v.status(); err == nil && !status.Denied {
			status.Sync = v.syncState()
			err = checkNotMoved(v.path)
		}
		if hasFiles := status.Exists || status.Incomplete; hasFiles && !status.Denied && err == nil {
			err = v.scan(ctx, l, ask, &status)
		}
	case ask.Action == volumeAdopt:
		err = v.adopt(ask.Chosen)
	case ask.Action == volumeClear:
		err = l.whileWorking(ctx, func() error { return v.clear(ctx, string(ask.Below)) })
	case ask.Action == volumeCheckClear:
		err = l.whileWorking(ctx, func() error { return v.checkClear(ctx, string(ask.Below)) })
	case ask.Action == volumeRemove:
		err = l.whileWorking(ctx, func() error { return v.remove(ctx) })
	default:
		err = errMessage
	}
	if err == nil {
		err = l.sendValue(kindDone, status)
	}
	l.close(err)
	return err
}

func (v *hostVolume) status() (VolumeStatus, error) {
	status := VolumeStatus{Path: printable(v.path), Account: cmp.Or(os.Getenv("USER"), fmt.Sprint(os.Getuid()))}
	status.CannotMount = os.Getenv(volumedir.CannotMountEnv)
	status.Hostname, _ = os.Hostname() // only used for advice
	info, err := os.Stat(v.path)
	switch {
	case errors.Is(err, fs.ErrPermission):
		status.Denied = true
		return status, nil
	case errors.Is(err, fs.ErrNotExist):
		staged, err := os.Lstat(v.stage())
		status.Incomplete = err == nil && staged.IsDir()
		return status, nil
	case err != nil:
		return status, err
	case !info.IsDir():
		return status, fmt.Errorf("%q is not a directory; choose one with --dir", v.path)
	}
	readable, writable := directoryAccess(v.path)
	status.Exists, status.Modified = true, info.ModTime().UnixNano()
	status.Denied, status.Writable = !readable, writable
	status.Inode, _ = inodeOf(info)
	record, err := v.owner.Lookup(v.dir)
	if record != nil {
		status.Added, status.Created = true, record.Created
	}
	return status, err
}

// scan lists or measures the volume, if that was requested. It skips what the account cannot read.
func (v *hostVolume) scan(ctx context.Context, l *link, ask volumeRequest, status *VolumeStatus) error {
	dir := v.path
	if status.Incomplete {
		dir = v.stage()
	}
	if ask.List && status.Exists {
		source, err := openSources(&localFiles{}, []string{dir}, false, Options{Note: func(string) {}})
		if err != nil {
			return err
		}
		defer source.close()
		if err := (&sender{link: l, source: source}).sendList(ctx); err != nil {
			return err
		}
	}
	if !ask.Count {
		return nil
	}
	return filepath.Walk(dir+"/", func(_ string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() {
			status.Files++
			status.Bytes += info.Size()
		}
		return cmp.Or(context.Cause(ctx), l.working())
	})
}

func (v *hostVolume) adopt(chosen bool) error {
	check := v.owner.CheckManaged
	if chosen {
		check = v.owner.CheckNotHome
	}
	if err := check(v.dir); err != nil {
		return err
	}
	status, err := v.status()
	if err != nil || status.Added {
		return err
	}
	if !status.Exists {
		return &userError{"no such directory: " + v.path, ErrNotFound}
	}
	return v.owner.Save(v.dir, volumedir.Record{Created: !chosen})
}

// deletable checks that the user may delete the relative path below, and returns the directory that
// contains it: the volume, or the staging directory of an incomplete volume. Package volumedir
// keeps the deletion from leaving that directory through a symlink or a mount.
func (v *hostVolume) deletable(below string) (volumedir.Stored, error) {
	if below != "." && !isLocal(below) {
		return volumedir.Stored{}, errMessage
	}
	status, err := v.status()
	stored := volumedir.Stored{Dir: v.dir, Kind: volumedir.Live, Volume: v.dir}
	switch managed := volumedir.IsManaged(v.dir); {
	case err != nil:
	case managed && status.Incomplete && below == ".":
		stored.Dir, stored.Kind = path.Join(path.Dir(v.dir), filepath.Base(v.stage())), volumedir.Incomplete
	case !managed || !status.Created:
		err = fmt.Errorf("rc volume add did not create %q for you, so rc does not delete files in it", v.path)
	}
	return stored, err
}

// checkClear implements CheckClearVolume. A missing path is not an error, because the volume's copy
// on another host may contain it.
func (v *hostVolume) checkClear(ctx context.Context, below string) error {
	stored, err := v.deletable(below)
	if err != nil {
		return err
	}
	if err := v.owner.CheckClear(ctx, stored, below); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// clear implements ClearVolume.
func (v *hostVolume) clear(ctx context.Context, below string) error {
	stored, err := v.deletable(below)
	if err != nil {
		return err
	}
	if stored.Kind == volumedir.Incomplete {
		return v.owner.Remove(ctx, stored)
	}
	err = v.owner.Clear(ctx, stored, below)
	if errors.Is(err, fs.ErrNotExist) {
		return &userError{fmt.Sprintf("the volume does not contain %q", below), ErrNotFound}
	}
	return err
}

// remove implements RemoveVolume.
func (v *hostVolume) remove(ctx context.Context) error {
	stored, err := v.deletable(".")
	if err != nil {
		return err
	}
	return v.owner.Remove(ctx, stored)
}

// removeTree is like RemoveAll, but also removes read-only directories, which are common in
// datasets.
func removeTree(root *os.Root, name string) error {
	err := root.RemoveAll(name)
	if !errors.Is(err, fs.ErrPermission) {
		return err
	}
	makeWritable(root, path.Dir(name))
	if info, err := root.Lstat(name); err == nil && info.IsDir() {
		if err := removeContents(root, name); err != nil {
			return err
		}
	}
	return root.Remove(name)
}

func removeContents(root *os.Root, dir string) error {
	makeWritable(root, dir)
	found, err := readRootDir(root, dir)
	for _, f := range found {
		err = cmp.Or(err, removeTree(root, path.Join(dir, f.Name())))
	}
	return err
}

func makeWritable(root *os.Root, dir string) {
	if info, err := root.Lstat(dir); err == nil && info.IsDir() && info.Mode()&ownerBits != ownerBits {
		_ = root.Chmod(dir, info.Mode()|ownerBits) // the next access reports the error
	}
}

// readRootDir lists a directory in root. It avoids io/fs, which rejects names that are not UTF-8.
func readRootDir(root *os.Root, dir string) ([]fs.DirEntry, error) {
	d, err := root.Open(dir)
	if err != nil {
		return nil, err
	}
	defer func() { _ = d.Close() }()
	return d.ReadDir(-1)
}
