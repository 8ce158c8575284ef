package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestAdviceOfTheQueueStartsAJob(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	contains := func(text string, parts ...string) {
		t.Helper()
		for _, part := range parts {
			if !strings.Contains(text, part) {
				t.Errorf("%q is missing in:\n%s", part, text)
			}
		}
	}
	const both = "host=box"
	c.MustRC("run", "-n", "--detach", "--select", both, "--max-runtime", "150m", "--", "sleep", "1000")
	out, _ := c.exits(t, 0, "run", "-n", "--select", both, "--count", "2", "--explain")
	contains(out, "\nwith --count 1: now\n")

	// j-2 reserves the free device. A script gets no advice.
	if _, stderr := c.exits(t, 0, "run", "-n", "--detach", "--select", both, "--count", "2", "--", "true"); strings.Contains(stderr, "with --") {
		t.Errorf("advice in a script: %s", stderr)
	}
	out, _ = c.exits(t, 0, "run", "-n", "--select", both, "--explain")
	contains(out, "\nwith --max-runtime 2h: now\nwith --preemptible: now\n")
	if out, _ = c.exits(t, 0, "run", "-n", "--select", both, "--keep", "5m", "--grace-signal=USR1@2h", "--explain"); strings.Contains(out, "\nwith --") {
		t.Errorf("advice against the other options:\n%s", out)
	}

	waiting, output, _ := c.RC(t.Context(), "run", "-n", "--select", both, "--", "echo", "started")
	messages := newFile(t, "messages")
	waiting.Stderr = messages.File
	if err := waiting.Start(); err != nil {
		t.Fatal(err)
	}
	c.Eventually("advice", func() error {
		text, err := os.ReadFile(messages.Name())
		if err == nil && !strings.Contains(string(text), "rc: with --max-runtime 2h: now (rc change j-3 --max-runtime 2h)\n") {
			return fmt.Errorf("%s", text)
		}
		return err
	})
	contains(c.MustRC("why", "j-3"), "\nwith --preemptible: now (cancel j-3 first, then submit again)\n")
	contains(c.MustRC("why", "j-3", "-o", "json"), `"steps": [`, `"max_runtime_seconds": 7200`, `"keeps_place": true`)
	c.exits(t, 2, "change", "j-3")
	_, stderr := c.exits(t, 0, "change", "j-3", "--max-runtime", "2h", "--priority", "-1")
	contains(stderr, "job j-3 now has a time limit of 2h, priority -1; it is assigned to box:gpu")
	if err := waiting.Wait(); err != nil || output.String() != "started\n" {
		t.Errorf("error %v, output %q", err, output)
	}
	_, stderr = c.exits(t, 125, "change", "j-3", "--name", "late", "-o", "json")
	contains(stderr, `"code":"not_changeable"`, "rc again j-3")

	screen, _ := c.startScreen(t.Context(), t, "run", "-n", "--detach", "--select", both, "--", "true")
	if err := <-screen.done; err != nil {
		t.Fatal(err)
	}
	contains(screen.stderr.String(), "(rc change j-4 --max-runtime 2h)")

	a := startAgent(t, c)
	a.must(`With "max_runtime":"2h" it would start now`, "preview", `{"select":%q,"max_runtime":"8h"}`, both)
	a.must(`change {"job":"j-5","max_runtime":"2h"}`, "run", `{"select":%q,"max_runtime":"8h","command":"true","wait":1}`, both)
	a.must("it is assigned to", "change", `{"job":"j-5","max_runtime":"2h"}`)
}
