package e2e

import (
	"strings"
	"testing"
)

// savesElsewhere is a training whose checkpoint is outside of out, where a link leads to it.
const savesElsewhere = `#!/bin/sh
	if [ -e out/latest ]; then echo continues on ${RC_DEVICE%:*} from $(cat out/latest); exit; fi
	mkdir out out-char; echo step 60 > out-char/ckpt; ln -s $PWD/out-char/ckpt out/latest
	echo training; exec sleep 1000`

func TestFilesOutsideOfThePathsFollowADrainedJob(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	start := func(flags ...string) string {
		args := append([]string{"run", "-n", "--detach", "--gpus", "1", "--results", "out", "--sync", dirWith(t, "train.sh", savesElsewhere)}, flags...)
		id := c.submit(append(args, "--", "sh", "-c", "chmod +x train.sh && exec ./train.sh")...)
		c.waitPrinted("training", "logs", id)
		return id
	}
	moved, ended := start("--preemptible"), start()
	c.waitPrinted("out-char/ckpt", "files", ended)
	c.AddHost("far", 2)
	c.MustRC("drain", "box", "--deadline", "1s")
	c.PowerOff(c.Agent)

	c.waitPrinted("continues on far from step 60", "logs", moved)
	c.wantOutput("continues on far from step 60\n", "again", ended, "--resume")
	edited := dirWith(t, "train.sh", strings.Replace(savesElsewhere, "continues", "is fixed", 1))
	c.wantOutput("is fixed on far from step 60\n", "again", ended, "--resume", "--sync", edited)
	c.wantOutput("out\n", "run", "-n", "--gpus", "1", "--from", moved, "--", "ls")
}

func TestASaveSucceedsWhileALoggerAppends(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.MustRC("run", "-n", "--results", ".", "--", "sh", "-ec",
		"touch log; while :; do echo loss >> log; sleep 0.002; done & for i in 1 2 3; do "+bin.RC+" save; done; kill $!")
}
