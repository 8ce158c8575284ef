package agent

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/agent/config"
	"rcd/agent/probe"
)

func TestJobsFindTheDriversProgramsOnWSL(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	if err := unix.Mount("none", "/usr/lib", "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount("/usr/lib", unix.MNT_DETACH) })
	want := func(ofAgent, ofJob string) {
		t.Helper()
		t.Setenv("PATH", ofAgent)
		if env, err := baseEnvironment(config.Account{}, nil); err != nil || env["PATH"] != ofJob {
			t.Errorf("got PATH %q and %v, want %q", env["PATH"], err, ofJob)
		}
	}
	want("/usr/bin", "/usr/bin")
	if err := os.MkdirAll(probe.WSLDriverDir, 0o755); err != nil {
		t.Fatal(err)
	}
	want("/usr/bin", "/usr/bin:/usr/lib/wsl/lib")
	want("/usr/lib/wsl/lib:/usr/bin", "/usr/lib/wsl/lib:/usr/bin")
}
