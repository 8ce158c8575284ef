package main

import (
	"bufio"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"rcd/internal/testing/await"
	"rcd/jepsen/internal/gpus"
)

// frameworkChecks cannot run on the mock driver.
var frameworkChecks = []string{"pytorch", "part-pytorch", "part-jax"}

// skippedWithRoot lists the checks that are skipped, keyed by whether the test runs as root.
var skippedWithRoot = map[bool][]string{true: {"no-filter"}, false: {"account", "device-filter"}}

func verdictOf(out, name string) verdict {
	if match := regexp.MustCompile(`(?m)^(\S+) +` + name + ` `).FindStringSubmatch(out); match != nil {
		return verdict(match[1])
	}
	return ""
}

func TestTheChecksPassOnTheMockDriver(t *testing.T) {
	t.Parallel()
	for name, root := range map[string]bool{"as root": true, "without root": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newMachine(t, root)
			accounts, err := os.ReadFile("/etc/passwd")
			must(t, err)
			m.run(0)

			report, err := os.ReadFile(filepath.Join(m.dir, "rc-gpu-report.txt"))
			must(t, err)
			for _, c := range checks {
				want := passed
				if slices.Contains(frameworkChecks, c.name) || slices.Contains(skippedWithRoot[root], c.name) {
					want = skipped
				}
				if got := verdictOf(string(report), c.name); got != want {
					t.Errorf("%s: the report says %q, want %q", c.name, got, want)
				}
			}
			if now, _ := os.ReadFile("/etc/passwd"); string(now) != string(accounts) {
				t.Errorf("the machine's accounts have changed to:\n%s", now)
			}
		})
	}
}

func TestAGPUThatIsNotWholeAndIdleIsRefused(t *testing.T) {
	t.Parallel()
	for reason, change := range map[string]func(*machine){
		"in use by pid 4711":   func(m *machine) { m.SetProcesses(0, gpus.Process{PID: 4711, MiB: 10}) },
		"300 MiB":              func(m *machine) { m.SetUsed(0, 300) },
		"MIG":                  func(m *machine) { m.SetMIG(0, 2) },
		"no memory of its own": func(m *machine) { m.SetModel("NVIDIA GB10", 0) },
	} {
		t.Run(reason, func(t *testing.T) {
			m := newMachine(t, false)
			change(m)
			if out := m.run(exitNotRun); !strings.Contains(out, reason) {
				t.Errorf("want the reason %q", reason)
			}
			if contexts, _ := filepath.Glob(filepath.Join(m.Dir, "gpu0/contexts/*")); len(contexts) > 0 {
				t.Errorf("programs have opened the GPU: %v", contexts)
			}
		})
	}
}

func TestPartsAreSkippedOnAGPUThatCannotHaveThem(t *testing.T) {
	t.Parallel()
	for reason, change := range map[string]func(*machine){
		"compute mode": func(m *machine) { m.SetComputeMode(0, gpus.ExclusiveMode) },
		"memory":       func(m *machine) { m.SetModel("NVIDIA T400", 4096) },
	} {
		t.Run(reason, func(t *testing.T) {
			m := newMachine(t, false)
			change(m)
			if out := m.run(0, "-run", "part-cap"); verdictOf(out, "part-cap") != skipped || !strings.Contains(out, reason) {
				t.Errorf("want a skip because of the %s", reason)
			}
		})
	}
}

func TestAnInterruptLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	m := newMachine(t, true)
	cmd := m.command("-run", "detection|measurements")
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	for lines := bufio.NewScanner(stdout); lines.Scan() && verdictOf(lines.Text(), "detection") == ""; {
		t.Log(lines.Text())
	}
	await.True(t, "a job on the GPU", func() bool {
		contexts, _ := filepath.Glob(filepath.Join(m.Dir, "gpu0/contexts/*"))
		return len(contexts) > 1 // the first is from before the checks
	})
	must(t, cmd.Process.Signal(syscall.SIGINT))
	rest, _ := io.ReadAll(stdout)
	_ = cmd.Wait() // the exit code has the result
	if cmd.ProcessState.ExitCode() != exitNotRun || strings.Contains(string(rest), string(failed)) {
		t.Errorf("after an interrupt: %v, want the exit code %d and no failure:\n%s", cmd.ProcessState, exitNotRun, rest)
	}
	m.wantClean()
}

