package agent

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rcd/agent/probe"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

// savingJob returns a command that creates file when it is ready, and exits with 0 on SIGTERM.
func savingJob(file string) []string {
	return sh("trap 'exit 0' TERM; : >" + file + "; sleep 600 & wait")
}

func awaitFile(t *testing.T, path string) {
	t.Helper()
	await.True(t, path, func() bool { _, err := os.Stat(path); return err == nil })
}

func wantStoppedByDevice(t *testing.T, o model.Outcome) {
	t.Helper()
	if o.End != model.EndKilled || o.Origin != model.OriginDevice || o.ExitCode == nil || *o.ExitCode != 0 || !strings.Contains(o.Reason, "XID 79") {
		t.Errorf("outcome %+v", o)
	}
}

func TestAJobInsideAHoldIsStoppedWhenItsGPUIsLost(t *testing.T) {
	t.Parallel()
	gpus, ready := newFakeGPUs(), filepath.Join(t.TempDir(), "ready")
	a := newHealthAgent(t, gpuConfig(t), gpus)
	a.health.StopAfter = time.Millisecond
	a.start1(t, holdOrder(1))
	a.start1(t, insideOrder(wire.OrderStart, 2, savingJob(ready)...))
	awaitFile(t, ready)
	gpus.report(t, "GPU-0", 79)
	wantStoppedByDevice(t, a.awaitOutcome(t, key{2, 1}))
	a.stopOnBrokenGPU(key{1, 1}.onGPUs())
	if jobs := a.Jobs(); jobs[0].Phase != wire.PhaseRunning || jobs[0].Killing {
		t.Errorf("the hold: %+v", jobs[0])
	}
	a.Order(t.Context(), order(wire.OrderKill, 1, 1))
	a.awaitOutcome(t, key{1, 1})
}

func TestEachReportOfALeftoverNamesItsCheck(t *testing.T) {
	t.Parallel()
	gpus := newFakeGPUs()
	a := newHealthAgent(t, gpuConfig(t), gpus)
	j := a.hold(t, 1, 0, "gpu0")
	gpus.set("GPU-0", using(probe.Use{Exact: true, UsedBytes: 9 << 30}), nil)
	first := j.finish(t)
	next := a.hold(t, 2, 0, "gpu0").finish(t) // placed by a leader that lacks the fault
	for _, o := range []model.Outcome{first, next} {
		if len(o.Faults) != 1 || o.Faults[0].Check != model.CheckLeftovers {
			t.Errorf("outcome %+v", o)
		}
	}
}

func TestAJobOnASimulatedDeviceHasItsUtilisation(t *testing.T) {
	t.Parallel()
	config := gpuConfig(t)
	dir := filepath.Join(config.DataDir, simulatedUse)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "sim"), []byte("35"), 0o600); err != nil {
		t.Fatal(err)
	}
	a := newHealthAgent(t, config, newFakeGPUs())
	j := a.hold(t, 1, 0, "sim")
	await.Poll{Interval: 100 * time.Millisecond}.True(t, "a sample", func() bool { return a.health.Resources(key{1, 1}.onGPUs()).GPUSamples > 0 })
	withHost := model.Outcome{Used: &model.Resources{PeakHostBytes: 7}}
	a.addGPUFigures(&job{key: key{1, 1}}, &withHost)
	if withHost.Used.PeakHostBytes != 7 || withHost.Used.GPUSamples == 0 {
		t.Errorf("with the figure of a shim: %+v", withHost.Used)
	}
	o := j.finish(t)
	if o.Used == nil {
		t.Fatalf("outcome %+v", o)
	}
	if percent, _ := o.Used.MeanGPUPercent(); percent != 35 {
		t.Errorf("used %+v", o.Used)
	}
}
