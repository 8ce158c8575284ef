package gpus

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rcd/model"
)

// wantQuietLog fails the test if the agent has warned about a GPU or its driver.
func wantQuietLog(t *testing.T, h *Host) {
	t.Helper()
	for line := range strings.Lines(h.AgentLog()) {
		serious := strings.Contains(line, "level=WARN") || strings.Contains(line, "level=ERROR")
		if serious && (strings.Contains(line, "NVML") || strings.Contains(line, "device=")) {
			t.Errorf("the log has %s", line)
		}
	}
}

// wantReason fails the test unless the reason of a quarantine contains text, and no XID.
func wantReason(t *testing.T, h *Host, device, text string) {
	t.Helper()
	if reason := h.Devices()[device].QuarantineReason; !strings.Contains(reason, text) || strings.Contains(reason, "XID") {
		t.Errorf("the reason of %s is %q, want %q", device, reason, text)
	}
}

// waitingJob starts a job on a device. The function lets it exit with 0 and checks its result.
func waitingJob(t *testing.T, h *Host, device string) (id string, finish func()) {
	t.Helper()
	file := filepath.Join(h.Dir, "runs-on-"+device)
	id = h.MustRC("run", "--detach", "-d", "box:"+device, "--", "sh", "-c", `touch "$0"; while [ -e "$0" ]; do sleep 1; done`, file)
	h.Eventually("the start of the job", func() error { _, err := os.Stat(file); return err })
	return id, func() {
		t.Helper()
		must(t, os.Remove(file))
		h.MustRC("wait", id)
	}
}

func TestAnOldDriverWithAFailingFieldRunsJobsAndMeasuresThem(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetUtilization(0, 87)
	d.SetRecovery(0, 1, InvalidArgument)
	d.SetReturn(Unknown, "nvmlDeviceGetTotalEccErrors", "nvmlDeviceGetMigMode")
	h := Start(t, d, Options{Without: []string{"nvmlDeviceGetMemoryInfo_v2", "nvmlDeviceGetMPSComputeRunningProcesses_v3", "nvmlDeviceGetGpuFabricInfo", "nvmlDeviceGetGpuFabricInfoV"}})
	h.WaitState("ready", "gpu0", "gpu1")
	id, finish := waitingJob(t, h, "gpu0")
	h.Eventually("the utilisation", func() error {
		var use any
		if err := h.Get("/v1/jobs/"+id+"/gpus", &use); err != nil || !strings.Contains(fmt.Sprint(use), "utilization:87") {
			return fmt.Errorf("%v, error %v", use, err)
		}
		return nil
	})
	finish()
	h.WaitState("ready", "gpu0", "gpu1")
	wantQuietLog(t, h)
}

func TestGPUsThatShareTheMemoryOfTheHostRunJobs(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*Driver){
		"Jetson": (*Driver).Jetson,
		"GB10":   func(d *Driver) { d.SetReturn(NotSupported, "nvmlDeviceGetMemoryInfo", "nvmlDeviceGetMemoryInfo_v2") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := NewDriver(t)
			prepare(d)
			h := Start(t, d, Options{})
			h.WaitState("ready", "gpu0")
			h.MustRC("run", "-d", "box:gpu0", "--", "true")
			h.WaitState("ready", "gpu0")
			h.Eventually("the label unified_memory", func() error { return wantLabels(h, "unified_memory", "true") })
			wantQuietLog(t, h)
		})
	}
}

func TestThePageCacheOfAGB10IsNoLeftover(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetModel("NVIDIA GB10", 122880)
	h := Start(t, d, Options{})
	h.WaitState("ready", "gpu0")
	used := filepath.Join(d.Dir, of(0, "used"))
	h.MustRC("run", "-d", "box:gpu0", "--", "sh", "-c", "echo 90000 >"+used+".new; mv "+used+".new "+used)
	h.WaitState("ready", "gpu0")
	must(t, errors.Join(wantLabels(h, "unified_memory", "true"), wantLabels(h, "used_outside", "")))
	wantQuietLog(t, h)
}

func TestAHostJoinsWhateverTextItsDriverReturns(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetModel("\xf8\x95\xa0RTX\x1b", 24576)
	h := Start(t, d, Options{})
	h.WaitState("ready", "gpu0")
	h.Eventually("the label model", func() error { return wantLabels(h, "model", "?RTX?") })
	h.MustRC("run", "-d", "box:gpu0", "--", "true")
	wantQuietLog(t, h)
}

