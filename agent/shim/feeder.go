package shim

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/net/backlog"
	"rcd/model"
)

// feederBuffer is how much input the shim buffers for the process. It is larger than a pipe, so
// that the process does not have to wait for the next input.
const feederBuffer = 256 << 10

// bulkBuffer replaces feederBuffer for a copy. It has room for several times rawChunk, so that the
// agent does not wait for each one.
const bulkBuffer = 1 << 20

// feeder is the input of a job in its shim. It accepts each byte once from the current writer, and
// one goroutine writes them to the process.
type feeder struct {
	terminal bool
	bulk     bool // the job is a copy
	log      *slog.Logger
	wake     int // an eventfd for the goroutine

	mu       sync.Mutex
	writer   uint64        // guarded by mu; the highest number so far
	accepted int64         // guarded by mu; offset of the next byte to receive
	wrote    bool          // guarded by mu; some input was written
	buf      backlog.Bytes // guarded by mu; accepted and not written yet, at most capacity
	ended    bool          // guarded by mu; the writer has closed the input
	gone     bool          // guarded by mu; the process does not read it any more
	size     Size          // guarded by mu; of the terminal
	changed  chan struct{} // guarded by mu; closed and replaced at each change
	fd       int           // guarded by mu; -1 before the job runs and after close
	done     chan struct{} // nil before the job runs
}

func newFeeder(spec Spec, log *slog.Logger) (*feeder, error) {
	wake, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("prepare input: %w", err)
	}
	return &feeder{
		terminal: spec.hasTerminal(), bulk: spec.Kind == model.KindCopy,
		log: log, wake: wake, size: sizeOf(spec.Env), changed: make(chan struct{}), fd: -1,
	}, nil
}

// capacity returns the limit of buf.
func (f *feeder) capacity() int {
	if f.bulk {
		return bulkBuffer
	}
	return feederBuffer
}

// change notifies waiting goroutines. The caller holds mu.
func (f *feeder) change() {
	close(f.changed)
	f.changed = make(chan struct{})
}

// notify wakes the goroutine that writes.
func (f *feeder) notify() {
	_, _ = unix.Write(f.wake, []byte{1, 0, 0, 0, 0, 0, 0, 0}) // fails only if the counter overflows
}

// open registers a writer. A higher number than all before takes over the input.
func (f *feeder) open(writer uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.writer = max(f.writer, writer)
	f.change()
}

// state returns the state of the input for a writer, and a channel that is closed when it changes.
func (f *feeder) state(writer uint64) (inputStateBody, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := inputStateBody{
		Writer: f.writer, Accepted: f.accepted, Written: f.accepted - int64(f.buf.Len()), Ended: f.ended,
	}
	s.Limit, s.Raw = s.Written+int64(f.capacity()), f.bulk
	switch {
	case writer < f.writer:
		s.Code = inputTaken
	case f.gone:
		s.Code = inputGone
	}
	return s, f.changed
}

// take appends new data to the input. It skips bytes that were accepted before, and ignores data of
// a writer that was replaced; state reports that. It returns false if the data leaves a gap or
// exceeds the limit.
func (f *feeder) take(writer uint64, offset int64, data []byte) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	defer f.change()
	if writer < f.writer || f.gone {
		return true
	}
	if offset < 0 || offset > f.accepted {
		return false
	}
	known := f.accepted - offset
	if known >= int64(len(data)) {
		return true
	}
	data = data[known:]
	if f.ended || f.buf.Len()+len(data) > f.capacity() {
		return false
	}
	f.accepted += int64(len(data))
	if f.bulk && f.fd >= 0 && f.buf.Len() == 0 { // run writes only from buf
		if n, err := unix.Write(f.fd, data); err == nil { // run handles a full or closed pipe
			data, f.wrote = data[n:], true
		}
	}
	if len(data) > 0 {
		f.buf.Add(data)
		f.notify()
	}
	return true
}

// end marks the end of the input at offset. It has no effect on a terminal, where the user types
// the end as a control character.
func (f *feeder) end(writer uint64, offset int64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if writer < f.writer || f.terminal {
		return true
	}
	if offset != f.accepted {
		return false
	}
	f.ended = true
	f.change()
	f.notify()
	return true
}

// resize sets the size of the terminal, also before the job runs.
func (f *feeder) resize(writer uint64, size Size) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if writer < f.writer || !f.terminal || size.Cols == 0 || size.Rows == 0 {
		return
	}
	f.size = size
	if f.fd >= 0 {
		f.applySize()
	}
}

// applySize sets the size of the terminal. The caller holds mu.
func (f *feeder) applySize() {
	if err := setSize(f.fd, f.size); err != nil {
		f.log.Warn("failed to resize the terminal", "err", err)
	}
}

func (f *feeder) sizeNow() Size {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.size
}

// start starts to write to a running job. The feeder closes fd.
func (f *feeder) start(fd int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fd, f.done = fd, make(chan struct{})
	if f.terminal {
		f.applySize() // it may have changed since the terminal was opened
	}
	go f.run(fd, f.done)
}

// stop discards the remaining input and ends the goroutine. It must be called once.
func (f *feeder) stop() {
	f.mu.Lock()
	f.gone = true
	f.change()
	done := f.done
	f.mu.Unlock()
	f.notify()
	if done != nil {
		<-done
	}
}

// run writes until the input ends or the process closes it.
func (f *feeder) run(fd int, done chan<- struct{}) {
	defer close(done)
	defer f.close()
	for {
		chunk, more := f.pending()
		if !more {
			return
		}
		fds := []unix.PollFd{{Fd: int32(f.wake), Events: unix.POLLIN}, {Fd: int32(fd), Events: unix.POLLOUT}}
		if len(chunk) == 0 {
			fds = fds[:1]
		}
		if _, err := unix.Poll(fds, -1); err != nil {
			if !errors.Is(err, unix.EINTR) {
				time.Sleep(10 * time.Millisecond) // ENOMEM
			}
			continue
		}
		if fds[0].Revents != 0 {
			_, _ = unix.Read(f.wake, make([]byte, 8))
		}
		if len(fds) < 2 || fds[1].Revents == 0 {
			continue
		}
		n, err := unix.Write(fd, chunk)
		switch {
		case err == nil:
			f.written(n)
		case !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR):
			f.lose() // the process has closed it
			return
		}
	}
}

// pending returns the data to write next, and false if the input has ended.
func (f *feeder) pending() ([]byte, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.buf.From(0, feederBuffer), !f.gone && (f.buf.Len() > 0 || !f.ended)
}

// hasWritten reports whether the job has received input.
func (f *feeder) hasWritten() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.wrote
}

// hasAccepted reports whether input has arrived, which the job may not have yet.
func (f *feeder) hasAccepted() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.accepted > 0
}

func (f *feeder) written(n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.wrote = true
	f.buf.Drop(n)
	f.change()
}

func (f *feeder) lose() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.gone = true
	f.change()
}

// close closes the shim's side. A process that reads from a pipe gets the end of the input.
func (f *feeder) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	shut(&f.fd)
}
