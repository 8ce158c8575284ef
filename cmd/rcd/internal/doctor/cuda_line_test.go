package doctor

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rcd/agent"
	"rcd/agent/config"
	"rcd/cmd/rcd/internal/cuda"
)

func TestError3AdvisesToTurnOffHMMWhereItCanBeTheCause(t *testing.T) {
	const (
		version   = "proc/driver/nvidia/version"
		parameter = "sys/module/nvidia_uvm/parameters/uvm_disable_hmm"
		open      = "NVRM version: NVIDIA UNIX Open Kernel Module for x86_64  580.95.05"
	)
	for name, c := range map[string]struct {
		files map[string]string
		want  bool
	}{
		"open module":    {map[string]string{version: open, parameter: "N\n"}, true},
		"unknown module": {nil, true},
		"already off":    {map[string]string{version: open, parameter: "Y\n"}, false},
		"closed module":  {map[string]string{version: "NVRM version: NVIDIA UNIX x86_64 Kernel Module  550.127.05"}, false},
		"WSL2":           {map[string]string{"dev/dxg": ""}, false},
	} {
		h := hostWith(t, config.Config{}, nil)
		for file, text := range c.files {
			path := filepath.Join(h.root, file)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
				t.Fatal(err)
			}
		}
		if fix := h.fixOf(3, "rc-ann"); fix == "" || strings.Contains(fix, "uvm_disable_hmm=1") != c.want {
			t.Errorf("%s: the fix is %q; want the option in it: %v", name, fix, c.want)
		}
	}
}

func TestOneFailedGPUFailsTheTestAndUntestedOnesDoNotPassIt(t *testing.T) {
	h := hostWith(t, config.Config{}, nil)
	for want, results := range map[Verdict][]cuda.Result{
		Passed: {cuda.NotRun, cuda.Passed},
		Failed: {cuda.Passed, cuda.NotRun, cuda.Hung},
		"":     {cuda.NotRun},
	} {
		all := []finding{skipped(agent.JobPreview{}, "leased")}
		for _, result := range results {
			all = append(all, h.findingOf(agent.JobPreview{}, cuda.Report{Result: result}))
		}
		if got := summarize(all).Verdict; got != want {
			t.Errorf("%v: got the verdict %q, want %q", results, got, want)
		}
	}
}
