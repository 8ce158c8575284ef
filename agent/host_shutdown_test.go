package agent

import (
	"context"
	"net"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"rcd/agent/shim"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

// startSaver starts job 1, which exits with 0 at SIGTERM.
func startSaver(t *testing.T, c *control) {
	t.Helper()
	dir := t.TempDir()
	// The child reports the start, because before its exec it would take SIGTERM for the trap and survive.
	c.want(1, nil, sh("trap 'exit 0' TERM; sh -c ': >"+dir+"/ready; exec sleep 600' & wait")...)
	await.NoError(t, "the job handles SIGTERM", func() error {
		_, err := os.Stat(dir + "/ready")
		return err
	})
}

func wantShutDown(t *testing.T, o model.Outcome) {
	t.Helper()
	if !o.Shutdown || o.End != model.EndKilled || o.Origin != model.OriginHost || o.Reason != shim.KillShutdown.Reason || exitOf(o) != 0 {
		t.Errorf("outcome %+v with exit code %d", o, exitOf(o))
	}
}

func TestAShutdownReportsTheResultsBeforeTheAgentStops(t *testing.T) {
	t.Parallel()
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	config.KillGrace = time.Hour
	r := startAgent(t, config)
	startSaver(t, c)
	config.KillGrace = time.Second // the job keeps that of its start
	var limit time.Duration
	err := ShutDown(t.Context(), config, ShutdownOptions{Logger: testLog(t), Detach: r.stop, Begin: func(d time.Duration) { limit = d }, leaderWait: waitTimeout})
	if err != nil || limit <= 2*time.Hour {
		t.Errorf("limit %v, error %v", limit, err)
	}
	wantShutDown(t, c.outcome(t, 1))
	c.mu.Lock()
	defer c.mu.Unlock()
	if d := c.drains[0]; !d.Shutdown {
		t.Errorf("the drain %+v would outlast the boot", d)
	}
}

func TestWithoutALeaderOrAnAgentAShutdownKeepsTheResultsForTheNextAgent(t *testing.T) {
	t.Parallel()
	for name, agentRuns := range map[string]bool{"no leader": true, "no agent": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newControl(t)
			config := testConfig(dataDir(t), c)
			r := startAgent(t, config)
			startSaver(t, c)
			r.stop()
			if agentRuns {
				r = startAgentWith(t, config, func(d *Deps) { d.Dial = noNetwork })
			}
			if err := ShutDown(t.Context(), config, ShutdownOptions{Logger: testLog(t), Detach: r.stop, leaderWait: time.Millisecond}); err != nil {
				t.Fatal(err)
			}
			if left, err := shims(config.DataDir); err != nil || len(left) > 0 {
				t.Errorf("shims %v, error %v", left, err)
			}
			startAgent(t, config)
			wantShutDown(t, c.outcome(t, 1))
		})
	}
}

func noNetwork(context.Context, string, string) (net.Conn, error) { return nil, syscall.ENETUNREACH }

func TestAShutdownLeavesStopsToTheLeaderAndWaitsForUploads(t *testing.T) {
	t.Parallel()
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	startAgent(t, config)
	dir := t.TempDir()
	c.want(1, func(s *wire.StartJob) { s.Env = map[string]string{model.GraceSignalEnv: "USR1@5m"} },
		sh("cd "+dir+"; trap : USR1; : >ready; until [ -e saved ]; do sleep 0.05; done")...)
	await.NoError(t, "the job handles its signal", func() error {
		_, err := os.Stat(dir + "/ready")
		return err
	})
	c.mu.Lock()
	d := c.desired[1]
	d.KillRequested, d.Kill = true, model.Kill{Reason: "preempted", Cause: model.KillPreempted}
	c.desired[1], c.storing = d, []uint64{2}
	c.mu.Unlock()
	answer, err := ask(t.Context(), config.DataDir, controlRequest{Do: doShutdown, WaitMS: waitTimeout.Milliseconds()})
	if err != nil || !slices.Equal(answer.Jobs, []string{"j-1", "j-2"}) {
		t.Errorf("the shutdown waits for %v (%v), want the job and the upload", answer.Jobs, err)
	}
	if err := os.WriteFile(dir+"/saved", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if o := c.outcome(t, 1); o.End != model.EndExited || exitOf(o) != 0 {
		t.Errorf("the job has not had its grace time: %+v", o)
	}
}
