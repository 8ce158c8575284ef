package fetch

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"syscall"
	"time"
)

// move renames an entry. If the target is on another file system, it copies the entry to a
// temporary name there first, so that the replacement is still atomic.
func (d *destination) move(staged, local string) error {
	err := d.root.Rename(staged, local)
	if !errors.Is(err, syscall.EXDEV) {
		return err
	}
	part := path.Join(path.Dir(local), "."+d.submit+partSuffix)
	_ = d.root.Remove(part) // left over from an interrupted fetch
	if target, linkErr := d.root.Readlink(staged); linkErr == nil {
		err = d.root.Symlink(target, part)
	} else {
		err = d.appendRest(staged, part, os.O_CREATE|os.O_EXCL)
	}
	if err == nil {
		err = d.root.Rename(part, local)
	}
	if err != nil {
		_ = d.root.Remove(part)
		return err
	}
	return d.root.Remove(staged)
}

// extend appends the new data to a local file instead of replacing the file, because TensorBoard
// and tail -f keep it open and would miss a replacement. It falls back to move.
func (d *destination) extend(staged, local string) error {
	if d.appendRest(staged, local, 0) != nil {
		return d.move(staged, local)
	}
	return d.root.Remove(staged)
}

// appendRest appends the staged bytes that lie beyond the local file's current length, and copies
// the mode and modification time.
func (d *destination) appendRest(staged, local string, flags int) error {
	from, err := d.root.Open(staged)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }()
	info, err := from.Stat()
	if err != nil {
		return err
	}
	to, err := d.root.OpenFile(local, os.O_WRONLY|flags, 0o600)
	if err != nil {
		return err
	}
	end, err := to.Seek(0, io.SeekEnd)
	if err == nil {
		_, err = io.Copy(to, io.NewSectionReader(from, end, info.Size()-end))
	}
	if err := errors.Join(err, to.Close()); err != nil {
		return err
	}
	// Ignore errors, because some file systems support neither modes nor times.
	_ = d.root.Chmod(local, info.Mode())
	_ = d.root.Chtimes(local, time.Time{}, info.ModTime())
	return nil
}

// finishDirectory applies the job's permissions to a directory that this fetch created. It takes
// the modification time from the newest entry, so that ls -t orders checkpoints as the job wrote
// them.
func (d *destination) finishDirectory(r *result) {
	local := r.at
	info, err := d.root.Lstat(local)
	if err != nil || !d.created[local] {
		return
	}
	// Keep the directory writable for later fetches.
	_ = d.root.Chmod(local, info.Mode()&fs.ModeSetgid|r.Mode.Perm()|0o700)
	dir, err := d.root.Open(local)
	if err != nil {
		return
	}
	defer func() { _ = dir.Close() }()
	entries, _ := dir.Readdir(-1)
	var newest time.Time
	for _, e := range entries {
		if e.ModTime().After(newest) {
			newest = e.ModTime()
		}
	}
	_ = d.root.Chtimes(local, time.Time{}, newest) // the zero time changes nothing
}
