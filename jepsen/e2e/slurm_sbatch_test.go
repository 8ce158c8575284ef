package e2e

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rcd/model"
	"rcd/wire"
)

// requestOf returns what a job has requested, apart from its program.
func requestOf(j wire.Job) string {
	return fmt.Sprintf("name %q, selector %q, %d hosts with %d, no GPU %v, %d CPUs, %d bytes, %d s, %d retries, after %v and %v, each %v",
		j.Name, j.Selector, j.Hosts, j.Count, j.NoGPU, j.CPUs, j.MemoryBytes, j.MaxRuntimeSeconds, j.Retries, j.After, j.AfterAny, j.Each)
}

func TestSbatchTranslatesToOrdinaryJobs(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2, Slots: 2, Labels: map[string]string{
		"box": "model: NVIDIA A100-SXM4-80GB, partition: train", "far": "model: Tesla T4, partition: small",
	}})
	config := filepath.Join(c.Dir, "agent.yaml") // from which AddHost copies
	text, err := os.ReadFile(config)
	if err == nil {
		err = os.WriteFile(config, bytes.ReplaceAll(text, []byte("kind: simulated"), []byte("kind: simulated, max_runtime: 30h")), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	c.AddHost("far", 4)
	dir := c.SharedDir()
	sbatch := func(args ...string) (stdout, stderr string, code int) {
		t.Helper()
		stdout, stderr, code = c.exitOf("", append([]string{"sbatch", "--parsable", "-D", dir, "-o", "/dev/null"}, args...)...)
		return strings.TrimSpace(stdout), stderr, code
	}

	// --wait exits like Slurm. The cluster has no chat.
	parent, stderr, code := sbatch("--wait", "--mail-type=END", "-A", "lab", "--wrap", "true")
	if code != 0 || parent != "1" || strings.Count(stderr, "\n") != 1 || !strings.Contains(stderr, "--account, --mail-type") {
		t.Fatalf("printed %q, exit code %d\n%s", parent, code, stderr)
	}
	array, stderr, code := sbatch("--wait", "-a", "0,7,3", "--wrap", "exit $SLURM_ARRAY_TASK_ID")
	if code != 7 {
		t.Errorf("an array: exit code %d, want the highest\n%s", code, stderr)
	}
	for _, args := range [][]string{
		{"--wrap", "kill -TERM $$"},
		{"-d", "afterok:" + array, "--wrap", "true"},
		{"-d", "afterok:999", "--wrap", "true"},
		{"--mem=1000T", "--wrap", "true"},
	} {
		if _, stderr, code := sbatch(append([]string{"--wait"}, args...)...); code != 1 || stderr == "" {
			t.Errorf("%q: exit code %d, want 1 and a message\n%s", args, code, stderr)
		}
	}

	if _, stderr, _ := sbatch("--gres=gpu:t4", "-t", "2-0", "--wrap", "true"); !strings.Contains(stderr, "at most "+model.FormatDuration(30*time.Hour)) {
		t.Errorf("a time above the limit of the devices: %s", stderr)
	}

	if _, stderr, _ := sbatch("-c", "9999", "--wrap", "true"); !strings.Contains(stderr, "9999 CPUs") || !strings.Contains(stderr, "-c 1") {
		t.Errorf("too many CPUs: %s", stderr)
	}
	if _, stderr, _ := sbatch("--test-only", "-N", "3", "--gres=gpu", "--wrap", "true"); !strings.Contains(stderr, "needs 3 hosts") {
		t.Errorf("--test-only does not report that the cluster is too small: %s", stderr)
	}

	// The line of --test-only submits what sbatch submits.
	for _, options := range [][]string{
		{"-J", "-it's a name", "-c", "1", "--mem=300", "-t", "1-2:30", "--signal=B:USR2@30", "-w", "far", "--no-requeue"},
		{"--gres=gpu:a100:2", "-p", "train", "-d", "afterok:" + parent + ":" + array + "_0,afterany:" + array},
		{"--gpus=4", "-C", "a100|t4"},
		{"--exclusive", "-x", "box", "-a", "4-8:2%1"},
	} {
		options = append(options, "--wrap", "echo 'a b'")
		before := c.MustRC("jobs", "--all", "-o", "name")
		line, stderr, code := sbatch(append([]string{"--test-only"}, options...)...)
		if after := c.MustRC("jobs", "--all", "-o", "name"); code != 0 || after != before {
			t.Fatalf("%q: exit code %d; the jobs were\n%sand are\n%s%s", options, code, before, after, stderr)
		}
		shell := exec.CommandContext(t.Context(), "sh", "-c", line)
		shell.Env = append(c.Env(AdminToken), "PATH="+filepath.Dir(bin.RC)+":"+os.Getenv("PATH"))
		printed, err := shell.Output()
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		native := strings.TrimSpace(string(printed))
		c.MustRC("wait", native)
		number, stderr, code := sbatch(append([]string{"--wait"}, options...)...)
		if code != 0 {
			t.Fatalf("%q: exit code %d\n%s", options, code, stderr)
		}
		if got, want := requestOf(c.job("j-"+number)), requestOf(c.job("j"+native[1:])); got != want {
			t.Errorf("%q has submitted\n%s\nbut %s\n%s", options, got, line, want)
		}
	}
}
