package sandbox

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestASiteLeavesNoProcessAndNoFileAndIgnoresTheVariablesOfItsUser(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	t.Setenv("SLURM_CONF", "/of/the/user")
	site, err := NewSite("test")
	if err != nil {
		t.Fatal(err)
	}
	server, err := site.Start(site.Env, "sleep", "600")
	if err != nil {
		t.Fatal(err)
	}
	if out, err := site.Run(t.Context(), "env"); err != nil || !strings.Contains(out, "HOME="+site.Dir) || strings.Contains(out, "SLURM_CONF") {
		t.Errorf("a command has the environment %q, error %v", out, err)
	}
	if err := site.Close(); err != nil {
		t.Fatal(err)
	}
	if err := server.Signal(syscall.Signal(0)); !errors.Is(err, os.ErrProcessDone) {
		t.Errorf("the server has not exited: %v", err)
	}
	if _, err := os.Stat(site.Dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the directory is not removed: %v", err)
	}
}
