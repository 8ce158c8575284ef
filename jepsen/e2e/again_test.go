package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAgainRunsTheSameFilesWithTheGivenChanges(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	dir := t.TempDir()
	write := func(text string) {
		if err := os.WriteFile(filepath.Join(dir, "version"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("old")
	c.wantOutput("old 1 2\n", "run", "--name", "学习", "--sync", dir, "--priority", "3", "--retries", "2", "--max-runtime", "1h", "--env", "A=1", "--env", "B=2",
		"--", "sh", "-c", `echo "$(cat version) $A $B"`)
	write("new")
	c.wantOutput("old 1 3\n", "again", "j-1", "--env", "B=3", "--priority", "0", "--retries", "0", "--max-runtime", "0", "-d", "box:gpu1")
	if j := c.lastJob(); j.Name != "学习" || j.Priority != 0 || j.Retries != 0 || j.MaxRuntimeSeconds != 0 || j.DeviceID != "box:gpu1" {
		t.Errorf("%+v", j)
	}
	c.wantOutput("new  2\n", "again", "j-1", "--sync", dir, "--unset", "A", "--name", "")
	c.wantOutput("old", "again", "j-1", "--", "cat", "version")
	c.wantOutput("j-4\nj-2\nj-1\n", "jobs", "--name", "学习", "-o", "name")
	c.wantRefusal("one ID", "again", "j-1", "j-2")
	c.wantRefusal("--as", "again", "j-1", "--as", "bob")

	hold := c.submit("hold", "box:gpu0", "--ttl", "10m", "--reason", "test", "--name", "desk", "--detach")
	c.wantOutput("old 1 2\n", "again", "j-1", "--in", hold)
	c.wantOutput(hold+"\n", "ps", "--name", "desk", "-o", "name")
	c.wantRefusal("name is empty", "kill", "--mine", "--name", "")
	other := c.submit("again", "j-1", "--detach", "-d", "box:gpu1", "--", "sleep", "1000")
	c.state(other, "running")
	c.MustRC("kill", "--name", "desk")
	c.exitOf("", "wait", hold)
	c.wantOutput(other+"\n", "ps", "-o", "name")

	c.exitOf("first", "run", "--", "cat")
	piped := c.lastJob().ID
	c.wantRefusal("stdin", "again", piped)
	if out, stderr, code := c.exitOf("second", "again", piped); out != "second" || code != 0 {
		t.Errorf("exit code %d, printed %q\n%s", code, out, stderr)
	}
	c.wantOutput("", "again", piped, "-n")

	array := c.submit("run", "--each", "n=0-2", "--max-runtime", "1h", "--detach", "--", "sh", "-c", `echo "index $RC_ARRAY_INDEX"; test {n} != 1 -o -n "$FIXED"`)
	c.exitOf("", "wait", array)
	if out, stderr, code := c.exitOf("", "again", array, "--failed", "--env", "FIXED=1", "-o", "csv"); code != 0 || strings.Count(out, "\n") != 2 || !strings.Contains(out, "index 1") {
		t.Errorf("exit code %d, printed %q\n%s", code, out, stderr)
	}

	c.AddHost("far", 1)
	c.UntilRC("describe", "far:gpu0")
	ranks := c.submit("run", "--hosts", "2", "--detach", "--", "echo", "hello")
	c.exitOf("", "wait", ranks)
	if out := c.MustRC("again", ranks); strings.Count(out, "hello") != 2 {
		t.Errorf("two hosts have printed %q", out)
	}

	a := startAgent(t, c) // with another token
	first := a.must("succeeded", "run", `{"command":"echo $A $B","env":{"A":"1","B":"2"},"max_runtime":"1h","wait":30}`).Job
	if r := a.must("succeeded", "again", `{"job":%q,"env":{"A":"7"},"wait":30}`, first); r.Output != "7 2\n" {
		t.Errorf("%+v", r)
	}
	c.wantRefusal("only its owner", "again", first)
	array = a.must("failed", "run", `{"command":"test {n} != 1","each":["n=0-2"],"max_runtime":"1h","wait":30}`).Job
	if r := a.must("failed", "again", `{"job":%q,"failed":true,"wait":30}`, array); strings.Count(r.Output, "\n") != 1 || !strings.Contains(r.Output, "n=1") {
		t.Errorf("%+v", r)
	}
	a.must(other, "status", `{"name":"学习"}`)

	variables := filepath.Join(dir, ".env")
	if err := os.WriteFile(variables, []byte("A=7\r\nB='8 9'\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c.wantOutput("old  8 9\n", "again", "j-1", "--env-file", variables, "--unset", "A")
}
