//go:build unix

package term

import (
	"context"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// The end of a read writes to a pipe. The read must wait for this, because the descriptor can be
// reused after close.
func TestCancelledReadDoesNotWriteToAReusedDescriptor(t *testing.T) {
	zero, err := os.Open("/dev/zero")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = zero.Close() }()
	for range 500 {
		i, err := OpenInput()
		if err != nil {
			t.Fatal(err)
		}
		i.fd = int(zero.Fd())
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if n, err := i.Read(ctx, make([]byte, 8)); n != 0 || err == nil {
			t.Fatalf("%d bytes, %v", n, err)
		}
		fds := []unix.PollFd{{Fd: int32(i.wake[0]), Events: unix.POLLIN}}
		if n, err := unix.Poll(fds, 0); n != 1 || err != nil {
			t.Fatalf("the read has ended, and its pipe has yet to be written to (%v)", err)
		}
		i.Close()
	}
}
