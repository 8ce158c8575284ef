package filecopy

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
	"time"
)

// ownerBits are the permissions of a directory that always follow the source.
const ownerBits fs.FileMode = 0o700

// specialBits are never sent. A directory keeps those that it has, or has inherited from its parent.
const specialBits = fs.ModeSetuid | fs.ModeSetgid | fs.ModeSticky

// isRefused reports whether an error means that the file system or the owner of a file does not
// permit an operation, as SMB and FAT do for permissions and links.
func isRefused(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINVAL)
}

// optional ignores that permissions or times cannot be set, with one note for the whole copy. The
// contents matter more.
func (r *receiver) optional(err error) error {
	if !isRefused(err) {
		return err
	}
	r.refused.Do(func() {
		r.note(fmt.Sprintf("cannot set all permissions and times in %s: %v; the contents are not affected", r.target.path, reason(err)))
	})
	return nil
}

// setMetadata sets the permissions and the time of an existing file.
func (r *receiver) setMetadata(dir *os.Root, name string, mode fs.FileMode, modified time.Time) error {
	return errors.Join(r.optional(dir.Chmod(name, mode)), r.optional(dir.Chtimes(name, modified, modified)))
}

// setDirMode sets those permissions of a directory that are in mask.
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

// completeDir sets the permissions and the time of a directory, after all that is in it. One that
// existed before keeps the permissions of its group and of others, who may share it.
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

// unlessForeign ignores that the time of a directory cannot be set, which is usual for a shared one.
func unlessForeign(err error) error {
	if isRefused(err) {
		return nil
	}
	return err
}
