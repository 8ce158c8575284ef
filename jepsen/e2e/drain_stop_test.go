package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// savesOnSignal is a training whose first run writes a checkpoint when it gets its signal, and exits with 0. A
// run that finds the checkpoint finishes.
const savesOnSignal = `if [ -e checkpoint ]; then echo continues on ${RC_DEVICE%:*} from $(cat checkpoint); exit; fi
	trap 'echo step 27 > checkpoint; exit 0' USR1
	echo training
	while :; do sleep 0.05; done`

func TestADrainWithADeadlineSavesTheWork(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 4})
	start := func(script string, flags ...string) string {
		args := append([]string{"run", "-n", "--detach", "--gpus", "1", "--max-runtime", "1h", "--sync", dirWith(t, "input", "")}, flags...)
		id := c.submit(append(args, "--", "sh", "-c", script)...)
		c.waitPrinted("training", "logs", id)
		return id
	}
	const signal = "--grace-signal=USR1@1m"
	background, requeued, warned := start(savesOnSignal, signal, "--preemptible"), start(savesOnSignal, signal, "--requeue"), start(savesOnSignal, signal)
	ordinary := start(`if [ -e checkpoint ]; then echo continues on ${RC_DEVICE%:*} from $(cat checkpoint); exit; fi
		echo step 20 > checkpoint; echo training; exec sleep 1000`)
	c.AddHost("far", 4)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	events := c.follower(ctx, t, "events")

	c.MustRC("drain", "box", "--deadline", "1h", "--detach")
	c.says(t, 0, []string{"preempted by the drain of host box"}, "wait", background)
	if j := c.job(requeued); j.State != "running" || j.Preemptions != 0 {
		t.Errorf("before the deadline, the job with --requeue is %+v", j)
	}
	c.MustRC("drain", "box", "--deadline", "1s")
	c.PowerOff(c.Agent)

	c.MustRC("wait", requeued)
	for _, id := range []string{background, requeued} {
		c.wantOutput("training\ncontinues on far from step 27\n", "logs", id)
		c.wantNotes(id)
	}
	for id, step := range map[string]int{warned: 27, ordinary: 20} {
		if j := c.job(id); j.State != "killed" || j.Message != "killed: host drained" {
			t.Errorf("job %s is %s: %s", id, j.State, j.Message)
		}
		c.wantOutput(fmt.Sprintf("continues on far from step %d\n", step), "again", id, "--resume")
	}
	c.Eventually("the cause of a stop in rc events", func() error {
		if text := events.text(t); !strings.Contains(text, requeued+" running (preempted by the drain of host box)") {
			return fmt.Errorf("it printed:\n%s", text)
		}
		return nil
	})
}

func TestEachResultShowsThatAJobWasCutShort(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	run := func(flags ...string) []string {
		args := append([]string{"run", "-n", "--gpus", "1", "--max-runtime", "60s", "--grace-signal=USR1@59s"}, flags...)
		return append(args, "--", "sh", "-c", savesOnSignal)
	}
	dir := dirWith(t, "input", "")
	array := c.submit(run("--detach", "--sync", dir, "--each", "seed=1")...)
	const text = "cut short by its time limit; use --requeue"
	c.says(t, 0, []string{text}, run("--cwd", c.Agent.TempDir(t))...) // without files, rc reads a job only if its output requests that
	c.says(t, 0, []string{text}, run("--sync", dir)...)
	id := c.lastJob().ID
	c.says(t, 0, []string{text}, "wait", id)
	c.says(t, 0, []string{"1 succeeded; 1 cut short by the time limit; use --requeue"}, "wait", array)
	for _, args := range [][]string{{"describe", id}, {"why", id}, {"jobs"}, {"describe", array}, {"jobs", array}} {
		c.waitPrinted("use --requeue", args...)
	}
	var waited struct {
		CutShort bool `json:"cut_short"`
	}
	if _, stderr, _ := c.exitOf("", "attach", id, "-o", "json"); json.Unmarshal([]byte(stderr), &waited) != nil || !waited.CutShort {
		t.Errorf("rc attach -o json printed %s", stderr)
	}
	if j := c.job(id); j.State != "succeeded" || !j.CutShort {
		t.Errorf("the job is %+v", j)
	}
}

func TestKillingTheJobsOfAUserEndsItsCopies(t *testing.T) {
	t.Parallel()
	c := startSlow(t, Options{Controllers: 1, Devices: 1})
	from, there := filepath.Join(t.TempDir(), "data"), c.Agent.TempDir(t)
	size := copySize()
	bulk(t, from, size)
	p := c.copying(t.Context(), t, c.Agent.Path(there), from, "box:gpu0:"+there+"/data")
	p.stopAt(size / 4)
	c.MustRC("kill", "--mine")
	_ = p.Process.Signal(syscall.SIGCONT)
	err := <-p.done
	if output := p.stderr.String(); err == nil || !strings.Contains(output, "killed by") {
		t.Errorf("exit code %d, %s", p.ProcessState.ExitCode(), output)
	}
}
