package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"rcd/internal/testing/exe"
)

// shrinkingDisk is a probe that reports 1 GiB less free space on each run.
const shrinkingDisk = `#!/bin/sh
echo >>"$0.runs"
echo "{\"scratch_free\": \"$((9000 - $(wc -l <"$0.runs")))G\"}"
`

func TestChangingDiskSpaceDoesNotFillTheLog(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	probes, config := c.Agent.TempDir(t), filepath.Join(c.Dir, "agent.yaml")
	text, err := os.ReadFile(config)
	if err := errors.Join(err, exe.Write(filepath.Join(c.Agent.Path(probes), "scratch"), shrinkingDisk)); err != nil {
		t.Fatal(err)
	}
	writeText(t, config, fmt.Sprintf("probe_dir: %q\nprobe_interval: 1s\n%s", probes, text))
	c.Agent.End(syscall.SIGTERM)
	c.Agent.Start(t)
	c.MustRC("run", "--", "true")
	for _, format := range []string{"wide", "json"} {
		c.Eventually("label updates that displace the job in -o "+format, func() error {
			if out := c.MustRC("raft", "log", "-n", "3", "-o", format); !strings.Contains(out, "labels.replace") || strings.Contains(out, "job.finish") {
				return errors.New(out)
			}
			return nil
		})
	}
	if out := c.wantFromRC(nil, 0, "job.finish", "raft", "log", "-n", "3"); strings.Contains(out, "labels.replace") {
		t.Error("the default table lists label updates")
	}
}
