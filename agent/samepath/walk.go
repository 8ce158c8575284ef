package samepath

import (
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// maxLinks is the kernel's limit on symbolic links in one lookup.
const maxLinks = 40

// walk resolves the path of a directory as if root were "/", and returns it without symbolic links.
// Before it looks up an entry, including those in link targets, it calls visit with the entry's path
// and the unresolved remainder.
func walk(root, path string, visit func(entry, rest string) error) (string, error) {
	dir, rest := "/", path
	for links := 0; rest != ""; {
		var name string
		name, rest, _ = strings.Cut(rest, "/")
		entry := filepath.Join(dir, name)
		if name == "" || name == "." || name == ".." {
			dir = entry
			continue
		}
		if err := visit(entry, rest); err != nil {
			return "", err
		}
		info, err := os.Lstat(root + entry)
		if err != nil {
			return "", err
		}
		if info.IsDir() {
			dir = entry
			continue
		}
		links++
		target, err := os.Readlink(root + entry)
		if err != nil || links > maxLinks {
			return "", &fs.PathError{Op: "resolve", Path: entry, Err: unix.ENOTDIR}
		}
		if filepath.IsAbs(target) {
			dir = "/"
		}
		rest = strings.TrimRight(target+"/"+rest, "/")
	}
	return dir, nil
}

// fdPath returns a path to an open file, which also works across mount namespaces.
func fdPath(f *os.File) string { return "/proc/self/fd/" + strconv.Itoa(int(f.Fd())) }

// openPath opens a directory without requiring permission to list it.
func openPath(dir string) (*os.File, error) { return os.OpenFile(dir, unix.O_PATH|unix.O_DIRECTORY, 0) }

// openWithoutLinks is openPath for a clean, absolute path that must contain no symbolic links.
func openWithoutLinks(dir string) (*os.File, error) {
	if dir == "/" {
		return openPath(dir)
	}
	parent, err := openWithoutLinks(filepath.Dir(dir))
	if err != nil {
		return nil, err
	}
	defer closeAll(parent)
	fd, err := unix.Openat(int(parent.Fd()), filepath.Base(dir), unix.O_PATH|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: dir, Err: err}
	}
	return os.NewFile(uintptr(fd), dir), nil
}

func closeAll(files ...*os.File) {
	for _, f := range files {
		_ = f.Close() // nothing was written, and nil is allowed
	}
}
