package shim

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/spool"
	"rcd/internal/auth/jobtoken"
	"rcd/internal/auth/mask"
	"rcd/internal/defect"
)

// pumpChunk is the maximum size of one read: the default size of a pipe.
const pumpChunk = 64 << 10

// backlogRetryMS is how often the pump tries to store its backlog while the job prints nothing.
const backlogRetryMS = 1000

// tailSize is how much of the newest output the pump remembers, in bytes. It fits a traceback and
// a launcher's summary.
const tailSize = 16 << 10

// pump reads the job's output and writes it to the spool. It is a single goroutine, so that the
// output has a defined order.
type pump struct {
	writer  *spool.Writer
	backlog *spool.Backlog // for output that may be dropped
	board   *board
	readers *readers // nil if the job does not wait for readers; then its output may be dropped
	lost    func() bool
	log     *slog.Logger

	maxWindow int64     // see readers.limit
	transfer  *transfer // nil unless the output passes through memory

	terminal bool          // a person watches the output, so it must never wait for the disk
	recent   *spool.Recent // of a terminal, once the disk has rejected output; else nil

	exited atomic.Bool // all processes of the job have ended
	killed atomic.Bool // a kill was requested

	failing bool      // the last write to the spool failed
	fullAt  time.Time // when a write last found the disk full
	midLine bool      // the stored output does not end with a newline
	tail    []byte    // the newest output, up to twice tailSize

	began time.Time
	last  atomic.Int64 // time of the last output, or of the end of the last pause, since began
	held  atomic.Bool  // output is being written, or the job is paused because its output is not read

	pipes     [2]int // stdout, stderr; -1 when closed
	pipeOrder *pipeOrder
	// masks remove the tokens of jobs from stored output, which the owner's groups can read. Many
	// scripts print their environment.
	masks [2]jobtoken.Mask
	// secrets remove the secret values of the job from stored output. They may hold back its last bytes.
	secrets  [2]mask.Styled
	keyboard *feeder // nil unless the stored output echoes its input

	mu   sync.Mutex
	stop [2]int // a byte wakes the pump, closing it ends the pump; stop[1] is guarded by mu and -1 after close
	done chan struct{}
}

// newPump returns the pump of a job that does not wait for readers.
func newPump(writer *spool.Writer, b *board, log *slog.Logger) (*pump, error) {
	p := &pump{writer: writer, backlog: spool.NewBacklog(writer), board: b, log: log, done: make(chan struct{})}
	if err := unix.Pipe2(p.stop[:], unix.O_CLOEXEC|unix.O_NONBLOCK); err != nil {
		return nil, fmt.Errorf("make pipe: %w", err)
	}
	return p, nil
}

// holdBack makes the job wait for its readers. lost reports whether the output can never be read.
func (p *pump) holdBack(r *readers, maxWindow int64, lost func() bool) {
	p.readers, p.maxWindow, p.lost = r, maxWindow, lost
	r.onAdvance(p.wake)
}

// hide masks values in stored output.
func (p *pump) hide(values *mask.Set) { p.secrets = [2]mask.Styled{values.Styled(), values.Styled()} }

// start starts to read the streams of a running job.
func (p *pump) start(job streams) {
	p.began, p.pipes = time.Now(), [2]int{job.stdout, job.stderr}
	p.pipeOrder = job.pipeOrder
	go p.run()
}

// idle returns the time since the last output, without pauses.
func (p *pump) idle() time.Duration {
	if p.held.Load() {
		return 0
	}
	return time.Since(p.began) - time.Duration(p.last.Load())
}

// finish reads the remaining output and ends the pump. It must be called once, after all processes
// of the job have ended.
func (p *pump) finish() {
	p.mu.Lock()
	shut(&p.stop[1])
	p.mu.Unlock()
	<-p.done
	_ = unix.Close(p.stop[0])
}

// wake makes the pump check the progress of its readers.
func (p *pump) wake() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stop[1] >= 0 {
		_, _ = unix.Write(p.stop[1], []byte{0}) // if the pipe is full, the pump will wake up anyway
	}
}

