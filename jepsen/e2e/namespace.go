package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync"

	"golang.org/x/sys/unix"
)

// namespace is a mount namespace. A thread of the test is in it, so it outlasts the processes that the
// thread starts, and the kernel removes its mounts even if the test is killed.
type namespace struct {
	root   string // its root directory, as a path outside
	calls  chan func()
	closed chan struct{}
}

// canSeparate reports whether hosts can have their own file systems. That needs root, and Linux 5.2.
var canSeparate = sync.OnceValue(func() bool {
	n, err := newNamespace()
	if err != nil {
		return false
	}
	defer n.close()
	tree, err := openTree(os.TempDir())
	return err == nil && tree.Close() == nil
})

// newNamespace returns a copy of the mounts of the test. What is mounted in it is not visible outside.
func newNamespace() (*namespace, error) {
	n := &namespace{calls: make(chan func()), closed: make(chan struct{})}
	go n.serve()
	err := n.do(func() error {
		n.root = fmt.Sprintf("/proc/%d/task/%d/root", os.Getpid(), unix.Gettid())
		if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
			return err
		}
		return errors.Join(unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""), unix.Chdir("/"))
	})
	if err != nil {
		n.close()
		return nil, fmt.Errorf("create a mount namespace: %w", err)
	}
	return n, nil
}

// serve runs the calls on one thread, which exits with it.
func (n *namespace) serve() {
	runtime.LockOSThread()
	if unix.Gettid() == os.Getpid() { // the first thread never exits, and /proc/self shows its mounts
		defer runtime.UnlockOSThread()
		go n.serve()
		_ = n.do(func() error { return nil }) // until that goroutine has another thread
		return
	}
	for {
		select {
		case call := <-n.calls:
			call()
		case <-n.closed:
			return
		}
	}
}

// do runs f in the namespace, and so do the processes that f starts. Other calls wait meanwhile.
func (n *namespace) do(f func() error) error {
	result := make(chan error, 1)
	select {
	case n.calls <- func() { result <- f() }:
		return <-result
	case <-n.closed:
		return errors.New("the mount namespace is closed")
	}
}

func (n *namespace) close() { close(n.closed) }

// bind mounts a file or directory of the test at a path in the namespace.
func (n *namespace) bind(from, to string, readOnly bool) error {
	tree, err := openTree(from)
	if err != nil {
		return err
	}
	err = n.do(func() error {
		if err := attach(tree, to); err != nil || !readOnly {
			return err
		}
		return unix.Mount("", to, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, "")
	})
	return errors.Join(err, tree.Close())
}

// hides reports whether a path of the test exists, and leads to another file or to none in the namespace.
func (n *namespace) hides(path string) bool {
	outside, err := os.Stat(path)
	if err != nil {
		return false
	}
	var inside os.FileInfo
	err = n.do(func() (err error) {
		inside, err = os.Stat(path)
		return err
	})
	return err != nil || !os.SameFile(inside, outside)
}

// openTree returns a mount of a file or directory that is in no namespace yet.
func openTree(path string) (*os.File, error) {
	fd, err := unix.OpenTree(unix.AT_FDCWD, path, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return nil, &os.PathError{Op: "open_tree", Path: path, Err: err}
	}
	return os.NewFile(uintptr(fd), path), nil
}

// attach mounts a result of openTree at a path, which it creates. Call it only in namespace.do.
func attach(tree *os.File, path string) error {
	info, err := tree.Stat()
	if err != nil {
		return err
	}
	if info.IsDir() {
		err = os.MkdirAll(path, 0o755)
	} else if _, missing := os.Stat(path); missing != nil {
		err = errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, nil, 0o600))
	}
	if err != nil {
		return err
	}
	if err := unix.MoveMount(int(tree.Fd()), "", unix.AT_FDCWD, path, unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_SYMLINKS); err != nil {
		return &os.PathError{Op: "move_mount", Path: path, Err: err}
	}
	// The copy of a shared mount would pass further mounts on to the original.
	return unix.Mount("", path, "", unix.MS_PRIVATE, "")
}
