package shim

import (
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	poll "rcd/internal/testing/await"
	"rcd/internal/testing/exe"
	"rcd/model"
)

// programOf runs a job, and returns the executable and the command line of its shim.
func programOf(t *testing.T, s *Standby) (program, line string) {
	t.Helper()
	cfg := job(t, "sleep 60")
	cfg.Standby = s
	h := start(t, cfg)
	dir := fmt.Sprint("/proc/", shimOf(h).PID)
	program, err := os.Readlink(dir + "/exe")
	if err != nil {
		t.Fatal(err)
	}
	words, err := os.ReadFile(dir + "/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	h.Kill(model.Kill{Reason: "done"})
	await(t, h)
	return program, string(words)
}

func TestShimsRunTheSmallProgramWhileItWorks(t *testing.T) {
	for name, damage := range map[string]func(path string) error{
		"deleted":        os.Remove,
		"not executable": func(path string) error { return os.Chmod(path, 0o600) },
	} {
		t.Run(name, func(t *testing.T) {
			rcd, small := executable(t), filepath.Join(t.TempDir(), "rcd-shim")
			if err := exe.Copy(rcd, small); err != nil {
				t.Fatal(err)
			}
			var reports atomic.Int32
			s := NewStandbyOf(rcd, small, func(error) { reports.Add(1) })
			t.Cleanup(s.Close)
			for range 2 { // usually, the second job finds no shim that is ready
				if program, line := programOf(t, s); program != small || line != rcd+"\x00shim\x00" {
					t.Fatalf("the shim runs %s as %q", program, line)
				}
			}
			s.await(t)
			if err := damage(small); err != nil {
				t.Fatal(err)
			}
			programOf(t, s) // may get the shim that was ready
			for range 2 {
				if program, _ := programOf(t, s); program != rcd {
					t.Errorf("the shim runs %s", program)
				}
			}
			s.Close()
			if n := reports.Load(); n != 1 {
				t.Errorf("%d reports of the failure", n)
			}
		})
	}
}

func TestAProgramThatWasBusyIsTriedAgain(t *testing.T) {
	rcd, small := executable(t), filepath.Join(t.TempDir(), "rcd-shim")
	if err := exe.Copy(rcd, small); err != nil {
		t.Fatal(err)
	}
	writer, err := os.OpenFile(small, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	s := NewStandbyOf(rcd, small, func(err error) { t.Errorf("reported %v", err) })
	t.Cleanup(s.Close)
	s.await(t)
	if err := writer.Close(); err != nil {
		t.Fatal(err)
	}
	poll.True(t, "a shim runs the small program", func() bool { // a concurrent fork can keep the file open
		program, _ := programOf(t, s)
		return program == small
	})
}
