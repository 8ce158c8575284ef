package shim

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/agent/spool"
	poll "rcd/internal/testing/await"
	"rcd/model"
)

// smallDisk returns a directory on a separate disk of 1 MiB.
func smallDisk(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=1m"); err != nil {
		t.Skip("no small disk can be mounted here: ", err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return dir
}

const fullDiskLine = "\nrc: " + spool.CauseFull + "\n"

// The job must end without space being freed.
func TestAJobThatFillsTheDiskEnds(t *testing.T) {
	t.Run("with its output", func(t *testing.T) {
		cfg := job(t, "head -c 3000000 /dev/zero; exit 7")
		cfg.Dir = filepath.Join(smallDisk(t), "job")
		if r := await(t, start(t, cfg)); r.End != model.EndExited || r.ExitCode == nil || *r.ExitCode != 7 || !r.DiskFull || r.OutputLength != 3000000+uint64(len(fullDiskLine)) {
			t.Errorf("%+v", r)
		}
	})
	t.Run("with a file", func(t *testing.T) {
		disk := smallDisk(t)
		cfg := job(t, "cat /dev/zero >"+filepath.Join(disk, "filling")+" 2>/dev/null; exit 7")
		cfg.Dir = filepath.Join(disk, "job")
		if r := await(t, start(t, cfg)); r.End != model.EndExited || r.ExitCode == nil || *r.ExitCode != 7 {
			t.Errorf("%+v", r)
		}
		// The next agent reads the same.
		again, err := Adopt(cfg.Dir, cfg.Log)
		if err != nil {
			t.Fatal(err)
		}
		defer again.Close()
		if r := await(t, again); r.ExitCode == nil || *r.ExitCode != 7 {
			t.Errorf("read again: %+v", r)
		}
	})
	t.Run("and whose shim dies", func(t *testing.T) {
		disk := smallDisk(t)
		ready := filepath.Join(t.TempDir(), "ready")
		cfg := job(t, "cat /dev/zero >"+filepath.Join(disk, "filling")+" 2>/dev/null; echo >"+ready+"; exec sleep 600")
		cfg.Dir = filepath.Join(disk, "job")
		h := start(t, cfg)
		poll.True(t, "the disk is full", func() bool { _, err := os.Stat(ready); return err == nil })
		if err := proc.Signal(shimOf(h), unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		if r := await(t, h); r.End != model.EndSupervisorDied || r.Origin != model.OriginAgent {
			t.Errorf("%+v", r)
		}
	})
}

// Readers must not mistake partial output for the complete output.
func TestOutputThatAFullDiskRefusedIsOnRecord(t *testing.T) {
	disk := smallDisk(t)
	cfg := job(t, "cat /dev/zero >"+filepath.Join(disk, "filling")+" 2>/dev/null; head -c 3000000 /dev/zero; exit 7")
	cfg.Dir = filepath.Join(disk, "job")
	h := start(t, cfg)
	if r := await(t, h); r.ExitCode == nil || *r.ExitCode != 7 || !r.DiskFull || r.OutputLength != 3000000+uint64(len(fullDiskLine)) {
		t.Errorf("%+v", r)
	}
	out, err := h.OpenOutput(0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = out.Close() }()
	if rec, err := out.Next(); err != nil || rec.Gap == nil || rec.Gap.To < 3000000-spool.ReservedSize || rec.Gap.Cause != spool.CauseFull {
		t.Errorf("%+v, %v", rec, err)
	}
	var tail []byte
	for rec, err := out.Next(); err == nil; rec, err = out.Next() {
		if rec.Gap != nil {
			t.Errorf("a second gap: %+v", rec.Gap)
		}
		tail = append(tail, rec.Data...)
	}
	if !bytes.HasSuffix(tail, []byte("\x00"+fullDiskLine)) {
		t.Errorf("the last %d bytes lack the end of the output", len(tail))
	}
}

func TestTheRoomOfAResultIsGivenBack(t *testing.T) {
	cfg := job(t, "true")
	h := start(t, cfg)
	await(t, h)
	poll.True(t, "the shim has exited", func() bool { return !proc.Alive(shimOf(h)) })
	if left, err := filepath.Glob(filepath.Join(cfg.Dir, "*.room")); err != nil || len(left) > 0 {
		t.Error(left, err)
	}
}
