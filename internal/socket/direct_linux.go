//go:build !race

package socket

import (
	"io"
	"net"
	"os"
	"syscall"
	"unsafe"
)

// maxCall limits the bytes of one system call, because the garbage collector waits for its end.
const maxCall = 512 << 10

// Direct returns a TCP connection that does not announce its reads and writes to the Go scheduler, and any other
// connection unchanged. Errors, deadlines and concurrent use are those of c.
//
// Package net announces each system call, in case that it blocks. In an idle process, this wakes the monitor thread of
// the runtime, which then polls every 20 µs. Calls on a socket of package net never block.
func Direct(c net.Conn) net.Conn {
	if tcp, ok := c.(*net.TCPConn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			return &direct{tcp, raw}
		}
	}
	return c
}

type direct struct {
	*net.TCPConn
	raw syscall.RawConn
}

// Read implements net.Conn.
func (c *direct) Read(p []byte) (n int, err error) {
	if len(p) == 0 {
		return c.TCPConn.Read(p)
	}
	var errno syscall.Errno
	err = c.raw.Read(func(fd uintptr) bool {
		n, errno = call(syscall.SYS_READ, fd, p)
		return errno != syscall.EAGAIN
	})
	if err == nil && errno == 0 && n == 0 {
		return 0, io.EOF
	}
	return n, c.failure("read", err, errno)
}

// Write implements net.Conn.
func (c *direct) Write(p []byte) (written int, err error) {
	var errno syscall.Errno
	err = c.raw.Write(func(fd uintptr) bool {
		for errno = 0; errno == 0 && written < len(p); {
			var n int
			n, errno = call(syscall.SYS_WRITE, fd, p[written:])
			written += n
		}
		return errno != syscall.EAGAIN
	})
	return written, c.failure("write", err, errno)
}

// call reads or writes once. p is not empty.
func call(trap, fd uintptr, p []byte) (int, syscall.Errno) {
	for {
		n, _, errno := syscall.RawSyscall(trap, fd, uintptr(unsafe.Pointer(&p[0])), uintptr(min(len(p), maxCall)))
		if errno == 0 {
			return int(n), 0
		}
		if errno != syscall.EINTR {
			return 0, errno
		}
	}
}

// failure returns the error of the wait for the socket, or else that of the system call, as package net reports it.
func (c *direct) failure(op string, wait error, errno syscall.Errno) error {
	if e, ok := wait.(*net.OpError); ok {
		e.Op = op
	}
	if wait != nil || errno == 0 {
		return wait
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: os.NewSyscallError(op, errno)}
}