// wantLabels compares a label of gpu0, gpu1 and so on.
func wantLabels(h *Host, key string, want ...string) error {
	for i, value := range want {
		if got := h.Label(fmt.Sprint("gpu", i), key); got != value {
			return fmt.Errorf("gpu%d has %s=%q, want %q", i, key, got, value)
		}
	}
	return nil
}

func TestAnErrorRemovesOnlyItsOwnGPU(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetCount(5)
	h := Start(t, d, Options{})
	h.WaitState("ready", "gpu0", "gpu1", "gpu2", "gpu3", "gpu4")
	d.XID(3, 109) // the watch has begun, and the error concerns a job
	d.SetLost(1, true)
	h.WaitState("unhealthy", "gpu1")
	h.MustRC("run", "-d", "box:gpu4", "--", "true") // the driver's search by UUID does not reach it
	d.ForeignXID(3, 1, 79)
	d.XID(3, 173) // the first fault of gpu3, because events keep their order
	d.XID(2, 175)
	h.WaitState("unhealthy", "gpu2", "gpu3")
	h.WaitState("ready", "gpu0", "gpu4")
	for device, xid := range map[string]string{"gpu2": "XID 175", "gpu3": "XID 173"} {
		if reason := h.Devices()[device].QuarantineReason; !strings.Contains(reason, xid) || strings.Count(reason, "XID") != 1 {
			t.Errorf("the reason of %s is %q, want only %s", device, reason, xid)
		}
	}
}

func TestGPUsAreAdvertisedOnceTheirFabricHasStarted(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetCount(3)
	d.SetFabric(0, FabricNotStarted, Success)
	d.SetFabric(1, FabricInProgress, Success)
	h := Start(t, d, Options{Without: []string{"nvmlDeviceGetGpuFabricInfo"}}) // it is deprecated
	h.WaitState("ready", "gpu2")
	for _, device := range []string{"gpu0", "gpu1"} {
		wantReason(t, h, device, "nvidia-fabricmanager")
	}
	for gpu := range 2 {
		d.SetNVLinks(gpu, LinkToSwitch, LinkToSwitch)
		d.SetFabric(gpu, FabricCompleted, Success)
	}
	h.WaitState("ready", "gpu0", "gpu1", "gpu2")
	h.Eventually("the island", func() error { return wantLabels(h, model.NVLinkLabel, "0000:10:00.0", "0000:10:00.0", "") })
}

func TestAJobGetsGPUsThatABridgeConnects(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetCount(4)
	d.SetNVLinks(0, LinkDown)
	d.SetNVLinks(1, 3, 3)
	d.SetNVLinks(3, 1, 1)
	h := Start(t, d, Options{})
	h.WaitState("ready", "gpu0", "gpu1", "gpu2", "gpu3")
	h.Eventually("the island", func() error { return wantLabels(h, model.NVLinkLabel, "", "0000:11:00.0", "", "0000:11:00.0") })
	if got, want := h.MustRC("run", "--gpus", "2", "--", "printenv", "RC_GPU_UUIDS"), d.UUID(1)+","+d.UUID(3); got != want {
		t.Errorf("the job has %s, want %s", got, want)
	}
}

func TestGPUsReturnByThemselvesAfterAnUpgradeOfTheDriver(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	h := Start(t, d, Options{})
	h.WaitState("ready", "gpu0", "gpu1")
	_, finishDuring := waitingJob(t, h, "gpu0")
	_, finishAfter := waitingJob(t, h, "gpu1")

	d.SetLibraryVersion("580.65.06")
	h.WaitState("unhealthy", "gpu0")
	wantReason(t, h, "gpu0", "differ in version")
	finishDuring()

	d.SetModuleVersion("580.65.06")
	h.WaitState("ready", "gpu0")
	finishAfter()
	h.WaitState("ready", "gpu0", "gpu1")
	h.Eventually("the new version", func() error { return wantLabels(h, "driver", "580.65.06", "580.65.06") })
	d.XID(1, 119) // errors are received again
	h.WaitState("unhealthy", "gpu1")
	if h.AgentExited() {
		t.Error("the agent has exited")
	}
}
