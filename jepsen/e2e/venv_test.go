package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rcd/internal/testing/exe"
)

func TestAHostReportsThatItIgnoresTheActivePythonEnvironment(t *testing.T) {
	programs := t.TempDir()
	if err := exe.Write(filepath.Join(programs, "python"), "#!/bin/sh\n"); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", programs+":"+os.Getenv("PATH"))
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	const active = "VIRTUAL_ENV=/venv PATH=/venv/bin:$PATH "
	for command, want := range map[string]int{
		active + "rc run -- python": 1,
		"echo python >train.sh; " + active + "rc run --sync . -- sh train.sh": 1,
		active + "rc run -- true":                                        0,
		active + "rc run --env PATH=" + programs + " -- python":          0,
		"VIRTUAL_ENV=" + filepath.Dir(programs) + " rc run -- python -V": 0, // not in PATH, so not active
	} {
		cmd, _, stderr := c.shell(t, t.TempDir(), ClientToken, command)
		if err := cmd.Run(); err != nil || strings.Count(stderr.String(), "active Python environment") != want {
			t.Errorf("%s: %v, want %d warnings in\n%s", command, err, want, stderr)
		}
	}
}
