package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// trainer takes one step in each attempt. At its signal it saves a checkpoint, as soon as the file of its first
// argument exists, and exits with 0. The attempt of its second argument finishes the work.
const trainer = `import os, signal, sys, time
stopped = []
signal.signal(signal.SIGUSR1, lambda *_: stopped.append(True))
attempt = os.environ["RC_ATTEMPT"]
step = int(open("checkpoint").read()) if os.path.exists("checkpoint") else 0
print(f"attempt {attempt} continues at step {step}")
if attempt == sys.argv[2]:
    sys.exit(0)
while not stopped:
    time.sleep(0.01)
print(f"attempt {attempt} is stopped: {open(os.environ['RC_STOP_FILE']).read().strip()}")
while not os.path.exists(sys.argv[1]):
    time.sleep(0.01)
with open("checkpoint", "w") as f:
    f.write(str(step + 1))
print(f"saved after {len(stopped)} signal")
`

// training is rc run with the trainer in a directory of --sync.
type training struct {
	*follower
	c        *Cluster
	maySave  string // the file that lets the trainer save
	expected string // its output so far
}

func (c *Cluster) train(t *testing.T, attempts int, flags ...string) *training {
	t.Helper()
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("this machine has no python3")
	}
	dir, r := t.TempDir(), &training{c: c, maySave: filepath.Join(c.SharedDir(), "save")}
	if err := os.WriteFile(filepath.Join(dir, "train.py"), []byte(trainer), 0o644); err != nil {
		t.Fatal(err)
	}
	args := append([]string{"run", "-d", "box:gpu0", "--sync", dir}, flags...)
	r.follower = c.follower(t.Context(), t, append(args, "--", "python3", "train.py", r.maySave, fmt.Sprint(attempts))...)
	return r
}

// prints waits until rc run has printed one more line.
func (r *training) prints(t *testing.T, format string, args ...any) {
	t.Helper()
	r.expected += fmt.Sprintf(format+"\n", args...)
	r.c.Eventually("the output "+r.expected, func() error {
		if text := r.text(t); !strings.HasPrefix(text, r.expected) {
			return fmt.Errorf("stdout %q, stderr %s", text, r.stderr)
		}
		return nil
	})
}

func (r *training) allowSaving(t *testing.T) {
	t.Helper()
	if err := os.WriteFile(r.maySave, nil, 0o600); err != nil {
		t.Fatal(err)
	}
}

// succeeds requires the exit code 0, the same output from rc run and rc logs, and one message for each return.
func (r *training) succeeds(t *testing.T, returns ...string) {
	t.Helper()
	if code := r.exit(t); code != 0 || r.text(t) != r.expected {
		t.Errorf("exit code %d, stdout %q, stderr %s", code, r.text(t), r.stderr)
	}
	if logs := r.c.MustRC("logs", "j-1"); logs != r.expected {
		t.Errorf("rc logs printed %q", logs)
	}
	for i, how := range returns {
		if line := fmt.Sprintf("job j-1 was queued again; attempt %d on box:gpu0: %s", i+1, how); strings.Count(r.stderr.String(), line) != 1 {
			t.Errorf("stderr must have %q once: %s", line, r.stderr)
		}
	}
}

func TestAPreemptedProgramContinuesFromItsCheckpointAlsoWhenTheLeaderIsKilled(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1})
	c.MustRC("settings", "preempt_after_ms", "0")
	r := c.train(t, 4, "--preemptible", "--grace-signal=USR1@5m", "--max-runtime", "1h")
	for attempt := 1; attempt <= 3; attempt++ {
		r.prints(t, "attempt %d continues at step %d", attempt, attempt-1)
		ordinary := c.submit("run", "--detach", "-d", "box:gpu0", "--", "rm", r.maySave)
		r.prints(t, "attempt %d is stopped: preempted", attempt)
		if attempt == 2 {
			c.Leader().End(syscall.SIGKILL)
		}
		r.allowSaving(t)
		r.prints(t, "saved after 1 signal")
		c.MustRC("wait", ordinary) // rm fails if it starts before the trainer can save
	}
	r.prints(t, "attempt 4 continues at step 3")
	r.succeeds(t, "preempted", "preempted", "preempted")
}

func TestARequeuedProgramContinuesFromItsCheckpoint(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	r := c.train(t, 2, "--grace-signal=USR1@5m", "--max-runtime", "1h")
	r.allowSaving(t)
	r.prints(t, "attempt 1 continues at step 0")
	c.MustRC("requeue", "j-1")
	r.prints(t, "attempt 1 is stopped: requeued")
	r.prints(t, "saved after 1 signal")
	r.prints(t, "attempt 2 continues at step 1")
	r.succeeds(t, "requeued")
}

func TestAJobWithRequeueContinuesAfterItsTimeLimit(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	// The signal is due at once. The last attempt may get it, too, so it must end before its handler exists.
	script := `[ $RC_ATTEMPT = 3 ] && exit 7; trap 'cat $RC_STOP_FILE; exit 0' USR1; while :; do sleep 0.02; done`
	run := c.start("run", "-d", "box:gpu0", "--requeue", "--max-runtime", "1h", "--grace-signal=USR1@1h", "--", "sh", "-c", script)
	run.exits(7, "job j-1 was queued again; attempt 2 on box:gpu0: ended at its time limit")
	if logs := c.MustRC("logs", "j-1"); logs != "time_limit\ntime_limit\n" {
		t.Errorf("rc logs printed %q", logs)
	}
}

func TestFollowersHaveTheWholeOutputOfAJobThatReturnsOnAnotherHost(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.AddHost("far", 2)
	far := c.submit("hold", "far:gpu0", "--detach", "--ttl", "1h", "--reason", "first")
	gate := filepath.Join(c.SharedDir(), "gate")
	script := `trap 'echo saved; exit 0' USR1; echo on $RC_DEVICE; until [ -e ` + gate + ` ]; do sleep 0.02; done`
	id := c.submit("run", "--detach", "--gpus", "1", "--requeue", "--max-runtime", "1h", "--grace-signal=USR1@5m", "--", "sh", "-c", script)
	logs, wait := c.start("logs", "-f", id), c.start("wait", id)
	logs.prints("on box:gpu0\n")
	c.submit("hold", "box:gpu0", "--detach", "--ttl", "1h", "--reason", "next")
	c.MustRC("requeue", id)
	line := "job " + id + " was queued again; attempt 1 on box:gpu0: requeued"
	logs.prints(line)
	wait.prints(line)
	c.MustRC("release", far)
	logs.prints("on far:gpu0\n")
	if err := os.WriteFile(gate, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	logs.exits(0, "saved\n")
	wait.exits(0, "succeeded")
	if text := c.MustRC("logs", id); text != "on box:gpu0\nsaved\non far:gpu0\n" {
		t.Errorf("rc logs printed %q", text)
	}
}
