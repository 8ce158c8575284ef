package shim

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	poll "rcd/internal/testing/await"
	"rcd/internal/testing/exe"
	"rcd/model"
)

func standby(t *testing.T, exec string) *Standby {
	t.Helper()
	s := NewStandby(exec)
	t.Cleanup(s.Close)
	s.await(t)
	return s
}

// await returns once a shim is ready.
func (s *Standby) await(t *testing.T) *process {
	t.Helper()
	var p *process
	poll.True(t, "a shim is ready", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		p = s.ready
		return p != nil
	})
	return p
}

func TestEachJobGetsAShimThatWasReady(t *testing.T) {
	s := standby(t, executable(t))
	for range 3 {
		ready := s.await(t).Pid
		cfg := job(t, "echo x; exit 3")
		cfg.Standby = s
		h := start(t, cfg)
		if got := shimOf(h); got.PID != ready {
			t.Errorf("shim %d, ready was %d", got.PID, ready)
		}
		wantEnd(t, await(t, h), model.EndExited, 3, "")
	}
}

func TestAShimOfAnOlderBuildIsNotUsed(t *testing.T) {
	exec := filepath.Join(t.TempDir(), "rcd")
	install := func() {
		if err := exe.Copy(executable(t), exec); err != nil {
			t.Fatal(err)
		}
	}
	install()
	s := standby(t, exec)
	old := s.await(t).Pid
	install()
	cfg := job(t, "exit 3")
	cfg.Exec, cfg.Standby = exec, s
	h := start(t, cfg)
	if shimOf(h).PID == old {
		t.Error("the job has a shim of the previous build")
	}
	wantEnd(t, await(t, h), model.EndExited, 3, "")
}

// A killed agent leaves no shim without a job.
func TestAShimWithoutAnOrderEndsWithItsAgent(t *testing.T) {
	p, err := startProcess(executable(t), []string{quickExit})
	if err != nil {
		t.Fatal(err)
	}
	_ = p.conn.Close()
	if state, err := p.Wait(); err != nil || state.ExitCode() != 0 {
		t.Errorf("%v, %v", state, err)
	}
}

// An agent may be killed right after the order, and the shim may read it much later. The next agent
// must not assume that the job has not started.
func TestAShimHasTheLockFromTheTimeOfItsOrder(t *testing.T) {
	cfg := job(t, "exit 3")
	if _, err := place(cfg.Dir, cfg.Spec.withDefaults(), "mark"); err != nil {
		t.Fatal(err)
	}
	p, err := startProcess(cfg.Exec, append(cfg.shimEnv, misbehaviourName+"=late go"))
	if err != nil {
		t.Fatal(err)
	}
	lock, err := claim(cfg.Dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := p.order(cfg.Dir, lock, os.Stderr); err != nil {
		t.Fatal(err)
	}
	_, _ = lock.Close(), p.conn.Close()
	if _, living := Living(cfg.Dir); !living {
		t.Error("the job has no shim")
	}
	h, err := Adopt(cfg.Dir, cfg.Log)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { finish(t, h) })
	if err := os.WriteFile(filepath.Join(cfg.Dir, "go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	wantEnd(t, await(t, h), model.EndExited, 3, "")
}

func TestAShimThatWasStoppedWhileItWaitedRunsItsJob(t *testing.T) {
	s := standby(t, executable(t))
	if err := s.await(t).Signal(unix.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	cfg := job(t, "exit 3")
	cfg.Standby = s
	wantEnd(t, await(t, start(t, cfg)), model.EndExited, 3, "")
}
