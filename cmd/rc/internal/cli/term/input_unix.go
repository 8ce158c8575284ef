//go:build unix

package term

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// Input reads stdin so that a context can end a read.
type Input struct {
	fd     int
	ownsFD bool
	wake   [2]int // a pipe that ends a blocked read
}

// OpenInput opens stdin.
func OpenInput() (*Input, error) {
	i := &Input{fd: int(os.Stdin.Fd())}
	if err := unix.Pipe(i.wake[:]); err != nil {
		return nil, fmt.Errorf("create pipe: %w", err)
	}
	unix.CloseOnExec(i.wake[0])
	unix.CloseOnExec(i.wake[1])
	return i, nil
}

func (i *Input) Close() {
	if i.ownsFD {
		_ = unix.Close(i.fd)
	}
	_ = unix.Close(i.wake[0])
	_ = unix.Close(i.wake[1])
}

// Read returns the next bytes, or the cause of ctx soon after it ends. io.EOF means
// the end of stdin, or that the terminal was closed.
func (i *Input) Read(ctx context.Context, p []byte) (int, error) {
	woken := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(woken)
		_, _ = unix.Write(i.wake[1], []byte{0})
	})
	defer func() {
		if !stop() {
			<-woken // the descriptor of the pipe may be reused after close
		}
	}()
	for {
		// poll of macOS does not support terminals.
		var ready unix.FdSet
		ready.Set(i.fd)
		ready.Set(i.wake[0])
		if _, err := unix.Select(max(i.fd, i.wake[0])+1, &ready, nil, nil, nil); err != nil {
			if errors.Is(err, unix.EINTR) {
				continue
			}
			return 0, fmt.Errorf("wait for stdin: %w", err)
		}
		if ctx.Err() != nil {
			return 0, context.Cause(ctx)
		}
		if ready.IsSet(i.wake[0]) { // it has ended an earlier read
			_, _ = unix.Read(i.wake[0], make([]byte, 1))
		}
		if !ready.IsSet(i.fd) {
			continue
		}
		n, err := unix.Read(i.fd, p)
		switch {
		case errors.Is(err, unix.EINTR), errors.Is(err, unix.EAGAIN):
		case n <= 0:
			return 0, io.EOF
		default:
			return n, nil
		}
	}
}

// StdinIsData reports whether stdin can be forwarded to a job. It returns false for a
// terminal and for /dev/null, which Go also opens if stdin is closed.
func StdinIsData() bool {
	var stdin, null unix.Stat_t
	if unix.Fstat(int(os.Stdin.Fd()), &stdin) != nil || IsTerminal(int(os.Stdin.Fd())) {
		return false
	}
	return unix.Stat(os.DevNull, &null) != nil || stdin.Mode&unix.S_IFMT != unix.S_IFCHR || stdin.Rdev != null.Rdev
}

// StdinUnread reports whether stdin has unread bytes now.
func StdinUnread() bool {
	countUnread := uint(0x4004667f) // FIONREAD of the BSDs and macOS
	if runtime.GOOS == "linux" {
		countUnread = 0x541b
	}
	n, err := unix.IoctlGetInt(int(os.Stdin.Fd()), countUnread)
	return err == nil && n != 0
}

// StdinOpen reports whether stdin is open but has no data yet, such as a pipe from a
// download. Data may never arrive.
func StdinOpen() bool {
	n, err := unix.Poll([]unix.PollFd{{Fd: int32(os.Stdin.Fd()), Events: unix.POLLIN}}, 0)
	return err == nil && n == 0
}
