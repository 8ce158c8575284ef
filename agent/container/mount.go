package container

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"rcd/agent/mounttable"
	"rcd/internal/text/slashpath"
)

// Mount is a directory of the host that the container has at the path Target.
type Mount struct {
	// Dir is the directory, opened with the permissions of the user of the program.
	Dir      *os.File
	Target   string
	ReadOnly bool
	// Moved: Target is not a path of Dir on the host. It is mounted after the others, in the given order.
	Moved bool
	// follows means that file systems that the host later mounts below Dir also appear in the
	// container.
	follows bool
}

// Path returns the path of the directory without links.
func (m Mount) Path() string {
	path, _ := os.Readlink(fdPath(m.Dir)) // fails only without /proc
	return path
}

func fdPath(file *os.File) string { return "/proc/self/fd/" + strconv.Itoa(int(file.Fd())) }

// stagingRoot has the directories of containers that are about to start. Only root can change it.
const stagingRoot = "/run/rc-containers"

// staging returns the directory with the mounts of this container.
func (c Container) staging() string { return filepath.Join(stagingRoot, c.Name) }

// stage returns the mounts for the engine, and paths that lead to the opened directories. The engine has more
// permissions than the user, who could replace a directory by a link after it was opened. So the
// directories are mounted where only root can change them, until Unstage. They are in a file system
// of their own: if the engine does not see the mounts of this process, it finds no directory instead
// of an empty one. Without root, the paths are those of the directories.
//
// A directory below another one is mounted into that one. Otherwise the engine would create its mount point, and with
// a link in its path, this could be anywhere on the host.
func (c Container) stage(mounts []Mount, asUser func(func() error) error) (staged []Mount, sources []string, err error) {
	if os.Getuid() != 0 {
		for _, m := range mounts {
			sources = append(sources, m.Path())
		}
		return mounts, sources, nil
	}
	dir := c.staging()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, nil, err
	}
	err = unix.Mount("rc", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=700,size=64k")
	if err == nil { // so that other mount namespaces get no copies of the next mounts, which would stay there
		err = unix.Mount("", dir, "", unix.MS_PRIVATE, "")
	}
	if err != nil {
		return nil, nil, fmt.Errorf("mount the directories of a container: %w; the agent needs CAP_SYS_ADMIN", err)
	}
	if asUser == nil {
		asUser = func(f func() error) error { return f() }
	}
	s := stage{dir: dir, asUser: asUser, docker: !c.Engine.Podman, resolved: map[string]string{}}
	var moved []placed
	for _, m := range mounts {
		if m.Moved {
			moved = append(moved, placed{Mount: m})
		} else {
			s.all = append(s.all, placed{Mount: m, path: m.Path()})
		}
	}
	slices.SortStableFunc(s.all, func(a, b placed) int { return strings.Compare(a.path, b.path) }) // a directory before those below
	for _, m := range s.all {
		if err := s.add(m); err != nil {
			return nil, nil, fmt.Errorf("mount %s for a container: %w", m.Target, err)
		}
	}
	for _, m := range moved {
		if err := s.addMoved(m); err != nil {
			return nil, nil, fmt.Errorf("mount %s for a container: %w", m.Target, err)
		}
	}
	return s.staged, s.sources, nil
}

// stage is the staging directory of a container while it is filled.
type stage struct {
	dir     string
	docker  bool
	asUser  func(func() error) error // see Program.AsUser
	all     []placed
	tops    []placed // those that are not mounted into others
	staged  []Mount  // tops for the engine
	sources []string // of staged
	// resolved maps the Target of each mount in all to its path in the container, without links.
	resolved map[string]string
}

// placed is a mount with the path of its directory at the start.
type placed struct {
	Mount
	path string
}

func (s *stage) add(m placed) error {
	requested := m.Target
	// The path may lead through a link in another directory to a third place, where the container needs it.
	if slices.ContainsFunc(s.all, func(o placed) bool { return slashpath.Within(m.Target, o.Target) && !slashpath.Within(m.path, o.path) }) {
		m.Target = m.path
	}
	for i, top := range s.tops {
		if slashpath.Within(m.Target, top.Target) && slashpath.Within(m.path, top.path) {
			s.resolved[requested] = filepath.Join(top.Target, strings.TrimPrefix(m.path, top.path))
			return s.mountInto(m, s.sources[i], filepath.Join(".", strings.TrimPrefix(m.path, top.path)))
		}
	}
	if slices.ContainsFunc(s.tops, func(top placed) bool { return slashpath.Within(m.Target, top.Target) }) {
		return errors.New("directories in its path were replaced; submit the job again")
	}
	s.resolved[requested] = m.Target
	return s.addTop(m)
}

