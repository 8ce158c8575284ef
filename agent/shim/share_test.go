package shim

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/internal/testing/exe"
	"rcd/model"
)

// The buffer of dd is filled by its first read. The test passes with and without a memory controller.
func TestAResultHasThePeakOfMemory(t *testing.T) {
	t.Parallel()
	const buffer = 64 << 20
	for line, code := range map[string]int{"dd if=/dev/zero of=/dev/null bs=64M count=1": 0, "dd if=/dev/zero bs=64M count=1 | false": 1} {
		r := await(t, start(t, job(t, line)))
		wantEnd(t, r, model.EndExited, code, "")
		if r.Used == nil || r.Used.PeakHostBytes < buffer*7/8 || r.Used.PeakHostBytes > buffer*5/4 {
			t.Errorf("%s: used %+v", line, r.Used)
		}
	}
}

// Until execve has opened the interpreter, the child has the memory of the shim, whose program is no cache of the job.
func TestThePeakIsCompleteAfterASlowStart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	interpreter, script := filepath.Join(dir, "sh"), filepath.Join(dir, "script")
	text := "#!" + interpreter + "\nexec dd if=/dev/zero of=/dev/null bs=64M count=1\n"
	if err := errors.Join(exe.Copy("/bin/sh", interpreter), exe.Write(script, text)); err != nil {
		t.Fatal(err)
	}
	file, err := os.Open(interpreter)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	if _, err := unix.FcntlInt(file.Fd(), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		t.Fatal(err)
	}
	var releasing sync.WaitGroup
	defer releasing.Wait()
	defer func() { _, _ = unix.FcntlInt(file.Fd(), unix.F_SETLEASE, unix.F_UNLCK) }() // if the job never opens it
	releasing.Go(func() {
		for lease := unix.F_WRLCK; lease == unix.F_WRLCK; time.Sleep(100 * time.Millisecond) { // time for samples
			lease, _ = unix.FcntlInt(file.Fd(), unix.F_GETLEASE, 0)
		}
		_, _ = unix.FcntlInt(file.Fd(), unix.F_SETLEASE, unix.F_UNLCK)
	})
	r := await(t, start(t, config(t, []string{script})))
	wantEnd(t, r, model.EndExited, 0, "")
	if r.Used == nil || r.Used.PeakHostBytes < 60<<20 {
		t.Errorf("used %+v", r.Used)
	}
}

func TestAKillByTheKernelWithinTheShareIsCausedByTheHost(t *testing.T) {
	for used, want := range map[uint64]model.Origin{100 << 20: model.OriginHost, 101 << 20: model.OriginJob} {
		r := Result{Outcome: model.Outcome{End: model.EndSignaled, Origin: model.OriginJob}}
		r.setKernelVictim(proc.Use{Used: used, Share: 100 << 20})
		if r.End != model.EndOutOfMemory || r.Origin != want || !strings.Contains(r.Reason, binaryBytes(used)) {
			t.Errorf("%d bytes: %+v", used, r.Outcome)
		}
	}
}

// A shim of an earlier build only sees the signal.
func TestTheRecordOfTheGuardExplainsASignal(t *testing.T) {
	for end, want := range map[model.EndKind]model.EndKind{model.EndSignaled: model.EndOutOfMemory, model.EndKilled: model.EndKilled} {
		dir := t.TempDir()
		new(supervisor).noteVictim(dir, proc.Use{Used: 3 << 30, Share: 2 << 30})
		if err := writeRecord(dir, resultName, kindResult, Result{Outcome: model.Outcome{End: end}}, replace); err != nil {
			t.Fatal(err)
		}
		r, err := readResult(dir)
		if err != nil || r.End != want || strings.Contains(r.Reason, "3.0 GiB") != (want == model.EndOutOfMemory) {
			t.Errorf("%s: %+v, %v", end, r.Outcome, err)
		}
	}
}
