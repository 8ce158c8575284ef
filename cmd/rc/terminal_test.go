package main

import (
	"bytes"
	"context"
	"math/rand/v2"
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
	defer zero.Close()
	for range 500 {
		i, err := openInput()
		if err != nil {
			t.Fatal(err)
		}
		i.fd = int(zero.Fd())
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if n, err := i.read(ctx, make([]byte, 8)); n != 0 || err == nil {
			t.Fatalf("%d bytes, %v", n, err)
		}
		fds := []unix.PollFd{{Fd: int32(i.wake[0]), Events: unix.POLLIN}}
		if n, err := unix.Poll(fds, 0); n != 1 || err != nil {
			t.Fatalf("the read has ended, and its pipe has yet to be written to (%v)", err)
		}
		i.close()
	}
}

func TestRunSendsStdinAndStoresTheOutput(t *testing.T) {
	t.Parallel()
	data := make([]byte, 3<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	p := startable(t, "run", "-d", "box:gpu0", "--", "cat", "exit:7")
	var out, stored bytes.Buffer
	p.Stdin, p.Stdout = bytes.NewReader(data), &out
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	if code := p.exit(t); code != 7 || !bytes.Equal(out.Bytes(), data) {
		t.Fatalf("exit code %d, %d of %d bytes, stderr %s", code, out.Len(), len(data), &p.stderr)
	}
	logs := startable(t, "logs", "j-1")
	logs.Env, logs.Stdout = p.Env, &stored
	if err := logs.Run(); err != nil || !bytes.Equal(stored.Bytes(), data) {
		t.Errorf("rc logs: %v, %d bytes, stderr %s", err, stored.Len(), &logs.stderr)
	}
}

// CI systems start rc with a pipe that stays open without data.
func TestRunEndsWithItsJobIfStdinStaysOpen(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{{"--", "out:x", "exit:5"}, {"--detach", "--", "out:x"}} {
		p := startable(t, append([]string{"run", "-d", "box:gpu0"}, args...)...)
		if _, err := p.StdinPipe(); err != nil { // closed only by Wait
			t.Fatal(err)
		}
		if err := p.Start(); err != nil {
			t.Fatal(err)
		}
		want := 5
		if args[0] == "--detach" {
			want = 0
		}
		if code := p.exit(t); code != want {
			t.Errorf("%q: exit code %d, stderr %s", args, code, &p.stderr)
		}
	}
}
