package filecopy

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net"
	"path"
	"path/filepath"
	"reflect"
	"strings"
)

// RequestFS is like Request, but serves the files from fsys within this process. Relative paths
// start at the root of fsys, and paths outside it do not exist.
//
// Files must implement io.Seeker, and FileInfo.Sys must be unique for each directory. A FileInfo
// may implement Received() bool to report that the job started with the file and did not change it.
//
// If reading a file fails, PullOffers returns that error.
func RequestFS(ctx context.Context, fsys fs.FS, from string, o Options) (*Offer, error) {
	here, there := net.Pipe()
	serving, fail := context.WithCancelCause(ctx)
	served := &servedFS{Conn: here, serving: serving, done: make(chan struct{})}
	files := &fsFiles{fsys: fsys, fail: func(err error) {
		fail(err)
		_ = there.Close() // close now, so that the caller sees the error value, not just its text
	}}
	go func() {
		defer close(served.done)
		_ = serve(serving, there, files, deletion{}) // the other side receives the error
	}()
	served.stop = func() { fail(io.ErrClosedPipe) }
	return Request(ctx, served, from, o)
}

// servedFS is the connection to the sender goroutine that RequestFS starts.
type servedFS struct {
	net.Conn
	serving context.Context // canceled with the cause if reading a file fails
	stop    func()
	done    chan struct{}
}

func (s *servedFS) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	return n, s.explain(err)
}

func (s *servedFS) Write(p []byte) (int, error) {
	n, err := s.Conn.Write(p)
	return n, s.explain(err)
}

func (s *servedFS) explain(err error) error {
	if err != nil && s.serving.Err() != nil {
		return context.Cause(s.serving)
	}
	return err
}

func (s *servedFS) Close() error {
	s.stop()
	err := s.Conn.Close()
	<-s.done
	return err
}

// fsFiles adapts an fs.FS to the fileSystem interface.
type fsFiles struct {
	fsys fs.FS
	fail func(error) // ends the copy
}

// fsName converts a user-supplied path to an fs.FS name. It returns false if the path is outside
// the root.
func fsName(name string) (string, bool) {
	name = path.Clean(filepath.ToSlash(name))
	return name, name == "." || isLocal(name)
}

// inFS calls an io/fs function, such as fs.Stat, on a user-supplied path.
func inFS[T any](f *fsFiles, name string, call func(fs.FS, string) (T, error)) (result T, err error) {
	clean, inside := fsName(name)
	if !inside {
		return result, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	return call(f.fsys, clean)
}

func (f *fsFiles) stat(name string) (fs.FileInfo, error) {
	info, err := inFS(f, name, fs.Stat)
	if err == nil && !info.IsDir() && strings.HasSuffix(name, "/") {
		return nil, &fs.PathError{Op: "stat", Path: name, Err: fs.ErrNotExist}
	}
	return info, err
}

func (f *fsFiles) lstat(name string) (fs.FileInfo, error) {
	if strings.HasSuffix(name, "/") {
		return f.stat(name)
	}
	return inFS(f, name, fs.Lstat)
}

func (f *fsFiles) readLink(name string) (string, error)       { return inFS(f, name, fs.ReadLink) }
func (f *fsFiles) readDir(name string) ([]fs.DirEntry, error) { return inFS(f, name, fs.ReadDir) }
func (*fsFiles) expandHome(name string) (string, error)       { return name, nil }
func (*fsFiles) same(a, b fs.FileInfo) bool                   { return reflect.DeepEqual(a.Sys(), b.Sys()) }
func (*fsFiles) enter(*origin) error                          { return nil }
func (*fsFiles) close()                                       {}

func (*fsFiles) unchanged(info fs.FileInfo) bool {
	file, ok := info.(interface{ Received() bool })
	return ok && file.Received()
}

func (f *fsFiles) readDirIn(o *origin, below string) ([]fs.DirEntry, error) {
	return f.readDir(o.path + "/" + below)
}

func (f *fsFiles) readLinkIn(o *origin, below string) (string, error) {
	return f.readLink(o.path + "/" + below)
}

func (f *fsFiles) openIn(o *origin, below string) (openFile, error) {
	name := o.path
	if o.info.IsDir() {
		name += "/" + below
	}
	file, err := inFS(f, name, fs.FS.Open)
	if err != nil {
		return nil, err
	}
	seeks, ok := file.(openFile)
	if !ok {
		_ = file.Close() // it was not read
		return nil, errors.ErrUnsupported
	}
	return fsFile{seeks, f.fail}, nil
}

// fsFile aborts the whole copy on a read error, because the cause, such as a lost connection, would
// affect the other files too.
type fsFile struct {
	openFile
	fail func(error)
}

func (f fsFile) Read(p []byte) (int, error) {
	n, err := f.openFile.Read(p)
	if err != nil && err != io.EOF {
		f.fail(err)
	}
	return n, err
}