func (s *stage) addMoved(m placed) error {
	for dir := m.Target; dir != "/"; dir = filepath.Dir(dir) {
		if resolved, isMount := s.resolved[dir]; isMount {
			m.Target = filepath.Join(resolved, strings.TrimPrefix(m.Target, dir))
			break
		}
	}
	for i, top := range s.tops {
		if !slashpath.Within(m.Target, top.Target) {
			continue
		}
		// Otherwise the host would get the mount, too.
		if err := unix.Mount("", s.sources[i], "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
			return err
		}
		return s.mountInto(m, s.sources[i], filepath.Join(".", strings.TrimPrefix(m.Target, top.Target)))
	}
	return s.addTop(m)
}

func (s *stage) addTop(m placed) error {
	source := filepath.Join(s.dir, strconv.Itoa(len(s.tops)))
	if err := os.Mkdir(source, 0o700); err != nil {
		return err
	}
	if err := s.mountInto(m, source, "."); err != nil {
		return err
	}
	if s.docker {
		m.ReadOnly = false // it is already; recent versions would also make the directories below read-only
	}
	s.tops, s.staged, s.sources = append(s.tops, m), append(s.staged, m.Mount), append(s.sources, source)
	return nil
}

// mountInto mounts the directory at a path inside another one, without following links.
func (s *stage) mountInto(m placed, dir, inside string) error {
	at, err := s.openInside(dir, inside)
	if err != nil {
		return err
	}
	defer unix.Close(at)
	err = unix.Mount(fdPath(m.Dir), "/proc/self/fd/"+strconv.Itoa(at), "", unix.MS_BIND|unix.MS_REC, "")
	if err != nil || !m.ReadOnly {
		return err
	}
	mounted, err := s.openInside(dir, inside)
	if err != nil {
		return err
	}
	defer unix.Close(mounted)
	err = unix.MountSetattr(mounted, "", unix.AT_EMPTY_PATH|unix.AT_RECURSIVE, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY})
	if errors.Is(err, unix.ENOSYS) { // before Linux 5.12, without the file systems below
		return unix.Mount("", "/proc/self/fd/"+strconv.Itoa(mounted), "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, "")
	}
	return err
}

// openInside opens the relative path inside below dir, without following symlinks. It opens dir as
// root, because only root can reach it. It opens the rest as the job's user, because a file server
// may deny root access (root squash).
func (s *stage) openInside(dir, inside string) (fd int, err error) {
	const flags = unix.O_PATH | unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC
	fd, err = unix.Open(dir, flags, 0)
	if err != nil || inside == "." {
		return fd, err
	}
	top := fd
	defer func() { _ = unix.Close(top) }()
	err = s.asUser(func() (err error) {
		for name := range strings.SplitSeq(inside, "/") {
			outer := fd
			fd, err = unix.Openat(outer, name, flags, 0)
			if outer != top {
				_ = unix.Close(outer)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	return fd, err
}

// withAutomounts returns a copy of mounts with follows set for each source that contains an
// automount point. It skips sources without mount propagation, for which the container engine would
// reject the option.
func withAutomounts(table mounttable.Table, mounts []Mount, sources []string) []Mount {
	mounts = slices.Clone(mounts)
	for i, source := range sources {
		mounts[i].follows = table.AutomountsIn(source) && table.Containing(source).Receives
	}
	return mounts
}

// Unstage removes what Create has mounted for the engine, which a running container does not need. It
// has no effect if there is nothing.
func (c Container) Unstage() {
	// The mounts are in the peer groups of the original ones. Without the first call, the second one would
	// also unmount the file systems of the host below the directories.
	if unix.Mount("", c.staging(), "", unix.MS_REC|unix.MS_PRIVATE, "") == nil {
		_ = unix.Unmount(c.staging(), unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
	}
	_ = os.Remove(c.staging()) // fails for a mount; os.RemoveAll would delete the files of users
}