// run reads until both pipes have ended, or until finish.
func (p *pump) run() {
	defer close(p.done)
	defer p.pipeOrder.close()
	room := make([]byte, pumpChunk)
	finishing := false // finish was called
	var left [2]int    // how much each pipe can contain that was written before
	for p.pipes[0] >= 0 || p.pipes[1] >= 0 {
		wait, fds := -1, []unix.PollFd{{Fd: int32(p.pipes[0]), Events: unix.POLLIN}, {Fd: int32(p.pipes[1]), Events: unix.POLLIN}}
		if p.backlog.Waiting() {
			wait = backlogRetryMS
		}
		if !finishing {
			fds = append(fds, unix.PollFd{Fd: int32(p.stop[0]), Events: unix.POLLIN})
		} else {
			wait = 0
		}
		// After the end of the job its remaining output is read even without readers.
		if p.hold(!finishing && p.full()) {
			fds[0].Fd, fds[1].Fd = -1, -1
		}
		ready, err := unix.Poll(fds, wait)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			p.log.Error("failed to read output", "err", err) // only ENOMEM is possible
			time.Sleep(10 * time.Millisecond)
			continue
		}
		if finishing && ready == 0 {
			break
		}
		if ready == 0 {
			p.note(p.backlog.Flush())
			p.board.grow(p.length())
			continue
		}
		sizes := p.copyReady(fds[0].Revents != 0, fds[1].Revents != 0, room)
		for i := range p.pipes {
			if fds[i].Revents == 0 {
				continue
			}
			left[i] -= sizes[i]
			if finishing && left[i] <= 0 { // a process outside the job still writes
				p.end(i)
			}
		}
		if len(fds) > 2 && fds[2].Revents != 0 && p.finishRequested() {
			finishing, left = true, [2]int{capacity(p.pipes[0]), capacity(p.pipes[1])}
		}
	}
	p.hold(false)
	for i := range p.pipes {
		p.end(i)
	}
}

// end closes one pipe, and stores the output that is held back. It can be repeated.
func (p *pump) end(i int) {
	shut(&p.pipes[i])
	if rest := p.secrets[i].End(); len(rest) > 0 {
		p.append(i, rest)
		p.board.grow(p.length())
	}
}

// append writes output that may be dropped. It overwrites the tokens of jobs in b.
func (p *pump) append(i int, b []byte) {
	if len(b) > 0 {
		p.masks[i].Apply(b)
		p.appendOrDrop(spool.Stream(i+1), b)
		p.midLine = b[len(b)-1] != '\n'
	}
}

// appendOrDrop passes output to the backlog. From the first write that the disk rejects, a terminal's
// output is also copied to memory. Otherwise, the shell that could free the space would freeze.
func (p *pump) appendOrDrop(stream spool.Stream, b []byte) {
	offset, wasStored := p.writer.Length(), !p.backlog.Waiting()
	rejected := p.backlog.Append(stream, b)
	p.note(rejected)
	var err error
	if p.recent != nil {
		err = p.recent.Append(b)
	} else if p.terminal && wasStored && rejected != nil {
		p.recent, err = spool.NewRecent(offset, b, 2*outputWindow) // more than can be unread
		if err == nil {
			p.board.recent.Store(p.recent.File())
		}
	}
	if err != nil {
		p.log.Error("failed to keep the terminal's output in memory", "err", err)
	}
}

// appendLine adds a message from the shim to the job's stderr. Call it after finish.
func (p *pump) appendLine(line string) {
	if p.midLine {
		line = "\n" + line
	}
	p.append(1, []byte(line+"\n"))
}

// capacity returns how much output the kernel stores for a pipe or terminal at most, in bytes.
func capacity(fd int) int {
	if size, err := unix.FcntlInt(uintptr(fd), unix.F_GETPIPE_SZ, 0); err == nil {
		return size
	}
	return 1 << 20 // more than for a terminal
}

// finishRequested consumes all wake-ups and reports whether finish was called.
func (p *pump) finishRequested() bool {
	var bytes [64]byte
	n, err := unix.Read(p.stop[0], bytes[:])
	return n == 0 && err == nil
}

// full reports whether the unread output has reached its limit.
func (p *pump) full() bool {
	return p.readers != nil && p.length() >= p.readers.limit(p.maxWindow)
}

// length returns the length of the output that readers can get.
func (p *pump) length() int64 {
	if p.transfer != nil {
		return p.transfer.memory.Length()
	}
	if p.recent != nil {
		return max(p.recent.Length(), p.writer.Length())
	}
	return p.writer.Length()
}

// hold sets whether the job is paused, and returns it. Pauses do not count as idle time.
func (p *pump) hold(held bool) bool {
	if p.held.Load() && !held {
		p.last.Store(int64(time.Since(p.began)))
	}
	p.held.Store(held)
	return held
}

