package filecopy

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
	"time"
)

// maxSmall is the size up to which a file is verified in memory and then written at once. It needs no
// locked part that another copy could continue, which takes three times as many system calls.
const maxSmall = 64 << 10

// writeSmall writes the data in held to a file.
func (r *receiver) writeSmall(dir *os.Root, name string, mode fs.FileMode, modified time.Time) error {
	if r.target.parent != nil { // the new directory gets its name only when all files are complete
		if err := r.createFile(dir, name, mode, modified); !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	temporary := partName(name, maxParts)
	err := r.createFile(dir, temporary, mode, modified)
	if err == nil {
		if err = dir.Rename(temporary, name); err != nil {
			_ = dir.Remove(temporary) // the first error explains more
		}
	}
	if !errors.Is(err, fs.ErrExist) && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	// Another copy writes the same file, or was killed while it did.
	_ = dir.RemoveAll(temporary) // it is only in the way
	p, err := openPart(dir, name)
	if err != nil {
		return err
	}
	defer func() { _ = p.Close() }() // commit reports the errors of writing
	if err := p.Truncate(0); err != nil {
		return err
	}
	if _, err := p.Write(r.held); err != nil {
		return err
	}
	return p.commit(dir, mode, modified, r.optional)
}

// createFile writes held to a new file. After an error, nothing is left of it.
func (r *receiver) createFile(dir *os.Root, name string, mode fs.FileMode, modified time.Time) error {
	// O_NONBLOCK has no effect on a file, but saves package os four system calls.
	f, err := dir.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL|syscall.O_NONBLOCK, 0o600)
	if err != nil {
		return err
	}
	if _, err = f.Write(r.held); err == nil {
		err = r.optional(f.Chmod(mode))
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = r.optional(dir.Chtimes(name, modified, modified))
	}
	if err != nil {
		_ = dir.Remove(name) // the first error explains more
	}
	return err
}
