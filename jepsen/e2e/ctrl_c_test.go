package e2e

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// interruptible saves after Ctrl-C, and then takes the seconds in its argument.
const interruptible = `import os, sys, time
try:
    print("training")
    time.sleep(600)
except KeyboardInterrupt:
    time.sleep(0.2)
    open("saved" + os.environ["NODE_RANK"], "w").close()
    print("saved")
    time.sleep(int(sys.argv[1]))
`

// atPrompt runs a line in a shell whose three streams are a terminal. Like an interactive one, it outlives Ctrl-C.
func (d *desk) atPrompt(line string) *terminalRC {
	s := &terminalRC{Keyboard: NewKeyboard(d.t, 80, 24), out: newFile(d.t, "screen")}
	cmd := d.recipeCommand(d.t.Context(), "trap : INT QUIT; set +e; "+line+"; echo exit $?; exec sleep 600")
	cmd.Stdout, cmd.Stderr = s.far, s.far
	s.Join(cmd)
	if err := cmd.Start(); err != nil {
		d.t.Fatal(err)
	}
	go func() { _, _ = io.Copy(s.out.File, s.File) }()
	d.t.Cleanup(func() {
		_ = cmd.Wait() // it was interrupted
		d.t.Log(s.shows(d.t))
	})
	return s
}

// pressAfter presses Ctrl-C after each text.
func (d *desk) pressAfter(s *terminalRC, texts ...string) {
	d.t.Helper()
	for _, text := range texts {
		s.waitFor(d.t, d.Cluster, text)
		if _, err := s.WriteString("\x03"); err != nil {
			d.t.Fatal(err)
		}
	}
}

func TestCtrlCInterruptsTheProgram(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.AddHost("far", 2)
	d := c.desk(t)
	d.write("train.py", interruptible)

	s := d.atPrompt("rc run --sync . --fetch --requeue --hosts 2 --gpus 1 -- /usr/bin/python3 train.py 0 2>&1 | tee /dev/null")
	s.waitFor(t, c, "0: training")
	d.pressAfter(s, "1: training", "Press Ctrl-C again")
	for _, text := range []string{"0: saved", "1: saved", "killed by", "exit 130"} {
		s.waitFor(t, c, text)
	}
	for _, name := range []string{"saved0", "saved1"} {
		if _, err := os.Stat(filepath.Join(d.dir, name)); err != nil {
			t.Error(err)
		}
	}
	if j := c.job("j-1"); j.State != "killed" || j.ExitCode == nil || *j.ExitCode != 0 {
		t.Errorf("%+v, want killed with exit code 0", j)
	}

	s = d.atPrompt("rc run --sync . --grace-signal=USR1@4m --max-runtime 1h -- /usr/bin/python3 train.py 600")
	s.waitFor(t, c, "training")
	id := d.runRecipe("rc ps -o name")
	inside := d.atPrompt("rc exec " + id + " -- /usr/bin/python3 train.py 0")
	d.pressAfter(inside, "training")
	inside.waitFor(t, c, "saved")
	inside.waitFor(t, c, "exit 130")

	d.pressAfter(s, "training", "Press Ctrl-C again", "has up to 4m")
	s.waitFor(t, c, "is still stopping")
	s.waitFor(t, c, "exit 130")
	c.waitPrinted("saved", "logs", id)
	c.waitJob(id, "running")
	c.MustRC("kill", id)
	c.waitJob(id, "killed")
	d.runRecipe("rm saved0 saved1") // the unfetched jobs below write them again

	d.write("run.sh", "RC_CONFIG=none "+bin.RC+" exec $RC_JOB_ID -- /usr/bin/python3 $PWD/train.py 0; echo next step")
	hold := c.submit("hold", "--detach", "--ttl", "1h", "--reason", "test")
	for _, where := range []string{"", "--in " + hold} {
		s = d.atPrompt("rc run --sync . " + where + " -- /bin/bash run.sh </dev/null")
		d.pressAfter(s, "training", "Press Ctrl-C again")
		s.waitFor(t, c, "exit 130")
		if shown := s.shows(t); !strings.Contains(shown, "saved") || strings.Contains(shown, "next step") {
			t.Errorf("%q: want a save, and the end of the script:\n%s", where, shown)
		}
	}
}
