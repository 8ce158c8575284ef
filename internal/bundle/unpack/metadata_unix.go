//go:build unix

package unpack

import (
	"os"

	"golang.org/x/sys/unix"

	"rcd/internal/bundle"
)

func (w *writer) setDirAccess(dir *os.File, e bundle.Entry) error { return w.setAccess(dir, e) }

// SetLinkTime sets the time of a link in Unix nanoseconds, unless that is 0. os.Root would follow it.
func SetLinkTime(parent *os.Root, name string, modified int64) error {
	if modified == 0 {
		return nil
	}
	dir, err := parent.Open(".")
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }()
	at := unix.NsecToTimespec(modified)
	return unix.UtimesNanoAt(int(dir.Fd()), name, []unix.Timespec{at, at}, unix.AT_SYMLINK_NOFOLLOW)
}
