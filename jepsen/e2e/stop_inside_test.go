package e2e

import (
	"os"
	"path/filepath"
	"testing"
)

// The rc exec of a script is a process of the job. If it got the grace signal, it would kill its command.
func TestACommandThatAJobWaitsForKeepsItsGraceTime(t *testing.T) {
	t.Parallel()
	const (
		script  = `[ $RC_ATTEMPT = 1 ] || exec cat saved; rc exec $RC_JOB_ID -- sh -c "$0"`
		command = `trap 'echo saving; until [ -e go ]; do sleep 0.02; done; cp $RC_STOP_FILE saved; exit 0' TERM
			echo ready; while :; do sleep 0.02; done`
	)
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	dir := c.SharedDir()
	run := c.start("run", "-n", "--gpus", "1", "--max-runtime", "1h", "--grace-signal=TERM@5m", "--cwd", dir,
		"--env", "RC_CONFIG="+filepath.Join(dir, "none"), "--env", "PATH="+filepath.Dir(bin.RC)+":"+os.Getenv("PATH"), "--", "sh", "-c", script, command)
	run.prints("ready\n")
	c.MustRC("requeue", "j-1")
	run.prints("saving\n")
	if err := os.WriteFile(filepath.Join(dir, "go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	run.exits(0, "was queued again")
	c.wantOutput("ready\nsaving\nrequeued\n", "logs", "j-1")
	c.state("j-2", "succeeded")
}
