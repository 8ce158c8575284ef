package gpus

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// waitAdvertised waits until these are all the devices of the host, and all are ready or busy.
func (h *Host) waitAdvertised(names ...string) {
	h.t.Helper()
	h.Eventually(fmt.Sprint("the devices ", names), func() error {
		all := h.Devices()
		if got := slices.Sorted(maps.Keys(all)); !slices.Equal(got, names) {
			return fmt.Errorf("they are %v", got)
		}
		for name, d := range all {
			if d.Device.State != "ready" && d.Device.State != "busy" {
				return fmt.Errorf("%s is %s (%s)", name, d.Device.State, d.QuarantineReason)
			}
		}
		return nil
	})
}

// waitWithheld waits until a device is in quarantine with a word in its reason.
func (h *Host) waitWithheld(name, word string) {
	h.t.Helper()
	h.Eventually(name+" out of the pool for "+word, func() error {
		if d := h.Devices()[name]; d.Device.State != "unhealthy" || !strings.Contains(d.QuarantineReason, word) {
			return fmt.Errorf("it is %q (%s)", d.Device.State, d.QuarantineReason)
		}
		return nil
	})
}

// startUntilReleased starts a job on a device, which exits with a code when release is called.
func (h *Host) startUntilReleased(device string, code int) (job string, release func()) {
	h.t.Helper()
	gate := filepath.Join(h.Dir, "gate-"+device)
	job = h.MustRC("run", "--detach", "-d", "box:"+device, "--", "sh", "-c", fmt.Sprintf("touch %[1]s; while [ -e %[1]s ]; do sleep 0.5; done; exit %d", gate, code))
	h.Eventually("the start of "+job, func() error { _, err := os.Stat(gate); return err })
	return job, func() { must(h.t, os.Remove(gate)) }
}

func TestDevicesReturnByThemselvesAfterAnUpgradeOfTheDriver(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	h := Start(t, d, Options{})
	h.waitAdvertised("gpu0", "gpu1")
	running, release := h.startUntilReleased("gpu1", 0)
	d.SetLibraryVersion("580.65.06")
	h.RestartAgent()
	h.waitWithheld("gpu0", "version")
	queued := h.MustRC("run", "--detach", "--gpus", "1", "--", "true")
	release()
	h.MustRC("wait", running)
	h.waitWithheld("gpu1", "version")
	d.SetModuleVersion("580.65.06")
	h.MustRC("wait", queued)
	h.waitAdvertised("gpu0", "gpu1")
}

func TestAJobThatFailsWithoutTheFabricIsTheHosts(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetFabric(0, FabricCompleted, Success)
	d.SetFabric(1, FabricInProgress, Success)
	h := Start(t, d, Options{})
	h.waitWithheld("gpu1", "fabric")
	job, release := h.startUntilReleased("gpu0", 1)
	d.SetFabric(0, FabricNotStarted, Success)
	release()
	h.waitWithheld("gpu0", "fabric")
	h.RC("wait", job)
	if out := h.MustRC("describe", job, "-o", "json"); !strings.Contains(strings.ReplaceAll(out, " ", ""), `"origin":"host"`) {
		t.Errorf("the job is %s", out)
	}
	h.MustRC("clear", "box:gpu1")
	d.SetFabric(0, FabricCompleted, Success)
	h.waitWithheld("gpu1", "fabric")
	h.WaitState("ready", "gpu0")
}

func TestTheDevicesFollowMIG(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetMIG(0, 0)
	h := Start(t, d, Options{})
	h.waitWithheld("gpu0", "no instances")
	job, release := h.startUntilReleased("gpu1", 0)
	d.SetMIG(0, 3) // under the running agent
	h.waitAdvertised("gpu0-mig0", "gpu0-mig1", "gpu0-mig2", "gpu1")
	release()
	h.MustRC("wait", job)
	for _, step := range []struct {
		slices int
		want   []string
	}{{1, []string{"gpu0-mig0", "gpu1"}}, {MIGOff, []string{"gpu0", "gpu1"}}, {2, []string{"gpu0-mig0", "gpu0-mig1", "gpu1"}}} {
		h.StopAgent()
		d.SetMIG(0, step.slices)
		h.StartAgent()
		h.waitAdvertised(step.want...)
	}
}

func TestANewCardTakesTheNameOfItsSlot(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetCount(3)
	h := Start(t, d, Options{})
	h.waitAdvertised("gpu0", "gpu1", "gpu2")
	d.XID(1, 79)
	h.waitWithheld("gpu1", "XID 79")
	h.StopAgent()
	d.SetCount(2)
	h.StartAgent()
	h.waitWithheld("gpu2", "is gone")
	h.StopAgent()
	d.SetCount(3)
	d.SetCard(1, 11)
	d.SetCard(2, 12)
	h.StartAgent()
	h.WaitState("ready", "gpu0", "gpu2")
	h.waitWithheld("gpu1", "XID 79")
	h.MustRC("clear", "box:gpu1")
	h.waitAdvertised("gpu0", "gpu1", "gpu2")
	if got := h.Label("gpu2", "uuid"); got != d.UUID(12) {
		t.Errorf("gpu2 is %q, want %q", got, d.UUID(12))
	}
}

func TestAutoFailsWithoutADriverAndWaitsForOneThatLoads(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	h := Start(t, d, Options{NoLibrary: true, Stopped: true})
	const waits = "waiting for the driver"
	if out, err := h.RCD("agent", "--config", h.Config); err == nil || !strings.Contains(out, LibraryName) || strings.Contains(out, waits) {
		t.Errorf("without a driver: %v\n%s", err, out)
	}
	h.InstallLibrary()
	d.SetModuleVersion(NoModule)
	h.StartAgent()
	h.Eventually("the message that the agent waits", func() error {
		if log := h.AgentLog(); !strings.Contains(log, waits) {
			return fmt.Errorf("the log is %q", log)
		}
		return nil
	})
	d.SetModuleVersion("570.86.15")
	h.waitAdvertised("gpu0", "gpu1")
}