// copyReady copies the contents of the pipes that are ready to the spool, in the order in which they became
// ready, and returns their sizes.
func (p *pump) copyReady(stdout, stderr bool, room []byte) (sizes [2]int) {
	var bar []byte
	if stdout && stderr && p.pipeOrder.first() == 1 {
		b := p.read(1, room)
		at := newBarAt(b)
		sizes[1], bar, stderr = len(b), bytes.Clone(b[at:]), false
		p.write(1, b[:at])
	}
	for i, ready := range [2]bool{stdout, stderr} {
		if ready {
			b := p.read(i, room)
			sizes[i] = len(b)
			p.write(i, b)
		}
	}
	p.write(1, bar)
	return sizes
}

// newBarAt returns where a progress bar begins after the last complete line of b, or len(b). A training loop
// ends a bar, prints its result and begins the next bar, often before the pump gets a CPU. The pipes do not
// show where in b the result belongs, but it is hardly ever inside the new bar.
func newBarAt(b []byte) int {
	if at := bytes.LastIndexByte(b, '\n') + 1; at > 0 && at < len(b) && b[at] == '\r' {
		return at
	}
	return len(b)
}

// read returns the contents of one pipe, in room. A terminal without open files ends with EIO.
func (p *pump) read(i int, room []byte) []byte {
	n, err := unix.Read(p.pipes[i], room)
	if errors.Is(err, unix.EINTR) || errors.Is(err, unix.EAGAIN) {
		return nil
	}
	if n <= 0 {
		p.end(i)
		return nil
	}
	p.pipeOrder.consumed(i)
	return room[:n]
}

// write adds output of one pipe to the spool.
func (p *pump) write(i int, b []byte) {
	if len(b) == 0 {
		return
	}
	p.hold(true) // until the next poll
	p.remember(b)
	switch {
	case p.readers != nil && p.terminal:
		p.writer.Keep(p.readers.at())
		p.appendOrDrop(spool.Stream(i+1), b)
	case p.readers != nil:
		p.store(spool.Stream(i+1), b)
	default:
		if defect.Output && p.last.Load() > 0 {
			return
		}
		if p.keyboard != nil && p.keyboard.hasAccepted() { // the output is private by now
			p.secrets[i].Echoes()
		}
		p.append(i, p.secrets[i].Next(b))
	}
	p.board.grow(p.length())
}

// remember appends b to p.tail.
func (p *pump) remember(b []byte) {
	if len(p.tail) > tailSize {
		p.tail = p.tail[:copy(p.tail, p.tail[len(p.tail)-tailSize:])]
	}
	p.tail = append(p.tail, b[max(len(b)-tailSize, 0):]...)
}

// store writes output that must not be dropped. While the disk rejects it, the job is paused. The job
// can end nevertheless if the rest fits into the backlog. Output is dropped only after a kill, or if it
// can never be read.
func (p *pump) store(stream spool.Stream, b []byte) {
	p.writer.Keep(p.readers.at())
	for {
		n, err := p.offer(stream, b)
		p.note(err)
		b = b[n:]
		switch {
		case len(b) == 0:
			return
		case p.transfer != nil: // the host is out of memory, and the spool lacks what precedes b
			if p.exited.Load() && p.killed.Load() {
				p.transfer.memory.Lose(len(b))
				return
			}
		case p.lost():
			_ = p.writer.Append(stream, b)
			return
		case p.exited.Load() && (p.killed.Load() || p.backlog.Fits(len(b))):
			p.note(p.backlog.Append(stream, b))
			return
		}
		time.Sleep(storePause)
	}
}

// offer stores as much of b as is possible now, and returns that number of bytes.
func (p *pump) offer(stream spool.Stream, b []byte) (int, error) {
	if p.transfer != nil {
		return p.transfer.offer(stream, b, p.readers.at())
	}
	if err := p.backlog.Flush(); err != nil {
		return 0, err
	}
	return p.writer.Offer(stream, b)
}

// note logs when the spool starts to reject writes and when it accepts them again. A full disk
// rejects thousands of writes.
func (p *pump) note(err error) {
	if errors.Is(err, unix.ENOSPC) {
		p.fullAt = time.Now()
	}
	if failing := err != nil; failing != p.failing {
		p.failing = failing
		p.log.Warn("writing output to the spool", "failing", failing, "offset", p.writer.Length(), "err", err)
	}
}
