package filecopy

import (
	"cmp"
	"io"
	"io/fs"
	"os"
	"syscall"

	"rcd/internal/room"
)

// fileSystem has the files of a source: the disks of this machine, or an fs.FS.
type fileSystem interface {
	// These take names as the user has written them, and follow links as package os does.
	stat(name string) (fs.FileInfo, error)
	lstat(name string) (fs.FileInfo, error)
	readLink(name string) (string, error)
	readDir(name string) ([]fs.DirEntry, error)
	expandHome(name string) (string, error)

	// enter checks that the directory of an origin can be read.
	enter(o *origin) error
	// These take a path below an origin, and follow no link out of it. openIn ignores the path if the origin is a file.
	readDirIn(o *origin, below string) ([]fs.DirEntry, error)
	readLinkIn(o *origin, below string) (string, error)
	openIn(o *origin, below string) (openFile, error)

	same(a, b fs.FileInfo) bool
	// unchanged is entry.Unchanged.
	unchanged(fs.FileInfo) bool
	close()
}

// openFile is a file of a source.
type openFile interface {
	fs.File
	io.Seeker
}

// localFiles is the fileSystem of this machine.
type localFiles struct {
	prepared int64   // see room.PreparedEnv; 0: unknown
	current  *origin // the directory that is open in dirs, or nil
	dirs     dirs
}

// hostFiles returns the fileSystem of a copy that an agent has started.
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

// enter opens the directory of an origin in dirs. Only one is open, because there can be thousands.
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

// openIn never waits for the other end of a pipe that has replaced the file.
func (l *localFiles) openIn(o *origin, below string) (openFile, error) {
	if !o.info.IsDir() {
		return os.OpenFile(o.path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	}
	if err := l.enter(o); err != nil {
		return nil, err
	}
	return l.dirs.open(below)
}