func TestTheReportDoesNotIdentifyTheMachine(t *testing.T) {
	name, err := os.Hostname()
	must(t, err)
	got := anonymize(`GPU-5d1f03aa-12bc-4000-8000-0123456789ab on ` + name + `.lab.example (10.1.2.3, fe80::1:a): File "/home/ann/torch.py", ` + name + `_7:/home/ann 3/4`)
	if want := `GPU-UUID on HOST (ADDRESS, ADDRESS): File "PATH", HOST_7:PATH 3/4`; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEachCheckFindsADefect(t *testing.T) {
	t.Parallel()
	unsupported := func(functions ...string) func(*machine) {
		return func(m *machine) { m.SetReturn(gpus.NotSupported, functions...) }
	}
	noFilter := func(m *machine) { m.editConfig(`s/^{/{"device_filter":false,/`) }
	anyJobSeesTheGPU := func(m *machine) {
		noFilter(m)
		m.SetCUDAVisible("0")
	}
	defects := []struct {
		check, symptom string
		inject         func(*machine)
	}{
		{"detection", "label driver", unsupported("nvmlSystemGetDriverVersion")},
		{"account", "not private", func(m *machine) { m.editConfig(`s/per-user/0/`) }},
		{"cpu-job", "used the GPU", anyJobSeesTheGPU},
		{"device-filter", "used the GPU", noFilter},
		{"no-filter", "it is running", noFilter},
		{"kill", "cuMemAlloc_v2 failed", (*machine).NeverFree},
		{"daemon", "cuMemAlloc_v2 failed", (*machine).NeverFree},
		{"handover", "before the last one had ended", func(m *machine) {
			anyJobSeesTheGPU(m)
			m.wrap("rc", `[ "$1" != run ] || { shift; set -- run --gpus 0 "$@"; }`)
		}},
		{"gpu-error", "no XID", unsupported("nvmlDeviceRegisterEvents")},
		{"gpu-error", "out of service", func(m *machine) { m.editConfig(`s/^{/{"xid":{31: device},/`) }},
		{"outside-use", "no label", func(m *machine) {
			m.HideProcessSizes()
			m.SetReturn(gpus.NotSupported, "nvmlDeviceGetMemoryInfo", "nvmlDeviceGetMemoryInfo_v2")
		}},
		{"measurements", "not measured", unsupported("nvmlDeviceGetUtilizationRates")},
		{"failover", "killed", func(m *machine) {
			m.wrap("rcd", `[ "$1 $2" != "agent --config" ] || $program agent drain --kill --config "$3"`)
		}},
		{"part-cap", "raise --vram", func(m *machine) { m.SetContextSize(3000) }},
		{"part-limit", "it is running", (*machine).HideProcessSizes},
		{"part-orphan", "it reports 0 MiB", (*machine).HideProcessSizes},
	}
	untested := slices.DeleteFunc(slices.Clone(checks), func(c check) bool { return slices.Contains(frameworkChecks, c.name) })
	for _, d := range defects {
		untested = slices.DeleteFunc(untested, func(c check) bool { return c.name == d.check })
		t.Run(d.check, func(t *testing.T) {
			t.Parallel()
			m := newMachine(t, !slices.Contains(skippedWithRoot[true], d.check))
			d.inject(m)
			out := m.run(exitFailed, "-run", "^"+d.check+"$", "-timeout", "40s")
			if verdictOf(out, d.check) != failed || !strings.Contains(strings.Join(strings.Fields(out), " "), d.symptom) {
				t.Errorf("want a failure with %q", d.symptom)
			}
		})
	}
	if len(untested) > 0 {
		t.Errorf("no defect tests %s", namesOf(untested))
	}
}
