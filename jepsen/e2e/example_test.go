package e2e

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"rcd/internal/testing/frameworks"
)

// sameWeights exits with 0 if two checkpoints of the example have exactly the same weights and losses.
const sameWeights = `import sys, torch
a, b = (torch.load(path) for path in sys.argv[1:])
assert a["losses"] == b["losses"], "the losses differ"
assert a["model"] and all(torch.equal(a["model"][name], b["model"][name]) for name in a["model"]), "the weights differ"`

// stopTraining sends a signal to an endless training of the example, when its bar shows a loss. It returns stderr.
func stopTraining(t *testing.T, python, dir string, signal syscall.Signal, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), python, append([]string{"train.py", "--steps", "1000000000"}, args...)...)
	cmd.Dir = dir
	pipe, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	stderr := bufio.NewReader(pipe)
	for state := ""; !strings.Contains(state, "loss="); {
		if state, err = stderr.ReadString(']'); err != nil {
			t.Fatalf("the training has ended without a bar: %v\n%s", cmd.Wait(), state)
		}
	}
	if err := cmd.Process.Signal(signal); err != nil {
		t.Fatal(err)
	}
	rest, _ := io.ReadAll(stderr) // Wait reports the end
	if cmd.Wait() == nil {
		t.Errorf("after %v, the unfinished training has exited with 0", signal)
	}
	return string(rest)
}

func TestTheExampleContinuesExactlyAndItsJobReturnsAPlot(t *testing.T) {
	python := frameworks.Python(t)
	d := startWithFrameworks(t, bin, Options{Controllers: 1, Devices: 1}).desk(t)
	copyExample(t, d.dir)

	disturbed, step := t.TempDir(), 0
	stopTraining(t, python, d.dir, syscall.SIGKILL, "--out", disturbed, "--save-every", "0") // probably while it saves
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGUSR1} {
		stderr := stopTraining(t, python, d.dir, signal, "--out", disturbed)
		found := regexp.MustCompile(`stopped at step (\d+)`).FindStringSubmatch(stderr)
		if found == nil {
			t.Fatalf("after %v, it has not saved:\n%s", signal, stderr)
		}
		step, _ = strconv.Atoi(found[1]) // it has only digits
	}
	steps := strconv.Itoa(step + 1000)
	finish := exec.Command(python, "train.py", "--steps", steps, "--out", disturbed)
	finish.Dir = d.dir
	if out, err := finish.Output(); err != nil || !strings.HasPrefix(string(out), fmt.Sprintf("continuing at step %d\n", step)) {
		t.Fatalf("got %q and %v, want it to continue at step %d", out, err, step)
	}

	// Unlike uv, pip finds the requirements among the pinned packages, so it needs no index.
	run := []string{"run", "-n", "--setup", "pip install -r requirements.txt", "--env", "PATH=" + filepath.Dir(python) + ":/usr/bin:/bin", "--env", "PIP_NO_INDEX=1",
		"--env", "PYTHONPATH=" + frameworks.Packages(t)}
	for _, variable := range os.Environ() {
		if strings.HasPrefix(variable, "OPENBLAS_") { // they choose the routines, which round differently
			run = append(run, "--env", variable)
		}
	}
	out := d.rc(0, "built the environment", append(run, "python", "train.py", "--steps", steps)...)
	if !regexp.MustCompile(`accuracy (0\.9|1\.0)\d+$`).MatchString(out) {
		t.Errorf("the job has printed %q, want an accuracy above 0.9 at the end", out)
	}
	if plot, err := os.ReadFile(filepath.Join(d.dir, "out/plot.png")); err != nil || !strings.HasPrefix(string(plot), "\x89PNG") {
		t.Errorf("no plot was fetched: %v", err)
	}
	compare := exec.Command(python, "-c", sameWeights, filepath.Join(disturbed, "checkpoint.pt"), filepath.Join(d.dir, "out/checkpoint.pt"))
	if out, err := compare.CombinedOutput(); err != nil {
		t.Errorf("the disturbed training ends differently than the job: %v\n%s", err, out)
	}
}
