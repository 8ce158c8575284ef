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

// move renames an entry. A directory of the destination can be on another disk.
func (d *destination) move(staged, local string) error {
	err := d.root.Rename(staged, local)
	if !errors.Is(err, syscall.EXDEV) {
		return err
	}
	part := path.Join(path.Dir(local), "."+d.submit+partSuffix)
	_ = d.root.Remove(part) // of an interrupted fetch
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

// extend appends to a file that has grown. TensorBoard and tail -f keep it open, and would not notice
// a new file with its name.
func (d *destination) extend(staged, local string) error {
	if d.appendRest(staged, local, 0) != nil {
		return d.move(staged, local)
	}
	return d.root.Remove(staged)
}

// appendRest completes a file with the rest of a staged one, and gives it the same mode and time.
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
	// Some disks have neither, and the contents matter more.
	_ = d.root.Chmod(local, info.Mode())
	_ = d.root.Chtimes(local, time.Time{}, info.ModTime())
	return nil
}

// finishDirectory gives a directory that this fetch has created the permissions of the job's. Its
// time is that of its newest entry, so that ls -t orders checkpoints as the job wrote them.
func (d *destination) finishDirectory(r *result) {
	local := r.at
	info, err := d.root.Lstat(local)
	if err != nil || !d.created[local] {
		return
	}
	_ = d.root.Chmod(local, info.Mode()&fs.ModeSetgid|r.Mode.Perm()|0o700) // later fetches write there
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
