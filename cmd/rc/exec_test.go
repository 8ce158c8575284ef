package main

import (
	"bytes"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"rcd/cmd/rc/internal/cli/failure"
)

// inHold starts rc exec in a hold.
func inHold(t *testing.T, args ...string) *process {
	t.Helper()
	p := startable(t, append([]string{"exec", "j-1"}, args...)...)
	hold := startable(t, "hold", "box:gpu0", "--ttl", "1h", "--reason", "test", "--detach")
	hold.Env = p.Env
	if err := hold.Run(); err != nil {
		t.Fatalf("%v, stderr %s", err, &hold.stderr)
	}
	return p
}

// wantJob checks the state of the job, and that the hold continues.
func (p *process) wantJob(t *testing.T, state string) {
	t.Helper()
	p.controller.mu.Lock()
	defer p.controller.mu.Unlock()
	if hold, job := p.controller.jobs[0], p.controller.jobs[1]; hold.State != "running" || job.State != state {
		t.Errorf("the hold is %s and the job %s, want it %s", hold.State, job.State, state)
	}
}

func TestInterruptOfExecStopsItsCommandAndKeepsTheHold(t *testing.T) {
	t.Parallel()
	for _, pipe := range []bool{false, true} {
		p := inHold(t, "--", "out:x", "hang")
		if pipe {
			if _, err := p.StdinPipe(); err != nil {
				t.Fatal(err)
			}
		}
		if err := p.Start(); err != nil {
			t.Fatal(err)
		}
		p.awaits(t, &p.controller.hanging)
		p.interrupt(t, "rc: interrupted; job j-2: killed: cancelled; hold j-1 continues\n")
		p.wantJob(t, "killed")
	}
}

func TestInterruptWhileTheHoldIsQueuedSubmitsNothing(t *testing.T) {
	t.Parallel()
	p := startable(t, "exec", "j-1", "--", "true")
	hold := startable(t, "hold", "box:gpu0", "--ttl", "1h", "--reason", "queue:0", "--detach")
	hold.Env = p.Env
	if err := hold.Run(); err != nil {
		t.Fatal(err)
	}
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	p.until(t, func() bool { return secondLook(p.controller) > 0 }) // the first one finds the hold
	p.interrupt(t, "rc: interrupted; nothing was submitted, hold j-1 continues\n")
	if n := len(p.controller.jobs); n != 1 {
		t.Errorf("%d jobs", n)
	}
}

// Shells, services and other programs often start rc with a pipe that stays open without data.
func TestExecEndsWithItsCommandIfStdinStaysOpen(t *testing.T) {
	t.Parallel()
	p := inHold(t, "--", "out:x", "exit:5")
	if _, err := p.StdinPipe(); err != nil { // closed only by Wait
		t.Fatal(err)
	}
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	if code := p.exit(t); code != 5 {
		t.Fatalf("exit code %d, stderr %s", code, &p.stderr)
	}
}

func TestExecTransfersEveryByte(t *testing.T) {
	t.Parallel()
	data := make([]byte, 3<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	p := inHold(t, "--", "cat", "exit:7")
	var out bytes.Buffer
	p.Stdin, p.Stdout = bytes.NewReader(data), &out
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	if code := p.exit(t); code != 7 || !bytes.Equal(out.Bytes(), data) || p.stderr.Len() > 0 {
		t.Fatalf("exit code %d, %d of %d bytes, stderr %s", code, out.Len(), len(data), &p.stderr)
	}
}

func TestExecStopsItsCommandIfStdoutIsClosed(t *testing.T) {
	t.Parallel()
	p := inHold(t, "--", "flood:4194304", "hang")
	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	p.Stdout = write
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	write.Close()
	if _, err := io.ReadFull(read, make([]byte, 16)); err != nil {
		t.Fatal(err)
	}
	read.Close()
	if code := p.exit(t); code != failure.ExitFailed || !strings.Contains(p.stderr.String(), "stdout was closed; job j-2: killed") {
		t.Fatalf("exit code %d, stderr %s", code, &p.stderr)
	}
	p.wantJob(t, "killed")
}
