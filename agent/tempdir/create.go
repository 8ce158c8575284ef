package tempdir

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"rcd/agent/mounttable"
	"rcd/agent/proc"
	"rcd/agent/samepath"
	"rcd/internal/jobenv/hostenv"
)

// maxTempBytes limits TMPDIR, because the path of a Unix socket can have only 107 bytes. Python's
// multiprocessing adds 32 for the workers of a DataLoader, PyTorch's shared memory manager 34, and
// vLLM 37.
const maxTempBytes = 107 - 40

// ErrNameTaken means that another user has created the directory that a seed names.
var ErrNameTaken = errors.New("another user has created the job's temporary directory")

var errTaken = errors.New("belongs to another user")

// Parent is a place for the directories of leases.
type Parent struct {
	Path string
	// Create: if only the last element of Path is missing, it is created for the account, as in Slurm.
	Create bool
}

// nameFor returns the name that a seed determines, or a random one for "".
func nameFor(seed string) string {
	sum := sha256.Sum256([]byte(cmp.Or(seed, rand.Text())))
	return hostenv.LeaseDirPrefix + hex.EncodeToString(sum[:])[:hostenv.LeaseDirDigits]
}

// prepare returns why d cannot be in the parent. It runs as the account.
func (p Parent) prepare(d Dir) error {
	switch {
	case !filepath.IsAbs(p.Path):
		return fmt.Errorf("%q is not an absolute path", p.Path)
	case len(d.Temp()) > maxTempBytes:
		return fmt.Errorf("%q is too long for Unix sockets", p.Path)
	}
	// As in d.Path, ".." is removed before links are followed.
	path := filepath.Clean(p.Path)
	if p.Create && hostenv.LeaseDirOf(path) == "" {
		_ = os.Mkdir(path, 0o700) // it usually exists
	}
	resolved, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	if hostenv.LeaseDirOf(path) != "" || hostenv.LeaseDirOf(resolved) != "" {
		return fmt.Errorf("%q is removed with another job", p.Path)
	}
	return samepath.CheckExposure(path)
}

func ownerOf(info fs.FileInfo) int { return int(info.Sys().(*syscall.Stat_t).Uid) }

// isTakenLocally reports whether another user of this host has created d.Path. On a share, another
// host of the same job may have done so, with another user ID.
func isTakenLocally(d Dir) bool {
	info, err := os.Lstat(d.Path)
	if err != nil || ownerOf(info) == int(d.UID) {
		return false
	}
	parent, _ := filepath.EvalSymlinks(filepath.Dir(d.Path)) // it has just been resolved
	table, err := mounttable.Read()
	return err != nil || table.Containing(parent).IsLocal()
}

// makeNew creates the directory, which must not exist. It runs as the account.
func (d Dir) makeNew() error {
	if err := os.Mkdir(d.Path, 0o700); err != nil {
		return err
	}
	if err := d.ensure(); err != nil {
		_ = os.Remove(d.Path) // it is empty
		return fmt.Errorf("%q cannot be made private: %v", d.Path, err)
	}
	return nil
}

func (d Dir) ensure() error {
	if err := ensurePrivate(d.Path); err != nil {
		return err
	}
	if err := os.Mkdir(d.Temp(), 0o700); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// ensurePrivate creates a directory that only the calling account can enter, or verifies one.
func ensurePrivate(path string) error {
	if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	info, err := os.Lstat(path)
	switch {
	case err != nil:
		return err
	case !info.IsDir() || ownerOf(info) != unix.Geteuid():
		return fmt.Errorf("%q %w", path, errTaken)
	case info.Mode().Perm() == 0o700:
		return nil
	}
	if err := os.Chmod(path, 0o700); err != nil {
		return err
	}
	if info, err = os.Lstat(path); err == nil && info.Mode().Perm() != 0o700 {
		return fmt.Errorf("the file system of %q ignores permissions", path)
	}
	return err
}

// Place is what a job needs to use the directory of its lease.
type Place struct {
	Temp   string
	Cache  string // the account's directory for caches; "" if it cannot be created
	NoExec bool   // the file system forbids running programs and loading libraries
}

// Enter prepares the directory for a job, and creates it again if an earlier job of the lease has
// deleted it. It waits for the file system.
func (d Dir) Enter(u *proc.User) (p Place, err error) {
	err = u.Do(func() error {
		if err := d.ensure(); err != nil {
			return err
		}
		var system unix.Statfs_t
		p.NoExec = unix.Statfs(d.Path, &system) == nil && system.Flags&unix.ST_NOEXEC != 0
		p.Temp, p.Cache = d.Temp(), ensureCache(filepath.Dir(d.Path))
		return nil
	})
	return p, err
}

// ensureCache returns the calling account's directory for caches, or "". Its usual name is
// predictable, so if another user has taken that, the name gets a random suffix.
func ensureCache(parent string) string {
	name := hostenv.CacheDirPrefix + strconv.Itoa(unix.Geteuid())
	switch err := ensurePrivate(filepath.Join(parent, name)); {
	case err == nil:
		return filepath.Join(parent, name)
	case !errors.Is(err, errTaken):
		return ""
	}
	entries, _ := os.ReadDir(parent) // otherwise a new directory will do
	for _, e := range entries {
		path := filepath.Join(parent, e.Name())
		if strings.HasPrefix(e.Name(), name+"-") && hostenv.CacheDirOf(path) == path && ensurePrivate(path) == nil {
			return path
		}
	}
	path, _ := os.MkdirTemp(parent, name+"-") // "" after an error
	return path
}
