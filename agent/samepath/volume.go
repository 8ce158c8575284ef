package samepath

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"rcd/agent/mounttable"
	"rcd/model"
)

// Volume is a host directory that a job must see.
type Volume struct {
	// Path is the mount point. It is relative to the job's directory if it is inside the project.
	// Otherwise it is absolute, or begins with "../" and is relative to Plan.Path.
	Path   string           `cbor:"1,keyasint"`
	Dir    string           `cbor:"2,keyasint"`           // absolute; never created
	Subdir string           `cbor:"3,keyasint,omitempty"` // created in Dir, and mounted instead of it
	Mode   model.VolumeMode `cbor:"4,keyasint,omitempty"`
}

// InProject reports whether the mount point is in the job's directory.
func (v Volume) InProject() bool { return filepath.IsLocal(v.Path) }

// Point returns the absolute mount point for a project at the given path.
func (v Volume) Point(project string) string {
	if filepath.IsAbs(v.Path) {
		return v.Path
	}
	return filepath.Join(project, v.Path)
}

// Problem is the reason why a volume cannot be mounted. Each has a different remedy.
type Problem uint8

// The problems of a volume.
const (
	DirUnusable Problem = iota
	DirMissing
	DirDenied
	BadMountPoint
	CannotMount
	OverQuota // the account cannot create the mount point or the job's subdirectory
)

// VolumeError means that a volume could not be mounted, so the job must not start. It wraps no error
// number, because a full or broken volume is not a fault of the host.
type VolumeError struct {
	Volume  Volume  `cbor:"1,keyasint"`
	Problem Problem `cbor:"2,keyasint"`
	Detail  string  `cbor:"3,keyasint"`
}

func (e *VolumeError) Error() string { return fmt.Sprintf("volume %q: %s", e.Volume.Path, e.Detail) }

// Failure returns a *VolumeError for the volume.
func (v Volume) Failure(problem Problem, cause error) error {
	if errors.Is(cause, unix.EDQUOT) {
		problem = OverQuota
	}
	return &VolumeError{Volume: v, Problem: problem, Detail: strings.ToValidUTF8(cause.Error(), "?")}
}

// OpenVolume opens the directory to mount. The caller must run as the job's account, and must mount
// the open file, because its path can change. The error is a *VolumeError.
func (p Plan) OpenVolume(v Volume) (*os.File, error) {
	dir, err := p.openVolume(v)
	switch {
	case err == nil:
		return dir, nil
	case errors.Is(err, fs.ErrNotExist):
		return nil, v.Failure(DirMissing, fmt.Errorf("%s does not exist", v.Dir))
	case errors.Is(err, fs.ErrPermission):
		return nil, v.Failure(DirDenied, err)
	}
	return nil, v.Failure(DirUnusable, err)
}

func (p Plan) openVolume(v Volume) (*os.File, error) {
	// The kernel would follow the links in /proc/self to directories that the account cannot reach.
	resolved, err := filepath.EvalSymlinks(v.Dir)
	if err != nil {
		return nil, err
	}
	if p.inJobDirectory(resolved) {
		return nil, fmt.Errorf("%s is in a job's directory, which rc deletes", v.Dir)
	}
	dir, err := openWithoutLinks(resolved)
	if err != nil {
		return nil, err
	}
	if v.Subdir != "" {
		defer closeAll(dir)
		if dir, err = makeBelow(dir, v.Subdir); err != nil {
			return nil, err
		}
	}
	op, access := "read", uint32(unix.R_OK|unix.X_OK)
	if v.Mode == model.VolumeOutputs {
		op, access = "write to", access|unix.W_OK
	}
	if err := unix.Faccessat(int(dir.Fd()), ".", access, unix.AT_EACCESS); err != nil {
		closeAll(dir)
		return nil, &fs.PathError{Op: op, Path: dir.Name(), Err: err}
	}
	return dir, nil
}

// inJobDirectory reports whether a resolved path is in the directory of this job or another.
func (p Plan) inJobDirectory(path string) bool {
	jobs, err := filepath.EvalSymlinks(filepath.Dir(p.Directory))
	name, _, _ := strings.Cut(strings.TrimPrefix(path, jobs+"/"), "/")
	_, isJob := model.ParseJobID(name)
	return err == nil && isJob
}

// OpenMountPoint opens a directory below the job's directory, and creates it if necessary.
// The caller must run as the job's account.
func (p Plan) OpenMountPoint(path string) (*os.File, error) {
	dir, err := openPath(p.Directory)
	if err != nil {
		return nil, err
	}
	defer closeAll(dir)
	return makeBelow(dir, path)
}

// makeBelow creates and opens a local path in a directory, without following symbolic links.
func makeBelow(parent *os.File, path string) (*os.File, error) {
	name, rest, _ := strings.Cut(path, "/")
	full := filepath.Join(parent.Name(), name)
	errCreate := unix.Mkdirat(int(parent.Fd()), name, 0o777)
	fd, err := unix.Openat(int(parent.Fd()), name, unix.O_PATH|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	switch {
	case errors.Is(err, unix.ENOTDIR):
		return nil, fmt.Errorf("%s is a file or a symbolic link, not a directory", full)
	case errors.Is(err, unix.ENOENT) && errCreate != nil:
		return nil, &fs.PathError{Op: "create", Path: full, Err: errCreate}
	case err != nil:
		return nil, &fs.PathError{Op: "open", Path: full, Err: err}
	}
	dir := os.NewFile(uintptr(fd), full)
	if rest == "" {
		return dir, nil
	}
	defer closeAll(dir)
	return makeBelow(dir, rest)
}

// HasRecursiveReadOnly reports whether the kernel can make a tree of mounts read-only (Linux 5.12).
func HasRecursiveReadOnly() bool {
	return !errors.Is(unix.MountSetattr(-1, "", 0, &unix.MountAttr{}), unix.ENOSYS)
}

// CheckSingleMount returns an error if a file system is mounted below an open directory. It is for
// read-only volumes where only the top mount can be made read-only.
func CheckSingleMount(dir *os.File) error {
	table, err := mounttable.Read()
	if err != nil {
		return err
	}
	if below := table.Below(dir.Name()); len(below) > 0 {
		return fmt.Errorf("the file system at %s would stay writable on this host, so it needs a separate volume", below[0].Point)
	}
	return nil
}
