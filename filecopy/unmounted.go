package filecopy

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"rcd/internal/files/volumedir"
	"rcd/internal/text/slashpath"
)

// checkMounted refuses an upload or a volume operation below a mount point whose file system is not
// mounted. The files would be on the underlying local disk, where jobs could use them until the
// next mount hid them. Ordinary downloads remain possible, so that users can rescue such files.
func checkMounted(r *request) error {
	points := volumedir.UnmountedFromEnv()
	if len(points) == 0 {
		return nil
	}
	name := string(r.Path)
	switch {
	case r.Operation == opPush && !r.Cached:
		name, _ = expandHome(name) // openTarget reports the error
		name = filepath.Join(withoutLinks(name), string(r.Name))
	case r.Operation == opVolume || r.Parts != nil:
		home, _ := os.UserHomeDir() // the operation reports the error
		name = volumedir.Resolve(home, name)
		onlyInspects := r.Volume != nil && r.Volume.Action == volumeInspect && r.Volume.Move == nil
		if _, err := os.Lstat(name); err != nil && onlyInspects {
			return nil
		}
	default:
		return nil
	}
	name = withoutLinks(name)
	for point, isRequired := range points {
		if slashpath.Within(name, point) && (isRequired || isEmptyDir(point)) && diskOf(name) == diskOf(point) {
			return fmt.Errorf("%s is not mounted on the host; ask an operator to mount it, and try again", printable(point))
		}
	}
	return nil
}

// diskOf returns the device of an absolute path, or of its nearest existing ancestor.
func diskOf(name string) string {
	for ; ; name = filepath.Dir(name) {
		if info, err := os.Lstat(name); err == nil {
			_, disk := inodeOf(info)
			return disk
		}
		if name == filepath.Dir(name) {
			return ""
		}
	}
}

func isEmptyDir(name string) bool {
	dir, err := os.Open(name)
	if err != nil {
		return false
	}
	defer func() { _ = dir.Close() }()
	_, err = dir.Readdirnames(1)
	return errors.Is(err, io.EOF)
}
