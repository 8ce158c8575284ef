package e2e

import (
	"strings"
	"testing"
)

func TestTheTailOfAProgressBarIsItsLastState(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	const bar = `echo loading; seq 100000 | sed 's/.*/& of 100000, 9it\/s/' | tr '\n' '\r'; echo '100% acc=0.{seed}'`
	wantLines(t, c.MustRC("run", "--each", "seed=1,2", "--", "sh", "-c", bar), "JOB", `j-1 .* 100% acc=0\.1\n`, `j-2 .* 100% acc=0\.2\n`)
	for _, args := range [][]string{{"--compact", "j-2"}, {"a-1"}} {
		if out := c.MustRC(append([]string{"logs", "--tail", "2"}, args...)...); len(out) > 1<<10 || !strings.Contains(out, "loading\n") || !strings.HasSuffix(out, "100% acc=0.2\n") {
			t.Errorf("%s: %d bytes, %.200q", args, len(out), out)
		}
	}
	if out := c.MustRC("logs", "--tail", "2", "j-1"); strings.Count(out, "\r") != 100_000 {
		t.Errorf("a pipe has received %d bytes, want every state", len(out))
	}
}
