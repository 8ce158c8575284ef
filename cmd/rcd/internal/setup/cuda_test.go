package setup

import (
	"regexp"
	"strings"
	"testing"
)

func TestTheResultOfTheCUDATestIsAlwaysPrinted(t *testing.T) {
	t.Parallel()
	b := newBox(t, "box")
	b.succeeds(Options{DryRun: true}, "CUDA test: skipped (this is a dry run)")
	b.GPUs = gpus(0)
	b.succeeds(Options{}, "CUDA test: skipped (no GPU")
	b.GPUs = gpus(1)
	b.succeeds(Options{}, "CUDA test: passed (gpu0")
	b.cuda = `{"check": "CUDA", "status": "skipped", "text": "gpu0: not tested: leased"}`
	b.succeeds(Options{}, "CUDA test: skipped (gpu0: not tested: leased)")
	b.cuda = `{"check": "CUDA", "status": "ok", "text": "not needed: no device is an NVIDIA GPU"}`
	b.succeeds(Options{}, "CUDA test: skipped (no device")
	b.failing = "agent doctor"
	b.succeeds(Options{}, "CUDA test: skipped (the check did not run")
}

func TestAFailedCUDATestIsTheErrorOfACompleteSetup(t *testing.T) {
	t.Parallel()
	b := newBox(t, "box")
	b.cuda = `{"check": "CUDA", "status": "error", "verdict": "failed", "text": "gpu0: error 3", "fix": "turn off HMM"}`
	out, err := b.try(Options{})
	if err == nil || !strings.Contains(err.Error(), "failed: gpu0: error 3") || !strings.Contains(err.Error(), "turn off HMM") {
		t.Errorf("got %v, want the failure and its fix", err)
	}
	if strings.Contains(out, "CUDA") || !strings.Contains(out, "Backups are on") || !strings.Contains(out, "Run your first job") {
		t.Errorf("want all steps, and the failure only in the error:\n%s", out)
	}
	b.runs(true, true)
}

func TestTheWarningOfABuildWithoutGccReplacesTheInstalledProgram(t *testing.T) {
	t.Parallel()
	b := newBox(t, "box")
	b.Version, b.NVIDIA, b.GPUs = "1.0", false, gpus(0)
	out := b.succeeds(Options{}, "CUDA test: skipped (this rcd was built without")
	step := regexp.MustCompile(`sudo install bin/rcd (\S+)`).FindStringSubmatch(out)
	if step == nil {
		t.Fatalf("want a command that installs rcd in:\n%s", out)
	}
	b.write("/clone/rcd", "daemon with cgo")
	b.NVIDIA, b.GPUs = true, gpus(1)
	b.succeeds(Options{DryRun: true}, "sudo install "+b.Self+" "+step[1])
	b.write(step[1], b.read("/clone/rcd"))
	if out := b.succeeds(Options{}, "CUDA test: passed"); strings.Contains(out, "stays in use") {
		t.Errorf("the first program is still installed:\n%s", out)
	}
	b.runs(true, true)
}
