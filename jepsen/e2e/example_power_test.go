package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/internal/testing/frameworks"
)

// largeModel is a sitecustomize.py that lets the example behave like the training of a large model, without
// its need for CPUs. A step takes a second until the third attempt, and the checkpoint is above 2 GiB.
const largeModel = `import os, sys, time, rc_quiet
if "train.py" in sys.orig_argv:
    os.environ["OMP_NUM_THREADS"] = "1"
    import torch
    save, backward = torch.save, torch.Tensor.backward
    torch.save = lambda state, file: save({**state, "ballast": torch.empty(2100 << 20, dtype=torch.uint8)}, file)
    if int(os.environ["RC_ATTEMPT"]) < 3:
        torch.Tensor.backward = lambda loss: (time.sleep(1), backward(loss))
`

// The test takes 20 minutes, because it changes no setting.
func TestTheGuidesTrainingSurvivesARequeueAndEightMinutesWithoutPower(t *testing.T) {
	const training, outage = 10 * time.Minute, 8 * time.Minute
	python := frameworks.Python(t)
	rebootable, err := Build(t.TempDir(), "-tags", "defect") // see PowerOff
	if err != nil {
		t.Fatal(err)
	}
	c := startWithFrameworks(t, rebootable, Options{Controllers: 1, Devices: 1})
	if !c.Separate() {
		t.Skip("hosts have separate disks only as root")
	}
	c.Timeout = 10 * time.Minute
	project, site := t.TempDir(), c.SharedDir()
	copyExample(t, project)
	if err := os.WriteFile(filepath.Join(site, "sitecustomize.py"), []byte(largeModel), 0o644); err != nil {
		t.Fatal(err)
	}

	// Unlike uv, pip finds the requirements among the pinned packages, so it needs no index.
	args := []string{"run", "--sync", ".", "--requeue", "--max-runtime", "4h", "--grace-signal=USR1@5m",
		"--setup", "pip install -r requirements.txt",
		"--env", "PATH=" + filepath.Dir(python) + ":/usr/bin:/bin:" + filepath.Dir(c.bin.RC), "--env", "PIP_NO_INDEX=1",
		"--env", "PYTHONPATH=" + site + ":" + frameworks.Packages(t)}
	for _, variable := range os.Environ() {
		if strings.HasPrefix(variable, "OPENBLAS_") { // they choose the routines, which round differently
			args = append(args, "--env", variable)
		}
	}
	run, stdout, stderr := c.RC(t.Context(), append(args, "--", "python", "train.py")...)
	run.Dir = project
	if err := run.Start(); err != nil {
		t.Fatal(err)
	}
	const id = "j-1"
	show := func(when string) {
		for _, args := range [][]string{{"why", id}, {"status"}, {"ps"}, {"describe", id}} {
			out, warnings, _ := c.exitOf("", args...)
			t.Logf("%s, rc %s:\n%s%s", when, strings.Join(args, " "), out, warnings)
		}
	}
	waitOutput := func(text string) {
		t.Helper()
		c.Eventually(fmt.Sprintf("%q in the output", text), func() error {
			out, messages, _ := c.exitOf("", "logs", id)
			if all := out + messages; !strings.Contains(all, text) {
				return fmt.Errorf("it ends with:\n%s", all[max(0, len(all)-2000):])
			}
			return nil
		})
	}
	waitOutput("loss=")
	show("at the start")
	time.Sleep(training)
	waitOutput("max_bundle_bytes") // the example's rc save has refused the checkpoint
	c.MustRC("requeue", id)
	waitOutput("continuing at step")
	c.waitJob(id, "running")
	show("after the requeue")

	c.PowerOff(c.Agent)
	back := time.Now().Add(outage)
	c.AddHost("far", 1) // where a retry without the checkpoint could start
	time.Sleep(time.Until(back) / 4)
	show("early in the outage")
	time.Sleep(time.Until(back))
	show("at the end of the outage")
	for _, args := range [][]string{{"why", id}, {"status"}} {
		out, _, _ := c.exitOf("", args...) // rc status fails while a host is silent
		text := strings.Join(strings.Fields(out), " ")
		if !strings.Contains(text, "waits until") || !strings.Contains(text, "rc change "+id+" --stop-waiting") {
			t.Errorf("rc %s does not show the wait, and how to end it:\n%s", args[0], out)
		}
	}

	c.Agent.Start(t)
	c.Eventually("the end of the job", func() error {
		if job := c.job(id); job.State != "succeeded" {
			return fmt.Errorf("it is %s", job.State)
		}
		return nil
	})
	err = run.Wait()
	messages := regexp.MustCompile(`\r?training on [^\]]*\] *`).ReplaceAllString(stderr.String(), "") // without the bars
	t.Logf("rc run:\n%s%s", stdout, messages)
	if err != nil {
		t.Errorf("rc run: %v", err)
	}
	show("at the end")
	c.wantNotes(id)

	// A training that starts again at step 0 would end with the same weights.
	stopped := regexp.MustCompile(`stopped at (step \d+)`).FindStringSubmatch(messages)
	if stopped == nil {
		t.Fatal("the training has not saved at the requeue")
	}
	continued := regexp.MustCompile(`continuing at step \d+`).FindAllString(stdout.String(), -1)
	if want := slices.Repeat([]string{"continuing at " + stopped[1]}, 2); !slices.Equal(continued, want) {
		t.Errorf("the later attempts have printed %q, want %q", continued, want)
	}

	c.MustRC("fetch", id) // --fetch has left out the checkpoint, because of its size
	disturbed := filepath.Join(project, "out/checkpoint.pt")
	undisturbed := exec.Command(python, "train.py", "--out", "undisturbed")
	undisturbed.Dir = project
	if out, err := undisturbed.CombinedOutput(); err != nil {
		t.Fatalf("the undisturbed training: %v\n%s", err, out)
	}
	compare := exec.Command(python, "-c", sameWeights, disturbed, filepath.Join(project, "undisturbed/checkpoint.pt"))
	if out, err := compare.CombinedOutput(); err != nil {
		t.Errorf("the job ends differently than an undisturbed training: %v\n%s", err, out)
	}
}
