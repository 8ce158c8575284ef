package mux

import "golang.org/x/sys/unix"

// hungUp reports whether the peer of a socket has closed it.
func hungUp(fd uintptr) bool {
	n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
	return err == nil && n > 0
}
