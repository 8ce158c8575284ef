package filecopy

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
	"time"
)

// maxSmall is the size limit for files that are verified in memory and written in one call. Larger
// files use a locked, resumable partial file, which takes three times as many system calls.
const maxSmall = 64 << 10

// writeSmall creates or replaces a file with the buffered contents in r.held.
func (r *receiver) writeSmall(dir *os.Root, name string, mode fs.FileMode, modified time.Time) error {
	if r.target.parent != nil { // write directly: the staging directory is renamed once complete
		if err := createFile(dir, name, r.held, mode, modified, r.optional); !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	temporary := partName(name, maxParts)
	err := createFile(dir, temporary, r.held, mode, modified, r.optional)
	if err == nil {
		if err = dir.Rename(temporary, name); err != nil {
			_ = dir.Remove(temporary) // best-effort cleanup
		}
	}
	if !errors.Is(err, fs.ErrExist) && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	// Another copy is writing the same file, or was killed while doing so. Fall back to a locked
	// partial file.
	_ = dir.RemoveAll(temporary) // best-effort cleanup
	p, err := openPart(dir, name)
	if err != nil {
		return err
	}
	defer func() { _ = p.Close() }() // commit reports write errors
	if err := p.Truncate(0); err != nil {
		return err
	}
	if _, err := p.Write(r.held); err != nil {
		return err
	}
	return p.commit(dir, mode, modified, r.optional)
}

// CreateFile writes a new file as a copy does. It leaves no partial file, and omits the permissions
// and the time on a file system that refuses them.
func CreateFile(dir *os.Root, name string, data []byte, mode fs.FileMode, modified time.Time) error {
	return createFile(dir, name, data, mode.Perm()|addedMode, modified, func(err error) error {
		if isRefused(err) {
			return nil
		}
		return err
	})
}

// createFile writes data to a new file, and removes the file if writing fails. optional filters the
// errors from setting the permissions and the time.
func createFile(dir *os.Root, name string, data []byte, mode fs.FileMode, modified time.Time, optional func(error) error) error {
	// O_NONBLOCK has no effect on a file, but saves package os four system calls.
	f, err := dir.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL|syscall.O_NONBLOCK, 0o600)
	if err != nil {
		return err
	}
	if _, err = f.Write(data); err == nil {
		err = optional(f.Chmod(mode))
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = optional(dir.Chtimes(name, modified, modified))
	}
	if err != nil {
		_ = dir.Remove(name) // best-effort cleanup
	}
	return err
}
