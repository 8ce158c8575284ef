package gpus

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"rcd/agent/probe"
	"rcd/model"
	"rcd/wire"
)

// gated is a job that runs until the test ends it.
type gated struct {
	h    *Host
	id   string
	pid  int
	gate string
}

// startGated starts a job with the flags of rc run, and waits until it runs. It exits with 0 on SIGTERM.
func startGated(h *Host, flags ...string) gated {
	h.t.Helper()
	dir, err := os.MkdirTemp(h.Dir, "job")
	must(h.t, err)
	g := gated{h: h, gate: filepath.Join(dir, "gate")}
	must(h.t, syscall.Mkfifo(g.gate, 0o600))
	script := `trap 'exit 0' TERM; cd "$0"; echo $$ >pid; (read code <gate; exit $code) & wait $!`
	g.id = h.MustRC(append(append([]string{"run", "--detach"}, flags...), "--", "sh", "-c", script, dir)...)
	h.Eventually("the start of "+g.id, func() error {
		text, err := os.ReadFile(filepath.Join(dir, "pid"))
		if err == nil {
			_, err = fmt.Sscanln(string(text), &g.pid)
		}
		return err
	})
	return g
}

// exit lets the job exit with a code, and waits for its result.
func (g gated) exit(code int) wire.Job {
	g.h.t.Helper()
	gate, err := os.OpenFile(g.gate, os.O_RDWR, 0) // does not wait for a reader
	must(g.h.t, err)
	defer func() { _ = gate.Close() }()
	_, err = fmt.Fprintln(gate, code)
	must(g.h.t, err)
	return g.await("its end", hasEnded)
}

func hasEnded(j wire.Job) bool { return j.Code != "" }

func (g gated) await(what string, reached func(wire.Job) bool) wire.Job {
	g.h.t.Helper()
	var view wire.JobView
	g.h.Eventually(g.id+": "+what, func() error {
		view = wire.JobView{}
		if err := g.h.Get("/v1/jobs/"+g.id, &view); err != nil || !reached(view.Job) {
			return fmt.Errorf("%+v, error %v", view.Job, err)
		}
		return nil
	})
	return view.Job
}

// awaitUsed waits until the figures of the running job are as wanted.
func (g gated) awaitUsed(percent int, peakMiB uint64) {
	g.h.t.Helper()
	g.h.Eventually("the figures of "+g.id, func() error {
		var list []wire.GPUUse
		err := g.h.Get("/v1/jobs/"+g.id+"/gpus", &list)
		return errors.Join(err, checkUsed(wire.UsedSoFar(list), percent, peakMiB))
	})
}

func checkUsed(used *wire.Used, percent int, peakMiB uint64) error {
	if used == nil || used.MeanGPUPercent == nil || *used.MeanGPUPercent != percent || used.PeakGPUBytes != peakMiB<<20 {
		return fmt.Errorf("used %+v, want %d %% and %d MiB", used, percent, peakMiB)
	}
	return nil
}

// wantStillReady fails if a device has left the pool with the end of its job.
func wantStillReady(h *Host, device string) {
	h.t.Helper()
	if d := h.Devices()[device]; d.Device.State != "ready" {
		h.t.Fatalf("%s is %s: %s", device, d.Device.State, d.QuarantineReason)
	}
}

func TestWhatOthersDoWithAGPULeavesItInService(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetUsed(1, 1400)
	h := Start(t, d, Options{})
	h.WaitState("ready", "gpu0", "gpu1")

	// On a desktop, a browser opens the GPU during a job.
	job := startGated(h, "-d", "box:gpu0")
	d.SetGraphics(0, Process{PID: os.Getpid(), MiB: 180})
	d.SetUsed(0, 181)
	job.exit(0)
	wantStillReady(h, "gpu0")

	// On WSL2, Windows takes memory between two jobs, and during one.
	h.MustRC("run", "-d", "box:gpu1", "--", "true")
	d.SetUsed(1, 5000)
	job = startGated(h, "-d", "box:gpu1")
	d.SetUsed(1, 5350)
	job.exit(0)
	wantStillReady(h, "gpu1")
}

func TestAJetsonStaysInServiceWithoutAListOfProcesses(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.Jetson()
	h := Start(t, d, Options{})
	h.WaitState("ready", "gpu0")
	h.MustRC("run", "--", "true")
	wantStillReady(h, "gpu0")
}

