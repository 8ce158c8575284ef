package shim

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/agent/spool"
	poll "rcd/internal/testing/await"
	"rcd/model"
)

// afterFilling returns a job that fills the disk of its record, and then runs a script.
func afterFilling(t *testing.T, stdio model.Stdio, script string) Config {
	t.Helper()
	disk := smallDisk(t)
	cfg := on(t, stdio, job(t, "cat /dev/zero >"+filepath.Join(disk, "filling")+" 2>/dev/null; "+script))
	cfg.Dir = filepath.Join(disk, "job")
	return cfg
}

// download reads the output like a client, from an offset until another one or the end.
func download(t *testing.T, h *Handle, to io.Writer, offset, until int64) int64 {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	r, err := h.OpenOutput(offset)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Close() }()
	for r.Offset() < until {
		status := h.Status()
		if status.Phase == Ended {
			r.Finish(status.Output)
		}
		rec, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if errors.Is(err, spool.ErrNothingYet) {
			_, err = h.Wait(ctx, status)
		}
		if err != nil || rec.Gap != nil {
			t.Fatalf("at offset %d: gap %+v, error %v", r.Offset(), rec.Gap, err)
		}
		_, _ = to.Write(rec.Data)
		h.Consumed(r.Offset())
	}
	return r.Offset()
}

func TestADownloadNeedsNoDiskAndLittleMemory(t *testing.T) {
	cfg := afterFilling(t, model.StdioPipe, "seq 4000000; echo done >&2")
	cfg.Spec.Kind, cfg.Spec.OutputInMemory = model.KindCopy, true
	h := start(t, cfg)
	got := sha256.New()
	offset := download(t, h, got, 0, 2*maxCopyWindow)

	memory := h.openMemory()
	var stat unix.Stat_t
	if err := errors.Join(unix.Fstat(int(memory.Fd()), &stat), memory.Close()); err != nil || stat.Blocks*512 > maxCopyWindow+outputWindow {
		t.Errorf("%d bytes in memory, want at most a window; error %v", stat.Blocks*512, err)
	}
	late, err := h.OpenOutput(0)
	if err != nil {
		t.Fatal(err)
	}
	if rec, err := late.Next(); errors.Join(err, late.Close()) != nil || rec.Gap == nil {
		t.Errorf("got %d bytes and %v for released output, want a gap", len(rec.Data), err)
	}

	letGo(h) // the agent restarts
	if h, err = Adopt(cfg.Dir, cfg.Log); err != nil {
		t.Fatal(err)
	}
	defer finish(t, h)
	const length = 30_888_896 + len("done\n")
	offset = download(t, h, got, offset, int64(length)+1)
	if r := await(t, h); offset != int64(length) || !bytes.Equal(got.Sum(nil), r.OutputDigest) {
		t.Errorf("read %d of %d bytes with the digest %x; result %+v", offset, length, got.Sum(nil), r)
	}
}

func TestTheEndOfACopyCanBeReadAfterItsShimHasExited(t *testing.T) {
	cfg := afterFilling(t, model.StdioPipe, "echo why >&2; echo last")
	cfg.Spec.Kind, cfg.Spec.OutputInMemory = model.KindCopy, true
	await(t, start(t, cfg))
	h, err := AdoptEnded(cfg.Dir, cfg.Log)
	if err != nil {
		t.Fatal(err)
	}
	if _, stdout, stderr := output(t, h); stdout != "last\n" || stderr != "why\n" {
		t.Errorf("stdout %q and stderr %q, want last and why", stdout, stderr)
	}
}

func TestAFullDiskKeepsNoAttachedJobFromEnding(t *testing.T) {
	// awaitFile returns once the job has printed everything.
	awaitFile := func(t *testing.T, path string) {
		poll.True(t, "the output", func() bool { _, err := os.Stat(path); return err == nil })
	}
	t.Run("killed", func(t *testing.T) {
		printed := filepath.Join(t.TempDir(), "printed")
		h := start(t, afterFilling(t, model.StdioTTY, "echo text; touch "+printed+"; exec yes"))
		awaitFile(t, printed)
		h.Kill(model.Kill{Reason: "enough"})
		if r := await(t, h); r.Reason != "enough" {
			t.Errorf("%+v, want the kill", r)
		}
	})
	t.Run("exits with little output", func(t *testing.T) {
		h := start(t, afterFilling(t, model.StdioTTY, "echo traceback; exit 7"))
		r := await(t, h)
		if all, _, _ := output(t, h); all != "traceback\r\n" || r.ExitCode == nil || *r.ExitCode != 7 {
			t.Errorf("output %q, result %+v; want the traceback and exit code 7", all, r)
		}
	})
	t.Run("killed after its exit", func(t *testing.T) {
		h := start(t, afterFilling(t, model.StdioPipe, "head -c 60000 /dev/zero"))
		poll.True(t, "the end of the processes", func() bool { return !proc.Alive(h.Status().Job) })
		h.Kill(model.Kill{Reason: "enough"})
		if r := await(t, h); !r.OutputGap || r.OutputLength != 60000 {
			t.Errorf("%+v, want 60000 bytes with a gap", r)
		}
	})
}

func TestATerminalContinuesOnAFullDisk(t *testing.T) {
	const lines = 20_000 // more than the backlog and the kernel hold
	var want strings.Builder
	for n := range lines {
		fmt.Fprintf(&want, "%d\n", n+1)
	}
	for name, stdio := range map[string]model.Stdio{"tty": model.StdioTTY, "interactive": model.StdioLogs} {
		t.Run(name, func(t *testing.T) {
			proceed := filepath.Join(t.TempDir(), "proceed")
			cfg := afterFilling(t, stdio, fmt.Sprintf("stty -opost <&1; seq %d; until test -e %s; do sleep 0.02; done; echo freed", lines, proceed))
			cfg.Spec.Keyboard = stdio == model.StdioLogs
			h := start(t, cfg)
			var screen strings.Builder
			download(t, h, &screen, 0, int64(want.Len()))
			if screen.String() != want.String() {
				t.Errorf("the screen shows %d bytes, want all %d lines", screen.Len(), lines)
			}
			if err := errors.Join(os.Remove(filepath.Join(cfg.Dir, "..", "filling")), os.WriteFile(proceed, nil, 0o644)); err != nil {
				t.Fatal(err)
			}
			if r := await(t, h); !r.OutputGap || r.OutputLength != uint64(want.Len()+len("freed\n")) {
				t.Errorf("%+v, want a stored output with a gap", r)
			}
		})
	}
}

func TestATerminalsOutputStaysInMemoryUntilTheHandleIsClosed(t *testing.T) {
	const length = 300_000 // more than the backlog holds
	h := start(t, afterFilling(t, model.StdioTTY, fmt.Sprintf("head -c %d /dev/zero", length)))
	await(t, h)
	h.work.Wait()
	if got := download(t, h, io.Discard, 0, length); got != length {
		t.Errorf("read %d bytes, want %d", got, length)
	}
	h.Close()
	if h.openMemory() != nil {
		t.Error("a closed handle still has the output in memory")
	}
}
