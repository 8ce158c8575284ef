package agent

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"rcd/internal/testing/await"
	"rcd/relay"
	"rcd/wire"
)

// history requests the history of job n under a lease, like the leader.
func (c *control) history(t *testing.T, job string, lease uint64) (history wire.GPUHistory) {
	t.Helper()
	conn, err := c.openStream(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if relay.WriteOpen(conn, 0, wire.StreamOpen{Job: job, GPUHistory: lease}) != nil {
		return history // the stream led to the agent before
	}
	if frame, err := wire.ReadFrame(conn, nil); err == nil {
		if history, err = frame.GPUHistory(); err != nil {
			t.Fatal(err)
		}
	}
	return history
}

func TestTheNextAgentServesTheGPUHistoryOfAnEndedJob(t *testing.T) {
	t.Parallel()
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	config.Devices[0].Simulated = true
	dir := filepath.Join(config.DataDir, simulatedUse)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "gpu0"), []byte("35 100 200"), 0o600); err != nil {
		t.Fatal(err)
	}
	first := startAgent(t, config)
	c.want(1, nil, "sleep", "600")
	measured := func() bool {
		gpus := c.history(t, "j-1", 1).GPUs
		return len(gpus) == 1 && gpus[0].MemorySize == 200<<20 && *gpus[0].Points[0].Utilization == 35
	}
	poll := await.Poll{Interval: 100 * time.Millisecond}
	poll.True(t, "a point", measured)
	c.kill(1)
	c.outcome(t, 1)
	first.stop()
	startAgent(t, config)
	poll.True(t, "the history after the restart", measured)
	if got := c.history(t, "j-1", 2); got.Missing != wire.HistoryNotKept {
		t.Errorf("under a lease without a record: %+v", got)
	}
}
