package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestTheAdviceAfterAJobWithoutItsLocalFileWorksWhenPasted(t *testing.T) {
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	dir := filesIn(t, t.TempDir(), map[string]string{"train.sh": "#!/bin/sh\necho trained\n", ".rc.yaml": "defaults:\n  max-runtime: 1h\n"})
	if err := os.Chmod(filepath.Join(dir, "train.sh"), 0o755); err != nil {
		t.Fatal(err)
	}
	again := regexp.MustCompile(`rc again [^"\n]*`)
	for command, want := range map[string]int{
		"rc run -- sh train.sh":                                      1,
		"rc run -- ./train.sh":                                       1,
		"rc run -o json -- sh train.sh":                              1,
		"rc run --cwd / -- sh train.sh":                              1,
		"rc run -- sh -c 'test -f train.sh && echo trained'":         1,
		"rc run --each seed=0-1 -- sh train.sh {seed}":               1,
		"rc run --each step=train -- sh {step}.sh":                   1,
		"rc wait $(rc run --detach -- sh train.sh)":                  1,
		"rc wait $(rc run --detach --each i=0-1 -- ./train.sh {i})":  1,
		`rc run -- sh -c "cd $PWD && grep absent train.sh"`:          0,
		"rc run -- sh absent.sh":                                     0,
		"rc run -- absent train.sh":                                  0,
		"rc run --sync . -- grep absent train.sh":                    0,
		"rc run --cwd / -- grep absent train.sh --no-such-long-flag": 0,
	} {
		cmd, _, stderr := c.shell(t, dir, ClientToken, command)
		err := cmd.Run()
		t.Logf("%s\n%s", command, stderr)
		advice := again.FindAllString(stderr.String(), -1)
		if strings.Contains(command, "-o json") { // the command is in both hint and steps
			if len(advice) != 2 || advice[0] != advice[1] {
				t.Errorf("%s: got %q, want the same command twice", command, advice)
			}
			advice = slices.Compact(advice)
		}
		if err == nil || len(advice) != want {
			t.Errorf("%s: got %v and %q, want a failure and %d commands", command, err, advice, want)
			continue
		}
		for _, pasted := range advice {
			cmd, stdout, stderr := c.shell(t, dir, ClientToken, pasted)
			if err := cmd.Run(); err != nil || !strings.Contains(stdout.String(), "trained") {
				t.Errorf("%s: got %v, want the output of the script in\n%s%s", pasted, err, stdout, stderr)
			}
		}
	}
}

func TestAJobWithoutItsLocalFileTeachesInit(t *testing.T) {
	t.Parallel()
	u := Start(t, bin, Options{Controllers: 1, Devices: 1}).colleague("ann")
	for name, prepare := range map[string]string{"plain": "true", "volumes": "mkdir data; rc volume add data"} {
		u.must("mkdir " + name + "; cd " + name + "; echo 'echo trained' >t.sh; " + prepare)
		run := "cd " + name + "; rc run sh t.sh"
		command := u.says(1, run+" || exit 1", `was not sent to the host; [^\n]*run (rc init), then rerun your command\n`)
		u.must("cd " + name + "; " + command)
		u.wants(run, "trained")
	}
}
