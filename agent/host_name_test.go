package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"rcd/agent/config"
	"rcd/internal/testing/await"
)

// configOf writes a configuration with the given extra lines and loads it.
func configOf(t *testing.T, dataDir, extra string) config.Config {
	t.Helper()
	path := filepath.Join(t.TempDir(), "agent.yaml")
	text := fmt.Sprintf("controllers: [127.0.0.1:1]\ntoken: w\ndata_dir: %s\ndevices: [gpu0]\n%s", dataDir, extra)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	config, err := config.Load(path)
	if err != nil {
		t.Fatal(err)
	}
	return config
}

func TestAJobSurvivesANewNameOfItsMachine(t *testing.T) {
	control, dir := newControl(t), dataDir(t)
	first := startAgent(t, testConfig(dir, control))
	control.want(1, nil, "sleep", "600")
	await.True(t, "the job runs", func() bool { return control.isRunning(1) })
	first.stop()

	// Without host in the configuration the stored name is used.
	if got := configOf(t, dir, "").Host; got != "box" {
		t.Errorf("host %q after the machine was renamed, want box as before", got)
	}

	// With another host in the configuration the agent does not start, and the job keeps running.
	renamed := testConfig(dir, control)
	renamed.Host = "bax"
	if err := Run(context.Background(), renamed, Deps{Logger: testLog(t), Exec: executable(t)}); !errors.Is(err, ErrHostRenamed) {
		t.Fatalf("a host renamed under a running job: %v, want ErrHostRenamed", err)
	}
	startAgent(t, testConfig(dir, control))
	control.kill(1)
	if o := control.outcome(t, 1); o.Reason == "" || len(o.Faults) > 0 {
		t.Errorf("the job did not run until it was killed: %+v", o)
	}
}

func TestAnIdleHostCanBeRenamed(t *testing.T) {
	control, dir := newControl(t), dataDir(t)
	startAgent(t, testConfig(dir, control)).stop()
	renamed := testConfig(dir, control)
	renamed.Host = "bax"
	startAgent(t, renamed).stop()
	if got := configOf(t, dir, "").Host; got != "bax" {
		t.Errorf("host %q, want the new name", got)
	}
	if got := configOf(t, dir, "host: box").Host; got != "box" {
		t.Errorf("host %q, want the one in the configuration", got)
	}
}
