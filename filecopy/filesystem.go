package filecopy

import (
	"cmp"
	"io"
	"io/fs"
	"os"
	"syscall"

	"rcd/internal/disk/room"
)

// fileSystem is the storage that a sender reads from: the local disks or an fs.FS.
type fileSystem interface {
	// These methods take user-supplied paths, and follow symlinks as package os does.
	stat(name string) (fs.FileInfo, error)
	lstat(name string) (fs.FileInfo, error)
	readLink(name string) (string, error)
	readDir(name string) ([]fs.DirEntry, error)
	expandHome(name string) (string, error)

	// enter checks that the directory of an origin can be read.
	enter(o *origin) error
	// These methods take a path relative to an origin, and never follow a symlink out of it. openIn
	// ignores the path if the origin is a file.
	readDirIn(o *origin, below string) ([]fs.DirEntry, error)
	readLinkIn(o *origin, below string) (string, error)
	openIn(o *origin, below string) (openFile, error)

	same(a, b fs.FileInfo) bool
	// unchanged reports whether the job started with this file and has not modified it.
	unchanged(fs.FileInfo) bool
	close()
}

// openFile is a source file opened for reading.
type openFile interface {
	fs.File
	io.Seeker
}

// localFiles is the fileSystem of this machine.
type localFiles struct {
	prepared int64   // when the job's directory was ready (room.PreparedEnv), or 0 if unknown
	current  *origin // the directory that is open in dirs, or nil
	dirs     dirs
}

// hostFiles returns the local fileSystem for a copy process started by an agent.
func hostFiles() *localFiles { return &localFiles{prepared: room.PreparedFromEnv()} }

func (*localFiles) stat(name string) (fs.FileInfo, error)      { return os.Stat(name) }
func (*localFiles) lstat(name string) (fs.FileInfo, error)     { return os.Lstat(name) }
func (*localFiles) readLink(name string) (string, error)       { return os.Readlink(name) }
func (*localFiles) readDir(name string) ([]fs.DirEntry, error) { return os.ReadDir(name) }
func (*localFiles) expandHome(name string) (string, error)     { return expandHome(name) }
func (*localFiles) same(a, b fs.FileInfo) bool                 { return os.SameFile(a, b) }

func (l *localFiles) unchanged(info fs.FileInfo) bool {
	return l.prepared != 0 && changeTime(info) < l.prepared
}

// enter opens an origin's directory and closes the previous one. A copy can have thousands of
// origins, so they cannot all stay open.
func (l *localFiles) enter(o *origin) error {
	if l.current == o {
		return nil
	}
	l.close()
	root, err := os.OpenRoot(o.path)
	if err != nil {
		return err
	}
	if now, err := root.Stat("."); err != nil || !os.SameFile(now, o.info) {
		_ = root.Close() // it was only read
		return cmp.Or(err, fs.ErrNotExist)
	}
	l.current, l.dirs = o, dirs{root: root}
	return nil
}

func (l *localFiles) close() {
	if l.current != nil {
		l.dirs.close()
		_ = l.dirs.root.Close() // it was only read
		l.current = nil
	}
}

func (l *localFiles) readDirIn(o *origin, below string) ([]fs.DirEntry, error) {
	if err := l.enter(o); err != nil {
		return nil, err
	}
	d, err := l.dirs.root.Open(below)
	if err != nil {
		return nil, err
	}
	defer func() { _ = d.Close() }()
	return d.ReadDir(-1)
}

func (l *localFiles) readLinkIn(o *origin, below string) (string, error) {
	if err := l.enter(o); err != nil {
		return "", err
	}
	return l.dirs.root.Readlink(below)
}

// openIn uses O_NONBLOCK so that it cannot hang if the file has been replaced by a named pipe.
func (l *localFiles) openIn(o *origin, below string) (openFile, error) {
	if !o.info.IsDir() {
		return os.OpenFile(o.path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	}
	if err := l.enter(o); err != nil {
		return nil, err
	}
	return l.dirs.open(below)
}
