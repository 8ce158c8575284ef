package e2e

import (
	"strings"
	"testing"
)

func TestAgainReportsWhatExistsAndTheCommandsForTheRest(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	run := func(args ...string) string { return c.submit(append([]string{"run", "--detach"}, args...)...) }
	wantMessage := func(text string, args ...string) {
		t.Helper()
		if _, stderr, code := c.exitOf("", args...); code != 0 || !strings.Contains(stderr, text) {
			t.Errorf("rc %v: exit code %d, without %q:\n%s", args, code, text, stderr)
		}
	}
	fails := `test -n "$FIXED"`
	blocker := run("--", "sleep", "1000") // so that the steps wait
	run("--", "sh", "-c", fails)
	run("--", "sh", "-c", fails)
	run("--after", "j-2", "--each", "n=1-2", "--env", "N={n}", "--", "true")
	run("--after", "a-4", "--after", "j-3", "--", "true")
	c.MustRC("kill", blocker)
	c.exitOf("", "wait", "j-2", "j-3", "j-6")
	wantMessage("first rerun a-4", "again", "j-3", "--env", "FIXED=1")
	wantMessage("a4=$(rc again a-4 --after j-8 --detach) && rc again j-6 --after j-7 --after $a4 --detach", "again", "j-2", "--env", "FIXED=1")

	array := run("--each", "n=1-2", "--", "sh", "-c", `test {n} = "$FIXED"`)
	c.exitOf("", "wait", array)
	c.exitOf("", "again", array, "--failed", "--env", "FIXED=1")
	wantMessage("rc kill a-13 && rc again a-11 --failed", "again", array, "--failed", "--detach")
	c.exitOf("", "wait", "a-13")
	if out := c.MustRC("describe", array) + c.MustRC("describe", "a-11"); !strings.Contains(out, "repeated by") || !strings.Contains(out, "repeats") {
		t.Errorf("the arrays do not name each other:\n%s", out)
	}

	run("--", "sleep", "1000")
	queued := run("--", "true")
	wantMessage("rc kill "+queued, "again", queued, "--detach")
	wantMessage("already resubmitted as j-17 (queued)", "again", queued, "--detach")
}
