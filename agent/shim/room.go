package shim

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"rcd/agent/spool"
)

// A job ends when its result is on disk, but it may have filled that disk itself. So space for the
// result is reserved before the job starts, in files that are later overwritten and renamed. Other
// programs cannot use this space. A file system that never overwrites in place (btrfs) may still
// reject the result; then the job ends when space is available.

// roomSuffix is appended to the name of a record.
const roomSuffix = ".room"

// tailName is the name of the reservation for the last output of a job.
const tailName = "tail"

// rooms are the files that are written at the end, with their reserved size in bytes. A larger
// result, with many survivors, needs free space.
var rooms = map[string]int64{resultName: 16 << 10, outputName: 4 << 10, tailName: spool.ReservedSize}

// reserveSpace reserves the space for the files that are written at the end.
func reserveSpace(dir string) error {
	for name, size := range rooms {
		if err := reserveFile(filepath.Join(dir, name+roomSuffix), size); err != nil {
			return fmt.Errorf("reserve space for %s: %w", name, err)
		}
	}
	return nil
}

// reserveFile creates a file of that size unless it exists. It is linked to its name when it is
// complete, because a rename could replace a file that is being written.
func reserveFile(path string, size int64) error {
	if unix.Access(path, unix.F_OK) == nil {
		return nil
	}
	temp, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.tmp")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(temp.Name()) }()
	if err = allocate(temp, size); err == nil {
		err = os.Link(temp.Name(), path)
	}
	if errors.Is(err, os.ErrExist) {
		err = nil
	}
	if closeErr := temp.Close(); err == nil {
		err = closeErr
	}
	return err
}

func allocate(f *os.File, size int64) error {
	for {
		switch err := unix.Fallocate(int(f.Fd()), 0, 0, size); {
		case err == unix.EINTR:
		case err == unix.EOPNOTSUPP || err == unix.ENOSYS:
			_, err = f.Write(make([]byte, size))
			return err
		default:
			return err
		}
	}
}

// releaseSpace deletes unused reserved files.
func releaseSpace(dir string) {
	for name := range rooms {
		_ = os.Remove(filepath.Join(dir, name+roomSuffix))
	}
}

// closeOutput closes the spool. If the disk is full, it uses the reserved space to record which
// output was dropped.
func closeOutput(dir string, w *spool.Writer) error {
	err := w.Close()
	if !isFull(err) {
		return err
	}
	reserved := filepath.Join(dir, outputName+roomSuffix)
	if w.RecordGapsIn(reserved) != nil {
		_ = os.Remove(reserved) // a file system that cannot overwrite it may accept a new file
	}
	return w.Close()
}

func isFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// writeLast is a durable writeRecord that uses the reserved space if the disk is full.
func writeLast(dir, name string, kind uint16, v any) error {
	err := writeRecord(dir, name, kind, v, synced)
	if !isFull(err) {
		return err
	}
	data, encodeErr := encodeRecord(kind, v)
	if encodeErr != nil {
		return err
	}
	if reservedErr := writeReserved(dir, name, data); reservedErr != nil {
		return fmt.Errorf("%w; in the reserved space: %w", err, reservedErr)
	}
	return nil
}

// writeReserved writes a record in the reserved space. It can be interrupted and repeated: the file
// gets its final name when it is complete.
func writeReserved(dir, name string, data []byte) error {
	path := filepath.Join(dir, name+roomSuffix)
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err == nil {
		err = f.Truncate(int64(len(data)))
	}
	if err == nil {
		err = f.Sync()
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		err = os.Rename(path, filepath.Join(dir, name))
	}
	if err == nil {
		err = syncRecord(dir)
	}
	return err
}
