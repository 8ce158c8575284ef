package shim

import (
	"context"
	"log/slog"
	"os"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/agent/spool"
	poll "rcd/internal/testing/await"
	"rcd/model"
)

func TestKillEndsTheWholeTree(t *testing.T) {
	t.Parallel()
	for _, part := range []string{
		"wait", "wait,wait,wait", "deaf", "setsid,wait", "setsid,leave,wait", "setsid,leave,deaf", "naked,leave,deaf", "naked,wait,setsid,leave,deaf",
	} {
		t.Run(part, func(t *testing.T) {
			t.Parallel()
			h := start(t, acting(t, part))
			escapee := last(t, h)
			if n := len(below(t, h)); n < 1 {
				t.Fatalf("%d processes below the shim", n)
			}
			code := 143
			if part == "deaf" {
				code = 137
			}
			h.Kill(model.Kill{Reason: "cancelled"})
			wantEnd(t, await(t, h), model.EndKilled, code, "cancelled")
			if proc.Alive(escapee) {
				t.Errorf("%v still runs", escapee)
			}
		})
	}
}

// below returns all descendants of the shim.
func below(t *testing.T, h *Handle) []proc.Process {
	t.Helper()
	list, err := proc.Find(proc.Target{Above: shimOf(h)})
	if err != nil {
		t.Fatal(err)
	}
	return list
}

func TestStragglersGoAndTheJobKeepsItsExitCode(t *testing.T) {
	t.Parallel()
	for _, part := range []string{"leave,wait", "leave,deaf", "setsid leave,deaf", "naked leave,leave,deaf"} {
		t.Run(part, func(t *testing.T) {
			t.Parallel()
			h := start(t, acting(t, part))
			wantEnd(t, await(t, h), model.EndExited, 7, "")
			if escapee := last(t, h); proc.Alive(escapee) {
				t.Errorf("%v still runs", escapee)
			}
			if list := below(t, h); len(list) > 0 {
				t.Errorf("still running: %+v", list)
			}
		})
	}
}

func TestOutputOfATermHandlerIsKept(t *testing.T) {
	t.Parallel()
	h := start(t, job(t, `trap 'echo bye; exit 5' TERM; echo ready; while :; do sleep 0.02; done`))
	awaitOutput(t, h, 6)
	h.Kill(model.Kill{Reason: "moved"})
	wantEnd(t, await(t, h), model.EndKilled, 5, "moved")
	if all, stdout, _ := output(t, h); stdout != "ready\nbye\n" { // some shells report on stderr that their sleep was terminated
		t.Errorf("output %q", all)
	}
}

func TestFirstKillReasonCounts(t *testing.T) {
	t.Parallel()
	cfg := acting(t, "deaf")
	h := start(t, cfg)
	awaitOutput(t, h, 6)
	h.Kill(model.Kill{Reason: "first"})
	h.Kill(model.Kill{Reason: "second"})
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	for status := h.Status(); status.Killing.Reason == "" && status.Phase != Ended; { // until the shim has accepted the kill
		var err error
		if status, err = h.Wait(ctx, status); err != nil {
			t.Fatal(err)
		}
	}
	other, err := Adopt(cfg.Dir, cfg.Log)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	other.Kill(model.Kill{Reason: "third"})
	wantEnd(t, await(t, h), model.EndKilled, 137, "first")
	wantEnd(t, await(t, other), model.EndKilled, 137, "first")
}

func TestStoppedJobCanBeKilled(t *testing.T) {
	t.Parallel()
	h := start(t, job(t, `echo ready; kill -STOP $$`))
	awaitOutput(t, h, 6)
	h.Kill(model.Kill{Reason: "cancelled"})
	wantEnd(t, await(t, h), model.EndKilled, 143, "cancelled")
}

