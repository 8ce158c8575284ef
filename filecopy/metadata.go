package filecopy

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
	"time"
)

// ownerBits are the directory permissions that are always copied from the source.
const ownerBits fs.FileMode = 0o700

// specialBits are never transferred. A destination directory retains its existing or inherited
// special bits.
const specialBits = fs.ModeSetuid | fs.ModeSetgid | fs.ModeSticky

// isRefused reports whether err means that an operation is not permitted or not supported. For
// example, SMB and FAT can reject chmod and symlinks.
func isRefused(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINVAL)
}

// optional suppresses an error that matches isRefused, and warns once per copy. Being unable to set
// permissions or timestamps should not prevent copying the contents.
func (r *receiver) optional(err error) error {
	if !isRefused(err) {
		return err
	}
	r.refused.Do(func() {
		r.note(fmt.Sprintf("cannot set all permissions and times in %s: %v; the contents are not affected", r.target.path, reason(err)))
	})
	return nil
}

// setMetadata sets an existing file's permissions and timestamps.
func (r *receiver) setMetadata(dir *os.Root, name string, mode fs.FileMode, modified time.Time) error {
	return errors.Join(r.optional(dir.Chmod(name, mode)), r.optional(dir.Chtimes(name, modified, modified)))
}

// setDirMode updates only the directory permission bits selected by mask.
func (r *receiver) setDirMode(dir *os.Root, name string, mode, mask fs.FileMode) error {
	info, err := dir.Stat(name)
	if err != nil {
		return err
	}
	now := info.Mode() & (fs.ModePerm | specialBits)
	if next := now&^mask | mode&mask; next != now {
		return r.optional(dir.Chmod(name, next))
	}
	return nil
}

// completeDir sets a directory's permissions and timestamps after its contents have been written.
// If the destination already existed, only the owner's permissions change, because other users may
// share the directory.
func (r *receiver) completeDir(e *entry) error {
	name, mask := string(e.Path), ownerBits
	if r.target.parent != nil {
		mask = fs.ModePerm
	}
	if err := r.setDirMode(r.target.root, name, fs.FileMode(e.Mode), mask); err != nil {
		return err
	}
	modified := time.Unix(0, e.Modified)
	return unlessForeign(r.target.root.Chtimes(name, modified, modified))
}

// unlessForeign suppresses a refusal to set a directory's timestamps, which is expected if another
// user owns the directory.
func unlessForeign(err error) error {
	if isRefused(err) {
		return nil
	}
	return err
}
