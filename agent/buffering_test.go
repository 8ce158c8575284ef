package agent

import (
	"os/exec"
	"testing"

	"rcd/internal/testing/await"
	"rcd/wire"
)

// Python buffers what it prints to anything but a terminal: without the setting
// a program that prints all the time is silent for the idle timeout, and what it
// printed last is lost when it is killed.
func TestPythonOutputIsNotBuffered(t *testing.T) {
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip("no python3 on this machine")
	}
	c := newControl(t)
	startAgent(t, testConfig(dataDir(t), c))
	c.want(1, nil, python, "-c", "import time; print('step 1'); time.sleep(600)")
	await.True(t, "the line, while the program runs", func() bool {
		text, _, err := c.tryOutput("j-1", 0, false)
		return err == nil && text == "step 1\n"
	})
	c.kill(1)
	c.outcome(t, 1)
	c.want(2, func(s *wire.StartJob) { s.Env = map[string]string{"PYTHONUNBUFFERED": ""} }, sh("echo [$PYTHONUNBUFFERED]")...)
	c.outcome(t, 2)
	if text, _ := c.output(t, "j-2", 0, true); text != "[]\n" {
		t.Errorf("the submitter's own choice: %q", text)
	}
}
