package agent

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

// deaths has the points for tests in which several agents die one after the other.
var deaths = map[point][]point{
	atUnfenced: {atFenceRaised, atUnfenced}, // during the recovery from an earlier death
	atAdopting: {atRunningNoted, atAdopting},
}

// The test kills an agent with SIGKILL at each point. One job exits with 7, one is killed and exits
// with 9, and one is killed before it starts. The next agent must always report the correct
// outcomes, and no job may run twice.
func TestAnAgentKilledAtAnyPointLosesNothing(t *testing.T) {
	for _, p := range points {
		t.Run(string(p), func(t *testing.T) {
			c := newControl(t)
			c.recordStarts()
			dir, up := dataDir(t), filepath.Join(t.TempDir(), "up")
			on := func(device string) func(*wire.StartJob) {
				return func(s *wire.StartJob) { s.Devices = []string{"box:" + device} }
			}
			c.want(1, on("gpu0"), sh("echo one; echo two; sleep 0.05; exit 7")...)
			c.want(2, on("gpu1"), sh("exec 2>/dev/null; trap 'echo bye; exit 9' TERM; : > "+up+"; while :; do sleep 0.02; done")...)
			c.want(3, on("gpu2"), "true")
			c.kill(3)
			killWhen(t, c, 2, up)

			if p == atRecalled { // acked and then ordered again, as by a controller that was restored from a backup
				first := startProcess(t, c, dir, "")
				await.True(t, "outcome of the first job acked", func() bool {
					_, err := os.Stat(filepath.Join(dir, jobsDir, "1-1", ackedFile))
					return err == nil
				})
				first.end(unix.SIGKILL)
				c.want(1, on("gpu0"), "true")
			}
			sequence := deaths[p]
			if sequence == nil {
				sequence = []point{p}
			}
			for _, last := range sequence {
				startProcess(t, c, dir, last).killedItself(t)
			}
			startProcess(t, c, dir, "")

			if o := c.outcome(t, 1); o.End != model.EndExited || o.ExitCode == nil || *o.ExitCode != 7 || o.OutputLength != 8 || len(o.Faults) > 0 {
				t.Errorf("the job that ended with 7: %+v", o)
			}
			if o := c.outcome(t, 2); o.End != model.EndKilled || o.ExitCode == nil || *o.ExitCode != 9 || o.OutputLength != 4 || len(o.Faults) > 0 {
				t.Errorf("the job that was killed and ended with 9: %+v", o)
			}
			if o := c.outcome(t, 3); o.End != model.EndKilled || o.OutputLength != 0 || len(o.Faults) > 0 {
				t.Errorf("the job that was killed before it began: %+v", o)
			}
			await.True(t, "no job left", func() bool { c.mu.Lock(); defer c.mu.Unlock(); return len(c.desired) == 0 })
			if p != atRemoving {
				if text, err := wholeOutput(t, c, 1); text != "one\ntwo\n" || err != nil {
					t.Errorf("output %q, %v", text, err)
				}
				if text, err := wholeOutput(t, c, 2); text != "bye\n" || err != nil {
					t.Errorf("output %q, %v", text, err)
				}
			}
			if begun := c.started(t); !slices.Equal(begun, []uint64{1, 2}) {
				t.Errorf("jobs started: %v", begun)
			}
		})
	}
}

// killWhen kills a job when a file exists. It stops waiting when the test ends.
func killWhen(t *testing.T, c *control, job uint64, file string) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	t.Cleanup(func() { cancel(); <-done })
	go func() {
		defer close(done)
		tick := time.NewTicker(2 * time.Millisecond)
		defer tick.Stop()
		for {
			if _, err := os.Stat(file); err == nil {
				c.kill(job)
				return
			}
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}
		}
	}()
}
