package workdir

import (
	"context"
	"errors"
	"io/fs"
	"iter"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"rcd/internal/files/bundle"
)

// A job can change its directory at any time, for example by replacing a file with a symlink to a
// private file. The agent therefore reads as the job's user, opens one path component at a time,
// and never follows symlinks.

const (
	dirFlags = unix.O_RDONLY | unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC
	// batch is how many entries asUser passes between goroutines at a time.
	batch = 256
)

// node is an entry that walk has found. It is valid during the call that receives it.
type node struct {
	path   string // slash-separated, relative to the walk's root
	parent int    // file descriptor of the parent directory
	name   string
	stat   unix.Stat_t
}

func (n *node) isDir() bool { return n.stat.Mode&unix.S_IFMT == unix.S_IFDIR }

// visitor receives the entries of walk.
type visitor interface {
	// enter reports whether to visit a directory's contents. If so, leave is called after them.
	enter(n *node) (descend bool, err error)
	leave(n *node) error
}

// walk visits the entries below dir in the order of bundle.ComparePaths. It skips those that vanish meanwhile.
func walk(ctx context.Context, dir string, v visitor) error {
	fd, err := openAt(unix.AT_FDCWD, dir, dirFlags)
	if err != nil {
		return &fs.PathError{Op: "open", Path: dir, Err: err}
	}
	return walkOpen(ctx, fd, "", v)
}

// walkOpen visits the entries of the open directory fd, and closes it.
func walkOpen(ctx context.Context, fd int, prefix string, v visitor) error {
	f := os.NewFile(uintptr(fd), prefix)
	defer func() { _ = f.Close() }()
	names, err := f.Readdirnames(-1)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	slices.Sort(names)
	n := &node{parent: fd}
	for _, name := range names {
		if err := ctx.Err(); err != nil {
			return err
		}
		n.path, n.name = prefix+name, name
		if err := visit(ctx, n, v); err != nil {
			return err
		}
	}
	return nil
}

func visit(ctx context.Context, n *node, v visitor) error {
	if err := unix.Fstatat(n.parent, n.name, &n.stat, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return n.failure("stat", err)
	}
	if len(n.path) > bundle.MaxPath {
		return n.failure("stat", unix.ENAMETOOLONG)
	}
	descend, err := v.enter(n)
	if err != nil || !descend {
		return err
	}
	fd, err := openAt(n.parent, n.name, dirFlags)
	if err == nil {
		err = walkOpen(ctx, fd, n.path+"/", v)
	} else {
		err = n.failure("open", err)
	}
	if err != nil {
		return err
	}
	return v.leave(n)
}

// failure adds the node's path to a system call error. It returns nil if the entry has vanished.
func (n *node) failure(op string, err error) error {
	if isGone(err) {
		return nil
	}
	return &fs.PathError{Op: op, Path: n.path, Err: err}
}

// isGone reports whether err means that a path was deleted, or replaced by a symlink or
// non-directory.
func isGone(err error) bool {
	return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP)
}

func openAt(parent int, name string, flags int) (int, error) {
	for {
		if fd, err := unix.Openat(parent, name, flags, 0); !errors.Is(err, unix.EINTR) {
			return fd, err
		}
	}
}

// asUser yields the items that produce emits, followed by its error, if any. produce runs with the
// permissions of dir's owner, while the caller's loop body keeps the agent's.
func asUser[T any](ctx context.Context, dir string, produce func(ctx context.Context, emit func(T)) error) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var none T
		user, err := userOf(dir)
		if err != nil {
			yield(none, err)
			return
		}
		ctx, cancel := context.WithCancel(ctx)
		batches := make(chan []T, 1)
		defer func() {
			cancel()
			for range batches { // drain until the goroutine exits
			}
		}()
		go func() {
			defer close(batches)
			var next []T
			err = user.Do(func() error {
				return produce(ctx, func(item T) {
					if next = append(next, item); len(next) == batch {
						batches <- next
						next = nil
					}
				})
			})
			batches <- next
		}()
		for items := range batches {
			for _, item := range items {
				if !yield(item, nil) {
					return
				}
			}
		}
		if err != nil {
			yield(none, err)
		}
	}
}
