package filecopy

import "golang.org/x/sys/unix"

// pipeSize is the largest pipe that Linux permits to every user by default.
const pipeSize = 1 << 20

// widen enlarges a pipe, so that its two processes take turns less often.
func widen(fd int) {
	_, _ = unix.FcntlInt(uintptr(fd), unix.F_SETPIPE_SZ, pipeSize) // a small pipe is only slower
}
