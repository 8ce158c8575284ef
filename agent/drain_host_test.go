package agent

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/agent/config"
	"rcd/agent/state"
	"rcd/internal/testing/await"
	"rcd/model"
)

// drainOf calls DrainHost and also returns its progress.
func drainOf(t *testing.T, ctx context.Context, config config.Config, o DrainOptions) (status Status, said []string, err error) {
	t.Helper()
	o.Logger, o.Progress, o.LeaderWait = testLog(t), func(line string) { said = append(said, line) }, waitTimeout
	status, err = DrainHost(ctx, config, o)
	return status, said, err
}

// until returns a command that exits with 7 when a file exists.
func until(path string) []string {
	return sh("until [ -e " + path + " ]; do sleep 0.02; done; exit 7")
}

func touch(t *testing.T, path string) {
	t.Helper()
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
}

func exitOf(o model.Outcome) int32 {
	if o.ExitCode == nil {
		return -99
	}
	return *o.ExitCode
}

func TestADrainAsksTheLeaderAndWaitsForTheJobs(t *testing.T) {
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	startAgent(t, config)
	marker := filepath.Join(t.TempDir(), "go")
	c.want(1, nil, until(marker)...)
	await.True(t, "running", func() bool { return c.isRunning(1) })

	ctx, cancel := context.WithCancel(t.Context())
	_, _, err := drainOf(t, ctx, config, DrainOptions{Reason: "new fans", Off: true})
	if err != nil {
		t.Errorf("the end of a drain: %v", err)
	}
	interrupted := make(chan error, 1)
	go func() {
		_, err := DrainHost(ctx, config, DrainOptions{LeaderWait: waitTimeout, Progress: func(string) { cancel() }})
		interrupted <- err
	}()
	if err := <-interrupted; !errors.Is(err, ErrNotDrained) || !strings.Contains(err.Error(), "remaining jobs: j-1") {
		t.Errorf("interrupted: %v", err)
	}
	touch(t, marker)
	if _, _, err := drainOf(t, t.Context(), config, DrainOptions{}); err != nil {
		t.Error(err)
	}
	if o := c.outcome(t, 1); exitOf(o) != 7 {
		t.Errorf("the job was killed: %+v", o)
	}
	c.want(2, nil, until("/nowhere")...)
	if _, said, err := drainOf(t, t.Context(), config, DrainOptions{Kill: true}); err != nil || !slices.Equal(said, []string{"waiting for j-2"}) {
		t.Errorf("%q, %v", said, err)
	}
	if o := c.outcome(t, 2); o.Reason != model.HostDrained {
		t.Errorf("outcome %+v", o)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if first := c.drains[0]; !first.Off || first.Reason != "new fans" {
		t.Errorf("the leader received %+v", first)
	}
}

func TestADrainWithoutALeaderFails(t *testing.T) {
	config := testConfig(dataDir(t), newControl(t))
	config.Controllers = []string{"127.0.0.1:1"}
	startAgent(t, config)
	_, err := DrainHost(t.Context(), config, DrainOptions{LeaderWait: time.Millisecond})
	if !errors.Is(err, errRefused) || !strings.Contains(err.Error(), "no leader responded") {
		t.Error(err)
	}
}

func TestWithoutAnAgentADrainOnlyEndsJobs(t *testing.T) {
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	r := startAgent(t, config)
	c.want(1, nil, until("/nowhere")...)
	await.True(t, "running", func() bool { return c.isRunning(1) })
	r.stop()
	if status, _, err := drainOf(t, t.Context(), config, DrainOptions{}); err == nil || len(status.Live()) != 1 || !strings.Contains(err.Error(), "rc drain box") {
		t.Errorf("%+v, %v", status, err)
	}
	if status, said, err := drainOf(t, t.Context(), config, DrainOptions{Kill: true}); err != nil || len(status.Jobs) != 0 || len(said) != 1 {
		t.Errorf("%+v, %q, %v", status, said, err)
	}
	startAgent(t, config)
	if o := c.outcome(t, 1); o.Reason != model.HostDrained {
		t.Errorf("outcome %+v", o)
	}
}

func TestAnAgentThatDoesNotRespondCountsAsRunning(t *testing.T) {
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	startAgent(t, config)
	if err := os.Remove(filepath.Join(config.DataDir, controlSocket)); err != nil {
		t.Fatal(err)
	}
	if _, err := StatusOf(context.Background(), config); !errors.Is(err, state.ErrLocked) {
		t.Errorf("status: %v", err)
	}
	if _, _, err := drainOf(t, t.Context(), config, DrainOptions{Kill: true}); !errors.Is(err, state.ErrLocked) {
		t.Errorf("drain: %v", err)
	}
}