func TestAPipeHeldElsewhereDoesNotHoldTheEnd(t *testing.T) {
	// A process outside the job has opened the job's stdout, and keeps it open.
	h := start(t, job(t, `echo ready; exec sleep 60`))
	status := awaitOutput(t, h, 6)
	fd, err := unix.PidfdOpen(status.Job.PID, 0)
	if err != nil {
		t.Skip(err)
	}
	defer func() { _ = unix.Close(fd) }()
	held, err := unix.PidfdGetfd(fd, 1, 0)
	if err != nil {
		t.Skip(err)
	}
	defer func() { _ = unix.Close(held) }()
	if _, err := unix.Write(held, []byte("late\n")); err != nil {
		t.Fatal(err)
	}
	h.Kill(model.Kill{Reason: "cancelled"})
	wantEnd(t, await(t, h), model.EndKilled, 143, "cancelled")
	if all, _, _ := output(t, h); all != "ready\nlate\n" {
		t.Errorf("output %q", all)
	}
}

func TestJobWhoseDirectoryIsDeletedEnds(t *testing.T) {
	t.Parallel()
	hold := config(t, nil)
	hold.Spec.Kind = model.KindHold
	handles := []*Handle{start(t, acting(t, "wait,setsid,leave,deaf")), start(t, hold)}
	last(t, handles[0])
	for _, h := range handles {
		letGo(h)
		if err := os.RemoveAll(h.dir); err != nil {
			t.Fatal(err)
		}
	}
	for _, h := range handles {
		poll.True(t, "the shim has ended", func() bool { return !proc.Alive(shimOf(h)) })
		h.reap()
		wantNobody(t, h)
	}
}

func TestSurvivorCheckKnowsTheTreeOfAHandle(t *testing.T) {
	h := start(t, acting(t, "wait,setsid,leave,deaf"))
	escapee := last(t, h)
	for _, known := range [][]proc.Target{{h.Tree()}, nil} {
		check, err := proc.Survivors(known, "", nil)
		if err != nil {
			t.Fatal(err)
		}
		named := slices.ContainsFunc(check.Found, func(p proc.Process) bool { return p.ID == escapee })
		if named != (known == nil) {
			t.Errorf("known trees %+v: escapee named: %v", known, named)
		}
	}
}

func TestPumpTakesWhatIsInThePipesWhenItFinishes(t *testing.T) {
	writer, err := spool.Create(t.TempDir(), 0)
	if err != nil {
		t.Fatal(err)
	}
	p, err := newPump(writer, newBoard(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	var out, errs [2]int
	for _, pipe := range []*[2]int{&out, &errs} {
		if err := unix.Pipe2(pipe[:], unix.O_CLOEXEC); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = unix.Close(pipe[1]) }() // still open after the end, like in a process outside the job
		if _, err := unix.FcntlInt(uintptr(pipe[1]), unix.F_SETPIPE_SZ, 4*pumpChunk); err != nil {
			t.Skip(err)
		}
		for range 50 {
			if _, err := unix.Write(pipe[1], make([]byte, 4096)); err != nil {
				t.Fatal(err)
			}
		}
	}
	finished := make(chan struct{})
	_ = unix.Close(p.stop[1])
	p.start(streams{stdout: out[0], stderr: errs[0]})
	go func() { defer close(finished); <-p.done }()
	select {
	case <-finished:
	case <-time.After(waitTimeout):
		t.Fatal("finish blocks while a pipe is open")
	}
	_ = unix.Close(p.stop[0])
	if err := writer.Close(); err != nil || writer.Length() != 2*50*4096 {
		t.Errorf("%d bytes, %v", writer.Length(), err)
	}
}

func TestAJobThatIsKilledBeforeItsShimIsReadyNeverRuns(t *testing.T) {
	t.Parallel()
	cfg := job(t, "echo ran")
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		t.Fatal(err)
	}
	h := newHandle(cfg.Dir, order{Spec: cfg.Spec}, nil)
	h.Kill(model.Kill{Reason: "by ann"})
	h.recordEarlyKill()
	h = start(t, cfg) // the shim reads the kill, and no agent is connected to it yet
	if r := await(t, h); r.End != model.EndKilled || r.Reason != "by ann" || r.ExitCode != nil || r.OutputLength != 0 {
		t.Errorf("result %+v", r)
	}
}
