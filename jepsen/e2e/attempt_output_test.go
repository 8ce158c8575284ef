package e2e

import (
	"strings"
	"syscall"
	"testing"
)

// The agent reports such an attempt with no output, because only a shim knows where that begins.
func TestAnAttemptThatIsKilledBeforeItsStartKeepsTheEarlierOutput(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	far := c.AddHost("far", 2) // its devices have more labels, so the job starts on box
	job := c.submit("run", "--detach", "--gpus", "1", "--preemptible", "--", "sh", "-c", "echo first on $RC_DEVICE; exec sleep 600")
	c.waitPrinted("first on box", "logs", job)
	if err := far.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	c.MustRC("drain", "box", "--detach")
	c.waitJob(job, "assigned")
	far.End(syscall.SIGKILL) // with the order to start
	c.MustRC("kill", job)
	far.Start(t)
	c.waitJob(job, "killed")
	if got := c.MustRC("logs", job); got != "first on box:gpu0\n" {
		t.Errorf("rc logs printed %q", got)
	}
}

func TestOutputIsIncompleteIfTheAttemptAfterALostOneNeverStarts(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	far := c.AddHost("far", 2)
	job := c.submit("run", "--detach", "--gpus", "1", "--retries", "1", "--", "sh", "-c", "echo first on $RC_DEVICE; exec sleep 600")
	c.waitPrinted("first on box", "logs", job)
	c.MustRC("drain", "box", "--detach")
	if err := far.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	if err := c.Agent.Shims()[0].Kill(); err != nil {
		t.Fatal(err)
	}
	c.waitJob(job, "assigned")
	far.End(syscall.SIGKILL)
	c.MustRC("kill", job)
	far.Start(t)
	c.waitJob(job, "killed")
	far.End(syscall.SIGKILL) // readers must not wait for it
	if _, text, err := c.Get(c.Nodes[0], "/v1/jobs/"+job+"/logs"); err != nil || !strings.Contains(string(text), "an attempt was lost") {
		t.Errorf("the logs are %q, error %v", text, err)
	}
	cmd, stdout, stderr := c.RC(t.Context(), "logs", job)
	err := cmd.Run()
	if got := stdout.String() + stderr.String(); err == nil || !strings.HasPrefix(got, "first on box:gpu0\n") || !strings.Contains(got, "an attempt was lost") {
		t.Errorf("rc logs printed %q, error %v", got, err)
	}
}
