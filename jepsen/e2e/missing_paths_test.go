package e2e

import (
	"strings"
	"testing"
)

func TestASourceThatBringsNoFileGivesANote(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	d := c.desk(t)
	// The command does not contain the name, so only a note can show it.
	const write = "mkdir out; echo 1 > out/$(echo CKPT | tr A-Z a-z); echo 1 > out/log"
	const typo = `attempt 1 started without "out/chkpt", which is not among the results of j-1; the nearest path is "out/ckpt"`
	d.rc(0, `job j-1 wrote no file at the --results path "plots"`, "run", "--results", "out", "--results", "plots", "--", "sh", "-c", write)
	d.rc(0, typo, "run", "--from", "j-1:out/chkpt", "--from", "j-1:out/log", "--", "cat", "out/log")
	d.rc(0, typo, "wait", d.rc(0, "", "run", "--from", "j-1:out/chkpt", "--detach", "--", "true"))
	for _, verb := range []string{"describe", "why"} {
		if out := d.rc(0, "", verb, "j-3"); !strings.Contains(strings.Join(strings.Fields(out), " "), typo) {
			t.Errorf("rc %s lacks the note:\n%s", verb, out)
		}
	}
	if out := d.rc(0, "", "raft", "log", "-o", "json"); strings.Contains(out, "out/ckpt") || strings.Contains(out, "out/chkpt") {
		t.Errorf("the log shows the name of a result:\n%s", out)
	}
	d.rc(0, "attempt 1 got no files from j-3, which has no results", "run", "--from", "j-1", "--from", "j-3", "--", "true")

	array := d.rc(0, "", "run", "--each", "n=1-2", "--results", ".", "--detach", "--", "sh", "-c", "echo 1 > score-{n}")
	d.rc(0, `"scroe-2", which no job of `+array+` has among its results; the nearest path is "score-2"`, "run", "--from", array+":scroe-2", "--", "true")
	if out := d.rc(0, "", "run", "--from", array+":score-2", "--from", "j-1:out", "--from", "j-1:out/ckpt", "--", "true"); strings.Contains(out, "note") {
		t.Errorf("each path has brought a file, but rc prints:\n%s", out)
	}
}
