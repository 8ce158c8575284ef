package agent

import (
	"os"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/internal/testing/await"
)

// An agent that is the first process of a container inherits the processes of dead shims.
func TestAnAgentThatIsTheFirstProcessLeavesNoZombies(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	startAgent(t, config)
	c.want(1, nil, sh("for i in 1 2 3 4 5; do setsid sleep 600 & done; exec sleep 600")...)
	await.True(t, "job 1 runs", func() bool { return c.isRunning(1) })
	running, err := shims(config.DataDir)
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range running {
		_ = proc.Signal(id, unix.SIGKILL)
	}
	c.outcome(t, 1)
	await.True(t, "only the agent and the shim for the next job are left", func() bool {
		entries, err := os.ReadDir("/proc")
		if err != nil {
			t.Fatal(err)
		}
		n := 0
		for _, e := range entries {
			if _, err := strconv.Atoi(e.Name()); err == nil {
				n++
			}
		}
		return n == 2
	})
}