func TestAGPUReturnsByItselfWhenTheLeftoverIsGone(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	h := Start(t, d, Options{})
	h.WaitState("ready", "gpu0", "gpu1")
	job := startGated(h, "--gpus", "2")
	leftovers := map[string]string{"gpu0": "900 MiB", "gpu1": "900 MiB"}
	// In a container, the agent cannot find the PID, and would treat it as GPU use outside rc.
	if probe.SeesHostPIDs() {
		d.SetProcesses(0, Process{PID: job.pid, MiB: 900})
		leftovers["gpu0"] = fmt.Sprint("pid ", job.pid)
	}
	d.SetUsed(0, 900)
	d.SetUsed(1, 900)
	job.exit(0)
	for device, want := range leftovers {
		if reason := h.Devices()[device].QuarantineReason; !strings.Contains(reason, want) {
			t.Errorf("%s is out of service for %q, want %q", device, reason, want)
		}
	}
	h.StopAgent()
	d.SetProcesses(0)
	d.SetUsed(0, 0)
	h.StartAgent()
	h.WaitState("ready", "gpu0")
	if state := h.Devices()["gpu1"].Device.State; state != "unhealthy" {
		t.Errorf("with its leftover, gpu1 is %s", state)
	}
	d.SetUsed(1, 0)
	h.WaitState("ready", "gpu1")
}

func TestAGPUThatIsUsedOutsideRCIsShownAndUsedLast(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetProcesses(0, Process{PID: os.Getpid(), MiB: 23000})
	d.SetUsed(0, 23001)
	h := Start(t, d, Options{Config: "devices: [{name: gpu0}, {name: gpu1}]"})
	pid := fmt.Sprint("pid ", os.Getpid())
	label := func(want string) {
		t.Helper()
		h.Eventually("the label", func() error {
			if got := h.Label("gpu0", model.UsedOutsideLabel); !strings.Contains(got, want) || (got == "") != (want == "") {
				return fmt.Errorf("it is %q, want %q", got, want)
			}
			return nil
		})
	}
	h.WaitState("ready", "gpu0", "gpu1")
	label(pid)
	if stdout, stderr, _ := h.RC("run", "--", "printenv", "RC_DEVICE"); stdout != "box:gpu1\n" || strings.Contains(stderr, pid) {
		t.Errorf("the job ran on %q, with %q", stdout, stderr)
	}
	if _, stderr, code := h.RC("run", "-d", "box:gpu0", "--", "true"); code != 0 || !strings.Contains(stderr, pid) {
		t.Errorf("exit code %d, no warning in %q", code, stderr)
	}
	wantStillReady(h, "gpu0")
	d.SetProcesses(0)
	d.SetUsed(0, 0)
	label("")
}

func TestAJobOnALostGPUEndsWithTheXIDAndIsRetried(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetCount(4)
	h := Start(t, d, Options{})
	h.WaitState("ready", "gpu0", "gpu1", "gpu2", "gpu3")
	failing, adopted, retried := startGated(h, "-d", "box:gpu0"), startGated(h, "-d", "box:gpu1"), startGated(h, "--retries", "2")
	first := retried.await("running", func(j wire.Job) bool { return j.State == "running" }).DeviceID

	d.XID(0, 48) // the driver ends the programs that it hits
	h.WaitState("unhealthy", "gpu0")
	if j := failing.exit(1); *j.ExitCode != 1 || j.Origin != "device" || !strings.Contains(j.Message, "XID 48") {
		t.Errorf("the job that failed: %+v", j)
	}

	d.XID(1, 79)
	h.WaitState("unhealthy", "gpu1")
	h.RestartAgent()
	d.SetLost(map[string]int{"box:gpu2": 2, "box:gpu3": 3}[first], true)
	if j := adopted.await("its end", hasEnded); j.State != "killed" || j.Origin != "device" || !strings.Contains(j.Message, "XID 79") {
		t.Errorf("the job that hung: %+v", j)
	}
	retried.await("another GPU", func(j wire.Job) bool { return j.State == "running" && j.DeviceID != first })
}

func TestAJobKeepsItsFiguresOverARestartOfTheAgent(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetUsed(0, 1400)
	d.SetUtilization(0, 87)
	h := Start(t, d, Options{})
	h.WaitState("ready", "gpu0")
	job := startGated(h, "-d", "box:gpu0")
	d.SetUsed(0, 1400+6000)
	job.awaitUsed(87, 6000)
	d.SetUsed(0, 1400)
	h.RestartAgent()
	must(t, checkUsed(job.exit(0).Used, 87, 6000))
}
