package shim

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	poll "rcd/internal/testing/await"
	"rcd/model"
)

// A temporary read error, for example without free file descriptors, does not mean that there is no
// result.
func TestResultThatCannotBeReadForAMomentIsNotReplaced(t *testing.T) {
	t.Parallel()
	cfg := job(t, "echo ready; exec sleep 60")
	h := start(t, cfg)
	awaitOutput(t, h, 6)
	letGo(h)
	path := filepath.Join(cfg.Dir, resultName)
	if err := os.Symlink(resultName, path); err != nil { // to itself, which causes a read error
		t.Fatal(err)
	}
	shim := shimOf(h)
	if err := proc.Signal(shim, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	h.reap()
	next := newHandle(cfg.Dir, h.order, cfg.Log)
	for range 3 { // the agent may try several times
		if next.endIfDead(t.Context()) {
			r, err := next.Result()
			t.Fatalf("ended as %+v, %v although there may be a result", r, err)
		}
	}
	if !proc.Alive(h.Status().Job) {
		t.Error("the job was killed although it may have a result")
	}
	var result Result
	result.setExitCode(3)
	if err := writeResult(cfg.Dir, result); err != nil {
		t.Fatal(err)
	}
	if !next.endIfDead(t.Context()) {
		t.Fatal("not ended although there is a result")
	}
	wantEnd(t, await(t, next), model.EndExited, 3, "")
	if left, err := proc.KillTree(t.Context(), h.Tree(), 0); err != nil || len(left) > 0 { // the test's result, not the shim's
		t.Fatal(left, err)
	}
}

func TestShimThatCannotWriteItsResultLogsItOnce(t *testing.T) {
	t.Parallel()
	h := start(t, job(t, "echo ready; read x < "+fifo(t)+"; exit 7"))
	job := awaitOutput(t, h, 6).Job
	inTheWay := filepath.Join(h.dir, resultName)
	if err := os.Mkdir(inTheWay, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := proc.Signal(job, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	log := func() []byte {
		raw, err := os.ReadFile(filepath.Join(h.dir, logName))
		if err != nil {
			t.Fatal(err)
		}
		return raw
	}
	poll.True(t, "the shim has logged it", func() bool { return bytes.Contains(log(), []byte("failed to write the result")) })
	time.Sleep(2 * writePause) // no event to wait for: nothing more must be logged
	if err := os.Remove(inTheWay); err != nil {
		t.Fatal(err)
	}
	wantEnd(t, await(t, h), model.EndSignaled, 137, "")
	if n := bytes.Count(log(), []byte(`msg="failed to write the result`)); n != 1 {
		t.Errorf("logged %d times:\n%s", n, log())
	}
}
