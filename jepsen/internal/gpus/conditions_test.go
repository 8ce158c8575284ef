package gpus

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"rcd/wire"
)

// awaitConditions waits until the figures of a running job have a text.
func awaitConditions(h *Host, job, want string) {
	h.t.Helper()
	h.Eventually(want, func() error {
		var list []wire.GPUUse
		err := h.Get("/v1/jobs/"+job+"/gpus", &list)
		if got := fmt.Sprint(wire.UsedSoFar(list).ConditionFigures()); err != nil || !regexp.MustCompile(want).MatchString(got) {
			return errors.Join(err, errors.New(got))
		}
		return nil
	})
}

func TestAJobShowsWhatHasDisturbedIt(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetCount(3)
	d.SetUtilization(0, 99)
	d.SetUtilization(1, 99)
	d.SetReasons(1, PowerCap)
	d.SetGPUReturn(2, NotSupported, "nvmlDeviceGetClockInfo", "nvmlDeviceGetCurrentClocksEventReasons", "nvmlDeviceGetComputeRunningProcesses_v3")
	h := Start(t, d, Options{})
	h.WaitState("ready", "gpu0", "gpu1", "gpu2")

	gate := filepath.Join(h.Dir, "gate")
	run := h.Command(t.Context(), "run", "--gpus", "3", "--", "sh", "-c", `echo $$; until [ -e "$0" ]; do sleep 0.1; done`, gate)
	var stderr strings.Builder
	run.Stderr = &stderr
	stdout, err := run.StdoutPipe()
	must(t, errors.Join(err, run.Start()))
	var pid int
	_, err = fmt.Fscanln(bufio.NewReader(stdout), &pid)
	must(t, err)
	d.SetProcesses(0, Process{PID: pid, MiB: 900})
	awaitConditions(h, "j-1", "gpu0 1980 MHz.*gpu0 none.*gpu0 none")
	d.SetClock(0, 900)
	d.SetReasons(0, Slowdown|HardwareThermal)
	d.SetProcesses(1, Process{PID: os.Getpid(), MiB: 200})
	awaitConditions(h, "j-1", "900 to 1980.*heat.*pid")
	d.SetReasons(0, 0)
	d.SetProcesses(0)
	d.SetProcesses(1)
	must(t, os.WriteFile(gate, nil, 0o600))
	_, err = io.Copy(io.Discard, stdout)
	must(t, errors.Join(err, run.Wait()))
	if want := "heat throttled gpu0; a process outside rc used gpu1. Show the job: rc describe j-1"; strings.Count(stderr.String(), want) != 1 {
		t.Errorf("rc run printed %q, want %q", &stderr, want)
	}
	described := h.MustRC("describe", "j-1")
	t.Log("\n" + stderr.String() + described + "\n" + h.MustRC("describe", "j-1", "-o", "json"))
	for _, want := range []string{
		`clock of gpu0 +900 to 1980 MHz`, `throttling of gpu0 +about \d+s \(heat \d+s\)`, `use of gpu0 +none`,
		`throttling of gpu1 +about \d+s \(power limit \d+s\)`, fmt.Sprint(`use of gpu1 .*pid `, os.Getpid()),
		`clock of gpu2 +not measured`, `throttling of gpu2 +not measured`, `use of gpu2 +not measured`,
	} {
		if !regexp.MustCompile(want).MatchString(described) {
			t.Errorf("rc describe lacks %q", want)
		}
	}
}

func TestOnlyDescribeShowsADesktopAndTheHeatOfAnIdleGPU(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetCount(1)
	d.SetUtilization(0, 0)
	d.SetReasons(0, SoftwareThermal)
	d.SetProcesses(0, Process{PID: os.Getpid(), MiB: 12})
	d.SetGraphics(0, Process{PID: os.Getppid(), MiB: 300})
	h := Start(t, d, Options{})
	h.WaitState("ready", "gpu0")
	job := startGated(h)
	awaitConditions(h, job.id, "heat.*pid")
	d.SetReasons(0, 0)
	d.SetUtilization(0, 99)
	awaitConditions(h, job.id, "under load")
	if got := wire.Disturbance(job.exit(0)); got != "" {
		t.Errorf("got the warning %q, want none", got)
	}
	if got := h.MustRC("describe", job.id); !regexp.MustCompile(`heat.*idle.*\n.*use of gpu0 .*pid`).MatchString(got) {
		t.Errorf("rc describe lacks the heat or the process:\n%s", got)
	}
}

func TestTheReasonsOfAnOldDriverAndASplitGPUAreMeasured(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetCount(1)
	d.SetMIG(0, 1)
	d.SetReasons(0, Slowdown|PowerBrake)
	h := Start(t, d, Options{Without: []string{"nvmlDeviceGetCurrentClocksEventReasons"}})
	h.WaitState("ready", "gpu0-mig0")
	job := startGated(h)
	awaitConditions(h, job.id, "1980 MHz.*hardware")
	d.SetReasons(0, 0)
	h.RestartAgent()
	if got, want := wire.Disturbance(job.exit(0)), "hardware throttled gpu0-mig0"; got != want {
		t.Errorf("after a restart of the agent: %q, want %q", got, want)
	}
}

// addHost starts the agent of a second host, "other", in the cluster of h.
func addHost(h *Host, d *Driver) {
	other := *h
	other.Dir = h.t.TempDir()
	other.Config = filepath.Join(other.Dir, "agent.yaml")
	other.AgentEnv = append(slices.Clip(h.AgentEnv), DirVariable+"="+d.Dir)
	other.SetConfig("")
	must(h.t, os.WriteFile(other.Config, []byte(strings.Replace(other.read("agent.yaml"), "host: box", "host: other", 1)), 0o600))
	other.StartAgent()
	h.t.Cleanup(other.stopJobs)
}

func TestRunReportsADisturbanceOnAnyOfItsHosts(t *testing.T) {
	t.Parallel()
	calm, hot := NewDriver(t), NewDriver(t)
	calm.SetCount(1)
	hot.SetCount(1)
	hot.SetUtilization(0, 99)
	hot.SetReasons(0, Slowdown|HardwareThermal)
	h := Start(t, calm, Options{})
	addHost(h, hot)
	h.Eventually("both hosts", func() error {
		if out := h.MustRC("devices"); strings.Count(out, "free") < 2 {
			return errors.New(out)
		}
		return nil
	})
	gate := filepath.Join(h.Dir, "gate")
	run := h.Command(t.Context(), "run", "--hosts", "2", "--gpus", "1", "--", "sh", "-c", `until [ -e "$0" ]; do sleep 0.1; done`, gate)
	var stderr strings.Builder
	run.Stderr = &stderr
	must(t, run.Start())
	awaitConditions(h, "j-2", "heat")
	must(t, errors.Join(os.WriteFile(gate, nil, 0o600), run.Wait()))
	if described := h.MustRC("describe", "j-1"); !regexp.MustCompile(`(?s)box:gpu0 +none.*other:gpu0 +about`).MatchString(described) {
		t.Errorf("rc describe lacks the throttling of a host:\n%s", described)
	}
	if want := "heat throttled other:gpu0. Show the job: rc describe j-1"; strings.Count(stderr.String(), want) != 1 {
		t.Errorf("rc run printed %q, want %q", &stderr, want)
	}
}
