package e2e

import (
	"strings"
	"testing"
)

func TestTheLastSaveAndTheRestOutliveTheirHost(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	far := c.AddHost("far", 1)
	run := []string{"run", "-n", "-d", "far:gpu0", "--results", "out"}
	c.MustRC(append(run, "--", "sh", "-c", "mkdir out; echo 1 > out/score; echo 2 > out/model; echo 3 > scratch")...)
	c.waitStored(true, "j-1")
	c.says(t, 0, []string{"outside of --results: 1 file", "only on host far"}, "wait", "j-1")
	id := c.submit(append(run, "--detach", "--", "sh", "-c",
		`mkdir out; echo good > out/last; echo kept > rest; trap 'echo torn > out/last; exit 1' TERM; `+bin.RC+` save; sleep 1000 & wait`)...)
	c.waitStored(false, id)
	c.says(t, 0, []string{"results of 1 job are only on host far", "'s job j-1", "rc cp --no-clobber j-1:. j-1"}, "drain", "far", "--deadline", "0s")
	c.copies(t, 0, nil, "out/model=2 out/score=1 scratch=3", "j-1:.")
	c.says(t, 0, []string{"3 files", "the controllers and host far"}, "files", "j-1")

	c.loseHostsQuickly()
	c.PowerOff(far)
	c.says(t, 2, []string{"'s job j-1", "--yes"}, "retire", "--host", "far")
	c.UntilRC("retire", "--host", "far", "--yes")
	c.copies(t, 0, nil, "out/last=torn rest=kept", id+":.")
	c.copies(t, 0, []string{"rc save"}, "out/last=good", "--saved", id+":.")
	c.says(t, 0, []string{"2 files"}, "files", id)
	c.says(t, 0, []string{"1 file,"}, "files", id, "--saved")
	c.copies(t, 0, []string{"outside of --results are missing"}, "out/model=2 out/score=1", "j-1:.")
	c.copies(t, 3, []string{"omit --saved"}, "", "--saved", "j-1:.")
	c.says(t, 3, []string{"omit --saved"}, "again", "j-1", "--resume", "--saved")

	c.MustRC("again", id, "--resume", "--saved", "--gpus", "1", "--", "grep", "good", "out/last")
	c.MustRC("again", id, "--resume", "--gpus", "1", "--", "grep", "kept", "rest")
	c.MustRC("run", "-n", "--from", "1:out/score", "--", "sh", "-c", "test -f out/score && test ! -e out/model")
}

func TestACheckpointOutsideOfThePathsSurvivesAPowerCutAfterASave(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	far := c.AddHost("far", 1)
	c.MustRC("settings", "max_bundle_bytes", "1048576")
	save := bin.RC + ` save 2>&1; echo code $?; `
	id := c.submit("run", "-n", "--detach", "-d", "far:gpu0", "--results", "out", "--", "sh", "-c",
		`mkdir out ckpt; echo 1 > out/log; echo 500 > ckpt/step; `+save+`echo 2 > out/log; head -c 2M /dev/zero > ckpt/big; `+save+`echo ready; exec sleep 1000`)
	c.waitPrinted("ready", "logs", id)
	out := c.MustRC("logs", id)
	t.Log(out)
	if strings.Count(out, "code 0") != 2 || strings.Count(out, "not saved: 2 files") != 1 || !strings.Contains(out, "max_bundle_bytes") {
		t.Errorf("want two successes, of which the second names the rest and the limit")
	}
	c.loseHostsQuickly()
	c.PowerOff(far)
	c.UntilRC("retire", "--host", "far", "--yes")
	c.copies(t, 0, nil, "ckpt/step=500 out/log=2", "--saved", id+":.")
	c.wantOutput("500\n2\n", "again", id, "--resume", "--gpus", "1", "--", "cat", "ckpt/step", "out/log")
}

func TestASavedRestGivesWayToThePathsOfAnotherSave(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	c.MustRC("settings", "max_bundle_share_bytes", "20000000") // half of it is for results
	run := []string{"run", "-n", "--gpus", "1", "--results", "out"}
	first := c.submit(append(run, "--detach", "--", "sh", "-c",
		`mkdir out; echo 1 > out/log; head -c 6M /dev/urandom > ckpt; `+bin.RC+` save 2>&1; exec sleep 1000`)...)
	c.waitPrinted("2 files, 6.3 MB", "logs", first)
	c.MustRC(append(run, "--", "sh", "-c", `mkdir out; head -c 5M /dev/urandom > out/model; `+bin.RC+` save`)...)
	c.says(t, 0, []string{"1 file,"}, "files", first, "--saved")
	c.waitPrinted("deleted its saved files", "why", first, "-o", "json")
}
