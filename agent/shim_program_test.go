package agent

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"rcd/agent/config"
)

func TestTheShimProgramIsNotRunFromADirectoryThatOthersCanReplace(t *testing.T) {
	for mode, want := range map[os.FileMode]bool{0o755: true, 0o777: false} {
		parent := t.TempDir()
		dir := filepath.Join(parent, "data")
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(parent, mode); err != nil {
			t.Fatal(err)
		}
		a := &agent{config: config.Config{DataDir: dir}, deps: Deps{Exec: "/bin/true", ShimProgram: "#!/bin/sh\n"}, log: slog.New(slog.DiscardHandler)}
		a.newStandby().Close()
		if _, err := os.Stat(filepath.Join(dir, shimProgramFile)); (err == nil) != want {
			t.Errorf("in a directory of mode %o: %v; the program should exist: %t", mode, err, want)
		}
	}
}
