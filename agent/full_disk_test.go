package agent

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/agent/state"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

// fill uses up all space of a disk.
func fill(t *testing.T, dir string) {
	t.Helper()
	file, err := os.Create(filepath.Join(dir, "filling"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for err == nil {
		_, err = file.Write(make([]byte, 4<<10))
	}
	if !errors.Is(err, unix.ENOSPC) {
		t.Fatal(err)
	}
}

func (c *control) helloAt(t *testing.T, n int) (h wire.Hello) {
	t.Helper()
	await.True(t, "another hello", func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.hellos) > n {
			h = c.hellos[n]
		}
		return len(c.hellos) > n
	})
	return h
}

// On a full disk no job can start, but an agent can start and supervise the running jobs.
func TestAnAgentStartsOnAFullDisk(t *testing.T) {
	c := newControl(t)
	config := testConfig(t.TempDir(), c)
	if err := unix.Mount("tmpfs", config.DataDir, "tmpfs", 0, "size=1m"); err != nil {
		t.Skip("no small disk can be mounted here: ", err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(config.DataDir, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() { // before that, and after the agents
		_ = os.Remove(filepath.Join(config.DataDir, "filling"))
		if err := Drain(context.Background(), config.DataDir, nil); err != nil {
			t.Error(err)
		}
	})
	first := startAgent(t, config)
	c.want(1, nil, sh("until [ -e "+filepath.Join(config.DataDir, "go")+" ]; do sleep 0.01; done; exit 7")...)
	await.True(t, "running", func() bool { return c.isRunning(1) })
	first.stop()
	// The state after an agent was killed between fence and spec.
	boot, err := proc.BootID()
	if err != nil {
		t.Fatal(err)
	}
	s, _, _, err := state.Open(config.DataDir, boot)
	if err == nil {
		_, err = s.Begin([]string{"gpu1"}, state.Claim{Lease: 11})
	}
	if err == nil {
		err = os.MkdirAll(filepath.Join(config.DataDir, jobsDir, "2-11"), 0o700)
	}
	if err != nil {
		t.Fatal(err)
	}
	fill(t, config.DataDir)
	startAgent(t, config)
	if h := c.helloAt(t, 1); len(h.Jobs) != 1 || h.Devices[1].Begun != 10 {
		t.Errorf("hello %+v", h)
	}
	if err := os.Remove(filepath.Join(config.DataDir, "filling")); err != nil {
		t.Fatal(err)
	}
	executableFile(t, filepath.Join(config.DataDir, "go"), "")
	if o := c.outcome(t, 1); o.ExitCode == nil || *o.ExitCode != 7 {
		t.Errorf("outcome %+v", o)
	}
}

func TestAJobCanBeKilledBeforeItsStartOnAFullDisk(t *testing.T) {
	config := testConfig(t.TempDir(), newControl(t))
	if err := unix.Mount("tmpfs", config.DataDir, "tmpfs", 0, "size=1m"); err != nil {
		t.Skip("no small disk can be mounted here: ", err)
	}
	t.Cleanup(func() { _ = unix.Unmount(config.DataDir, unix.MNT_DETACH) })
	a := newTestAgent(t, config)
	fill(t, config.DataDir)
	start := order(wire.OrderStart, 1, 5, "true")
	kill := start
	kill.Kind = wire.OrderKill
	if ack := a.Order(t.Context(), kill); ack.Code != "" {
		t.Fatalf("ack %+v", ack)
	}
	if o := a.awaitOutcome(t, key{1, 5}); o.End != model.EndKilled || a.state.Begun("gpu0") != 5 {
		t.Errorf("outcome %+v with the fence at %d, want a kill and 5", o, a.state.Begun("gpu0"))
	}
}
