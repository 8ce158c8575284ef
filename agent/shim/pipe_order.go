package shim

import (
	"slices"

	"golang.org/x/sys/unix"
)

// pipeOrder records which of a job's two pipes became ready first. poll does not report that, but an
// edge-triggered epoll lists its events in the order in which they happened. A nil *pipeOrder has no
// order. It is not safe for concurrent use.
type pipeOrder struct {
	epoll int
	queue []int // the pipes with unread output, oldest first; 0 is stdout, 1 is stderr
}

// watchPipeOrder must be called before the job can write. It returns nil if the kernel refuses, because
// the order is no reason to fail a job.
func watchPipeOrder(stdout, stderr int) *pipeOrder {
	epoll, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil
	}
	a := &pipeOrder{epoll: epoll}
	for i, fd := range []int{stdout, stderr} {
		event := unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLET, Fd: int32(i)}
		if unix.EpollCtl(epoll, unix.EPOLL_CTL_ADD, fd, &event) != nil {
			a.close()
			return nil
		}
	}
	return a
}

// first returns the pipe to read first if both are ready.
func (a *pipeOrder) first() int {
	if a == nil {
		return 0
	}
	a.collect()
	switch len(a.queue) {
	case 0:
		return 0
	case 1:
		return 1 - a.queue[0] // the other one has output that its last read left behind
	}
	return a.queue[0]
}

// consumed records that a pipe has just been read. The kernel then drops its event, whose old
// position the next output would otherwise inherit.
func (a *pipeOrder) consumed(pipe int) {
	if a != nil {
		a.queue = slices.DeleteFunc(a.queue, func(queued int) bool { return queued == pipe })
		a.collect()
	}
}

// collect appends the pipes that have become ready to the queue.
func (a *pipeOrder) collect() {
	var events [2]unix.EpollEvent
	n, _ := unix.EpollWait(a.epoll, events[:], 0) // after an error, only the order is lost
	for _, event := range events[:max(n, 0)] {
		if pipe := int(event.Fd); !slices.Contains(a.queue, pipe) {
			a.queue = append(a.queue, pipe)
		}
	}
}

// close releases the epoll instance. It can be repeated.
func (a *pipeOrder) close() {
	if a != nil {
		shut(&a.epoll)
	}
}
