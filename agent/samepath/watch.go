package samepath

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// pollInterval applies where inotify is unavailable or misses a change, such as one by another NFS client.
const pollInterval = time.Second

// Mount is the project mount of a running job. It is not safe for concurrent use.
type Mount struct {
	// ReadOnly lists the covered directories in which the account could otherwise create entries.
	ReadOnly []string

	plan Plan
	// The mount is intact while path, resolved in root, leads to target.
	path         string
	root, target *os.File
	claims       claims
	outside      []mountedVolume // must also stay in place
	joined       []*Mount        // see Join

	// These are for Remount, and unset for a container.
	namespace *os.File
	account   *syscall.Credential
	env       []string
	remounts  int
}

// Join combines two mount points of a container, to be watched and closed together. Either may be nil.
func Join(m, other *Mount) *Mount {
	if m == nil || other == nil {
		return cmp.Or(m, other)
	}
	m.joined = append(m.joined, other)
	return m
}

// Close releases the mount point after the job has ended.
func (m *Mount) Close() {
	for _, other := range m.joined {
		other.Close()
	}
	m.closeFiles()
	m.plan.RemoveLeftovers()
}

func (m *Mount) closeFiles() {
	closeAll(m.root, m.target, m.namespace)
	closeAll(m.claims...)
}

type state int

const (
	intact state = iota
	missing
	replaced
)

// inspect returns the state of the first mount that is not intact, and calls visit before each lookup.
func (m *Mount) inspect(visit func(entry string)) state {
	isReplaced := func(dir string) bool { return errors.Is(checkSame(m.target, dir), fs.ErrNotExist) }
	result := m.inspectPath(m.path, isReplaced, visit)
	for _, v := range m.outside {
		result = cmp.Or(result, m.inspectPath(v.Point, v.isReplacedAt, visit))
	}
	for _, other := range m.joined {
		result = cmp.Or(result, other.inspect(visit))
	}
	return result
}

// inspectPath resolves a path as the job would. An error that proves nothing, such as an I/O error,
// counts as intact.
func (m *Mount) inspectPath(path string, isReplaced func(dir string) bool, visit func(entry string)) state {
	result := intact
	root := fdPath(m.root)
	_ = m.plan.AsAccount(func() error {
		dir, err := walk(root, path, func(entry, _ string) error {
			visit(root + entry)
			return nil
		})
		switch {
		case errors.Is(err, fs.ErrNotExist):
			result = missing
		case errors.Is(err, unix.ENOTDIR), err == nil && isReplaced(root+dir):
			result = replaced
		}
		return nil
	})
	return result
}

func (m *Mount) state() state { return m.inspect(func(string) {}) }

// IsLost reports whether the path no longer leads to the job's directory, or an outside path to its volume.
func (m *Mount) IsLost() bool { return m.state() != intact }

// AwaitLoss returns true as soon as the mount is lost, or false when ctx ends.
func (m *Mount) AwaitLoss(ctx context.Context) bool {
	fd := -1
	_ = m.plan.AsAccount(func() (err error) { // counts against the account's inotify limit, not root's
		fd, err = unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
		return err
	})
	events := os.NewFile(uintptr(fd), "inotify") // nil after an error
	// Closing takes the kernel several milliseconds, during which the job would keep running.
	defer func() { go closeAll(events) }()
	defer context.AfterFunc(ctx, func() { _ = events.SetReadDeadline(time.Now()) })()
	for ctx.Err() == nil {
		var names []string
		watch := func(entry string) {
			names = append(names, filepath.Base(entry))
			_, _ = unix.InotifyAddWatch(fd, filepath.Dir(entry), unix.IN_DELETE|unix.IN_MOVE) // or else poll
		}
		if m.inspect(watch) != intact {
			return true
		}
		awaitEvent(ctx, events, names)
	}
	return false
}

// awaitEvent waits up to pollInterval for an event that mentions one of the names.
func awaitEvent(ctx context.Context, events *os.File, names []string) {
	if events.SetReadDeadline(time.Now().Add(pollInterval)) != nil {
		sleep(ctx, pollInterval)
		return
	}
	buf := make([]byte, 4096)
	for ctx.Err() == nil {
		n, err := events.Read(buf)
		isMentioned := func(name string) bool { return bytes.Contains(buf[:n], []byte(name+"\x00")) }
		if err != nil || slices.ContainsFunc(names, isMentioned) {
			return
		}
	}
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
