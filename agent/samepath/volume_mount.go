package samepath

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"rcd/model"
)

// tree is a detached copy of a volume's mounts. It stays usable after other mounts hide its source.
type tree struct {
	Volume
	root *os.File
}

// fileID identifies a directory across mounts.
type fileID struct {
	Device uint64 `cbor:"1,keyasint"`
	Inode  uint64 `cbor:"2,keyasint"`
}

// idOf returns the zero value after an error.
func idOf(path string) fileID {
	var stat unix.Stat_t
	if unix.Stat(path, &stat) != nil {
		return fileID{}
	}
	return fileID{Device: stat.Dev, Inode: stat.Ino}
}

// outsideVolumes returns the volumes whose mount points are on the host, where they can be lost.
func (p Plan) outsideVolumes() []Volume {
	return slices.DeleteFunc(slices.Clone(p.Volumes), Volume.InProject)
}

// cloneVolumes must run before anything is mounted. The trees are closed when the helper exits or
// becomes the job's program.
func (m *mounter) cloneVolumes() (inside, outside []tree, err error) {
	for _, v := range m.Volumes {
		t, err := m.clone(v)
		switch {
		case err != nil:
			return nil, nil, err
		case v.InProject():
			inside = append(inside, t)
		default:
			outside = append(outside, t)
		}
	}
	return inside, outside, nil
}

func (m *mounter) clone(v Volume) (tree, error) {
	earlier, isRemount := m.earlier[v.Path]
	if isRemount && idOf(earlier.Point) == earlier.ID {
		v.Dir = earlier.Point // still mounted, whereas the source may be hidden by now
	}
	dir, err := m.OpenVolume(v)
	if err != nil {
		return tree{}, err
	}
	defer closeAll(dir)
	if isRemount && idOf(fdPath(dir)) != earlier.ID {
		return tree{}, v.Failure(DirUnusable, fmt.Errorf("%s is no longer the same directory", v.Dir))
	}
	if v.Mode == model.VolumeReadOnly && !HasRecursiveReadOnly() {
		if err := CheckSingleMount(dir); err != nil {
			return tree{}, v.Failure(DirUnusable, err)
		}
	}
	fd, err := unix.OpenTree(int(dir.Fd()), "", unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_EMPTY_PATH|unix.AT_RECURSIVE)
	if err != nil {
		return tree{}, v.Failure(CannotMount, os.NewSyscallError("open_tree", err))
	}
	return tree{Volume: v, root: os.NewFile(uintptr(fd), v.Dir)}, nil
}

// mountInside mounts a volume in the job's directory, from where each mount of the project copies it.
func (m *mounter) mountInside(t tree) error {
	point, err := m.OpenMountPoint(t.Path)
	if err != nil {
		return t.Failure(BadMountPoint, err)
	}
	defer closeAll(point)
	return t.attach(point)
}

// mountOutside mounts volumes under the same rules as the project, which is at the resolved path project.
func (m *mounter) mountOutside(trees []tree, project string) error {
	taken := map[string]string{project: "the project", m.Path: "the project"}
	for _, t := range trees {
		maps.Copy(m.Needed, taken)
		path := t.Point(project)
		point, err := m.secureOutside(path, taken)
		if err != nil {
			return t.Failure(BadMountPoint, err)
		}
		if err := m.attachOutside(t, point); err != nil {
			return err
		}
		taken[point] = fmt.Sprintf("volume %q", t.Path)
		m.outside = append(m.outside, mountedVolume{Path: t.Path, Point: path, ID: idOf(fdPath(t.root))})
	}
	return nil
}

// secureOutside prepares and resolves a mount point, which must not lead through a taken one.
func (m *mounter) secureOutside(path string, taken map[string]string) (string, error) {
	if err := m.checkAt(path); err != nil {
		return "", err
	}
	point, err := walk("", path, func(entry, rest string) error {
		if other := taken[entry]; other != "" {
			return fmt.Errorf("%s leads into %s on the host", path, other)
		}
		return m.secure(entry, rest)
	})
	if err != nil {
		return "", err
	}
	return point, m.checkAt(point)
}

func (m *mounter) attachOutside(t tree, point string) error {
	if earlier, isRemount := m.earlier[t.Path]; isRemount && idOf(point) == earlier.ID {
		return nil
	}
	m.unbind(point)
	dir, err := openWithoutLinks(point)
	if err != nil {
		return t.Failure(BadMountPoint, err)
	}
	defer closeAll(dir)
	return t.attach(dir)
}

func (t tree) attach(point *os.File) error {
	err := unix.MoveMount(int(t.root.Fd()), "", int(point.Fd()), "", unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_EMPTY_PATH)
	if err == nil && t.Mode == model.VolumeReadOnly {
		err = makeReadOnly(t.root)
	}
	if err != nil {
		return t.Failure(CannotMount, os.NewSyscallError("mount", err))
	}
	return nil
}

// makeReadOnly makes a mount read-only. File systems that the host later mounts below it remain
// writable. They must still propagate into the mount, or an automounted dataset would be available
// only if somebody had used it recently.
func makeReadOnly(mount *os.File) error {
	err := unix.MountSetattr(int(mount.Fd()), "", unix.AT_EMPTY_PATH|unix.AT_RECURSIVE, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY})
	if !errors.Is(err, unix.ENOSYS) {
		return err
	}
	var disk unix.Statfs_t
	if err := unix.Fstatfs(int(mount.Fd()), &disk); err != nil {
		return err
	}
	preserved := uintptr(disk.Flags) & (unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC) // a remount would clear them
	return unix.Mount("", fdPath(mount), "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY|preserved, "")
}

// mountedVolume is a volume that a helper has mounted outside the project.
type mountedVolume struct {
	Path  string `cbor:"1,keyasint"` // as in Volume
	Point string `cbor:"2,keyasint"` // absolute
	ID    fileID `cbor:"3,keyasint"`
}

func (v mountedVolume) isReplacedAt(dir string) bool {
	found := idOf(dir)
	return found != fileID{} && found != v.ID
}
