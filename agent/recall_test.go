package agent

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"rcd/internal/testing/await"
	"rcd/model"
)

// With a check the agent writes the outcome itself. The output is still available from the shim's
// record, after the ack and for the next agent.
func TestOutputIsAvailableAfterChecksAndAck(t *testing.T) {
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	checked := func(d *Deps) {
		d.shaped = func(a *agent) {
			a.checks = []check{{name: "nothing", inspect: func(context.Context, *job, model.Outcome) finding { return finding{} }}}
		}
	}
	first := startAgentWith(t, config, checked)
	c.want(1, nil, sh("echo out; exit 3")...)
	c.outcome(t, 1)
	await.True(t, "acked", func() bool {
		_, err := os.Stat(filepath.Join(config.DataDir, jobsDir, "1-1", ackedFile))
		return err == nil
	})
	for i := range 2 {
		if text, err := wholeOutput(t, c, 1); text != "out\n" || err != nil {
			t.Errorf("output %q, %v", text, err)
		}
		if i == 0 {
			first.stop()
			startAgentWith(t, config, checked)
		}
	}
}
