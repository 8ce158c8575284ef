package filecopy

import "golang.org/x/sys/unix"

// pipeSize is Linux's default maximum pipe buffer size for unprivileged users.
const pipeSize = 1 << 20

// widen enlarges a pipe's buffer to reduce context switches.
func widen(fd int) {
	_, _ = unix.FcntlInt(uintptr(fd), unix.F_SETPIPE_SZ, pipeSize) // a small pipe is only slower
}
