package setupenv

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

var errOverflow = errors.New("the kernel has dropped events")

// watcher records which files of some directories any process opens.
type watcher struct {
	events *os.File
	fd     int
	dirs   map[int32]string // by watch descriptor
	done   chan struct{}    // closed when the goroutine has ended; it owns the fields below until then
	opened map[string]bool
	err    error
}

// watch begins to watch directories below top. A failure is the error of stop.
func watch(top string, dirs map[string]bool) *watcher {
	w := &watcher{dirs: map[int32]string{}, opened: map[string]bool{}, done: make(chan struct{})}
	if w.fd, w.err = unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK); w.err != nil {
		return w
	}
	w.events = os.NewFile(uintptr(w.fd), "inotify")
	for dir := range dirs {
		id, err := unix.InotifyAddWatch(w.fd, filepath.Join(top, dir), unix.IN_OPEN|unix.IN_ONLYDIR)
		if errors.Is(err, unix.ENOSPC) {
			err = errors.New("the limit fs.inotify.max_user_watches is reached")
		}
		if err != nil {
			w.err = err
			break
		}
		w.dirs[int32(id)] = dir
	}
	go func() {
		defer close(w.done)
		w.readAll(w.events.Read)
	}()
	return w
}

// readAll handles events until read fails.
func (w *watcher) readAll(read func([]byte) (int, error)) {
	buffer := make([]byte, 64<<10)
	for {
		n, err := read(buffer)
		if err != nil {
			return
		}
		for rest := buffer[:n]; len(rest) > 0; {
			id, mask := int32(binary.NativeEndian.Uint32(rest)), binary.NativeEndian.Uint32(rest[4:])
			end := unix.SizeofInotifyEvent + binary.NativeEndian.Uint32(rest[12:])
			if mask&unix.IN_Q_OVERFLOW != 0 {
				w.err = errOverflow
			}
			w.opened[path.Join(w.dirs[id], string(bytes.TrimRight(rest[unix.SizeofInotifyEvent:end], "\x00")))] = true
			rest = rest[end:]
		}
	}
}

// stop returns the paths that were opened, from the top, or why they are not known.
func (w *watcher) stop() (map[string]bool, error) {
	if w.events == nil {
		return nil, w.err
	}
	_ = w.events.SetReadDeadline(time.Now()) // it is in the poller
	<-w.done
	w.readAll(func(p []byte) (int, error) { return unix.Read(w.fd, p) })
	_ = w.events.Close()
	if w.err != nil {
		return nil, w.err
	}
	return w.opened, nil
}
