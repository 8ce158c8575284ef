package e2e

import (
	"strings"
	"testing"
)

func TestAPathOfFromThatBringsNoFileKeepsTheJobFromStarting(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	d := c.desk(t)
	// The command does not contain the name, so only a hint can show it.
	const write = "mkdir out; echo 1 > out/$(echo CKPT | tr A-Z a-z); echo 1 > out/log"
	const typo = `"out/chkpt" is not among the results of j-1; the nearest path is "out/ckpt"`
	d.rc(0, `job j-1 wrote no file at the --results path "plots"`, "run", "--results", "out", "--results", "plots", "--", "sh", "-c", write)
	d.rc(126, typo, "run", "--from", "j-1:out/log", "--from", "j-1:out/chkpt", "--retries", "2", "--", "true")
	d.rc(126, typo, "wait", d.rc(0, "", "run", "--from", "j-1:out/chkpt", "--detach", "--", "true"))
	if out := d.rc(0, "", "raft", "log", "-o", "json"); strings.Contains(out, "out/ckpt") || strings.Contains(out, "out/chkpt") {
		t.Errorf("the log shows the name of a result:\n%s", out)
	}
	empty := d.rc(0, "", "run", "--results", ".", "--detach", "--", "true")
	d.rc(0, "attempt 1 got no files from "+empty+", which has no results", "run", "--from", "j-1", "--from", empty, "--", "true")
	d.rc(126, `"out" is not among the results of `+empty, "run", "--from", empty+":out", "--", "true")

	array := d.rc(0, "", "run", "--each", "n=1-2", "--results", ".", "--detach", "--", "sh", "-c", "echo 1 > score-{n}")
	d.rc(126, `"scroe-2" is not among the results of `+array+`; the nearest path is "score-2"`, "run", "--from", array+":scroe-2", "--", "true")
	if out := d.rc(0, "", "run", "--from", array+":score-2", "--from", "j-1:out", "--from", "j-1:out/ckpt", "--", "true"); strings.Contains(out, "note") {
		t.Errorf("each path has brought a file, but rc prints:\n%s", out)
	}
}
