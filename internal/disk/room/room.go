//go:build unix

package room

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"golang.org/x/sys/unix"

	"rcd/internal/text/textfmt"
)

const (
	// reserve is the disk space that stays free, and reserveFiles the number of inodes. On a small
	// disk, each is one part in share.
	reserve      = 64 << 20
	reserveFiles = 10_000
	share        = 10
	// maxReserve limits the reserve of a host. A controller on the same disk stores nothing below it.
	maxReserve = 2 << 30
	// maxHeadroom and maxHeadroomFiles limit Headroom. A tenth of a large disk is far more than the
	// next jobs need.
	maxHeadroom      = 200 << 30
	maxHeadroomFiles = 1_000_000
)

// Block is the usual unit in which file systems allocate space, in bytes.
const Block = 4096

// Space is an amount of a disk.
type Space struct {
	Bytes int64
	Files int64 // inodes
}

// Plus returns the sum.
func (s Space) Plus(t Space) Space { return Space{s.Bytes + t.Bytes, s.Files + t.Files} }

// Minus returns the difference.
func (s Space) Minus(t Space) Space { return Space{s.Bytes - t.Bytes, s.Files - t.Files} }

// Covers reports whether need fits into s.
func (s Space) Covers(need Space) bool { return s.Bytes >= need.Bytes && s.Files >= need.Files }

// Disk is the state of a file system.
type Disk struct {
	Dir        string // as given to Stat
	Device     uint64
	Size, Free Space
	keep       Space // see Keeping
}

// Stat returns the disk that contains a directory, or will contain it.
func Stat(dir string) (Disk, error) {
	var file unix.Stat_t
	var s unix.Statfs_t
	err := unix.Stat(dir, &file)
	if parent := filepath.Dir(dir); errors.Is(err, fs.ErrNotExist) && parent != dir {
		d, err := Stat(parent)
		d.Dir = dir
		return d, err
	}
	if err == nil {
		err = unix.Statfs(dir, &s)
	}
	if err != nil {
		return Disk{}, fmt.Errorf("get free space of %q: %w", dir, err)
	}
	size, free := countsOf(&s).space()
	return Disk{Dir: dir, Device: uint64(file.Dev), Size: size, Free: free}, nil
}

// Reserve returns what Check leaves free.
func (d Disk) Reserve() Space {
	return Space{max(d.keep.Bytes, min(reserve, d.Size.Bytes/share)), max(d.keep.Files, min(reserveFiles, d.Size.Files/share))}
}

// HostReserve returns the free space below which an agent deletes all replaceable data.
func (d Disk) HostReserve() Space {
	return Space{min(maxReserve, d.Size.Bytes/share), min(reserveFiles, d.Size.Files/share)}
}

// Headroom returns the free space below which replaceable data, such as caches and environments, is
// evicted: a tenth of the disk, up to 200 GiB and a million inodes.
func (d Disk) Headroom() Space {
	return Space{min(maxHeadroom, d.Size.Bytes/share), min(maxHeadroomFiles, d.Size.Files/share)}
}

// Comfortable returns the free space below which a host warns. It is at least twice HostReserve, so that
// even a small disk warns in time.
func (d Disk) Comfortable() Space {
	return Space{max(d.Headroom().Bytes, 2*d.HostReserve().Bytes), 2 * d.HostReserve().Files}
}

// IsLow reports whether less than Comfortable is free. A full disk is also low.
func (d Disk) IsLow() bool { return !d.Free.Covers(d.Comfortable()) }

// IsFull reports whether less than Reserve is free, so that Check refuses even an empty file.
func (d Disk) IsFull() bool { return !d.Free.Covers(d.Reserve()) }

// HasSize reports whether the file system reports its size in bytes. Otherwise Size and Free are
// placeholders that any need fits into, and must not be displayed or added up.
func (d Disk) HasSize() bool { return d.Size.Bytes != unlimited }

// Keeping returns the disk with a Reserve of at least that much.
func (d Disk) Keeping(reserve Space) Disk {
	d.keep = reserve
	return d
}

// Available returns what can be used before the reserve. It is negative if a part of that is used.
func (d Disk) Available() Space { return d.Free.Minus(d.Reserve()) }

// Check returns a *FullError unless need fits before the reserve.
func (d Disk) Check(need Space) error {
	if d.Available().Covers(need) {
		return nil
	}
	return &FullError{d, need}
}

// FullError names a disk without room. It wraps ENOSPC.
type FullError struct {
	Disk Disk
	Need Space
}

func (e *FullError) Error() string {
	d := e.Disk
	if d.Available().Bytes >= e.Need.Bytes {
		return fmt.Sprintf("no room on the disk of %s: the files need %d inodes, %d are free, and %d must stay free",
			d.Dir, e.Need.Files, max(d.Free.Files, 0), d.Reserve().Files)
	}
	return fmt.Sprintf("no room on the disk of %s: the files need %s, %s is free, and %s must stay free",
		d.Dir, textfmt.Size(e.Need.Bytes), textfmt.Size(max(d.Free.Bytes, 0)), textfmt.Size(d.Reserve().Bytes))
}

func (e *FullError) Unwrap() error { return unix.ENOSPC }
