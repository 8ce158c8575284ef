package shim

import (
	"fmt"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/internal/testing/exe"
)

func TestAJobCanOpenManyFilesWhateverItsAgentInherited(t *testing.T) {
	t.Parallel()
	var own unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &own); err != nil {
		t.Fatal(err)
	}
	high := min(own.Max, 100_000)
	for _, c := range []struct{ soft, hard, want uint64 }{{1024, own.Max, min(own.Max, 65536)}, {1024, 2048, 2048}, {high, own.Max, high}} {
		cfg := job(t, "ulimit -Sn")
		script := fmt.Sprintf("#!/bin/sh\nulimit -Sn %d; ulimit -Hn %d; exec %q shim\n", c.soft, c.hard, cfg.Exec)
		cfg.Exec = filepath.Join(t.TempDir(), "rcd")
		if err := exe.Write(cfg.Exec, script); err != nil {
			t.Fatal(err)
		}
		h := start(t, cfg)
		await(t, h)
		if all, _, _ := output(t, h); all != fmt.Sprintln(c.want) {
			t.Errorf("%+v: the job has the limit %q", c, all)
		}
	}
}
