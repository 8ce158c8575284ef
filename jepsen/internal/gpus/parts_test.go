package gpus

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rcd/agent/probe"
	"rcd/internal/testing/amdtree"
	"rcd/wire"
)

// dividedConfig divides gpu0. With 24 GiB, two parts have 11G each, and four have 5G.
func dividedConfig(parts int) string { return fmt.Sprintf("devices: [{name: gpu0, parts: %d}]", parts) }

func needHostPIDs(t *testing.T) {
	if !probe.SeesHostPIDs() {
		t.Skip("an agent offers parts only in the PID namespace of its host")
	}
}

func TestANeighborSurvivesOnAnNVIDIAGPU(t *testing.T) {
	t.Parallel()
	needHostPIDs(t)
	d := NewDriver(t)
	d.SetCount(1)
	testNeighbor(t, Start(t, d, Options{Config: dividedConfig(2)}), func(list ...Process) {
		d.SetProcesses(0, list...)
		d.SetUsed(0, totalMiB(list))
	})
}

func TestANeighborSurvivesOnAnAMDGPU(t *testing.T) {
	t.Parallel()
	needHostPIDs(t)
	card := amdtree.Card{Bus: 0x20, Serial: 0x9a7}
	tree := amdtree.New(t, t.TempDir(), card)
	if _, err := os.Stat("/sys/class/drm/renderD128"); err == nil {
		t.Skip("the device files of the test would open a GPU of this machine")
	}
	h := Start(t, NewDriver(t), Options{Config: dividedConfig(2), NoLibrary: true, Prefix: inMountNamespace(t, `
		for dir in class bus devices; do mount --bind `+tree.Root+`/sys/$dir /sys/$dir; done
		mkdir /dev/dri; touch /dev/kfd; mknod /dev/dri/card0 c 226 0; mknod /dev/dri/renderD128 c 226 128`)})
	listed := map[int]bool{}
	testNeighbor(t, h, func(list ...Process) {
		now := map[int]bool{}
		for _, p := range list {
			now[p.PID] = true
			tree.Write(fmt.Sprintf("%s/proc/%d/vram_1000", amdtree.KFD, p.PID), p.MiB<<20)
		}
		for pid := range listed {
			if !now[pid] {
				must(t, os.RemoveAll(filepath.Join(tree.Root, amdtree.KFD, "proc", fmt.Sprint(pid))))
			}
		}
		listed = now
		tree.Write(card.Dir()+"/mem_info_vram_used", (28+totalMiB(list))<<20)
	})
}

func totalMiB(list []Process) (total int) {
	for _, p := range list {
		total += p.MiB
	}
	return total
}

// wantPage checks that a page of the dashboard contains texts.
func wantPage(t *testing.T, h *Host, path string, texts ...string) {
	t.Helper()
	page, err := h.fetch(path)
	must(t, err)
	for _, text := range texts {
		if !strings.Contains(string(page), text) {
			t.Errorf("%s: want %q in\n%s", path, text, page)
		}
	}
}

// testNeighbor ends jobs of bob in every way beside one of ann. report sets the GPU's processes.
func testNeighbor(t *testing.T, h *Host, report func(...Process)) {
	const annsPart, bobsPart = "gpu0-1of2", "gpu0-2of2"
	h.WaitState("ready", annsPart, bobsPart)
	ann := startGated(h, "--vram", "11G")
	neighbor := Process{PID: ann.pid, MiB: 11 << 10}
	report(neighbor)
	start := func(flags ...string) gated { return startGated(h, append(flags, "--as", "bob", "--vram", "10G")...) }
	wantSurvivor := func(of string) {
		t.Helper()
		j := ann.await("its state", func(wire.Job) bool { return true })
		if d := h.Devices()[annsPart]; j.State != "running" || d.Device.State != "busy" {
			t.Fatalf("after a job that %s, its neighbor is %s (%s) on a part that is %s (%s)", of, j.State, j.Code, d.Device.State, d.QuarantineReason)
		}
	}

	if j := start().exit(0); j.State != "succeeded" || j.DeviceID != "box:"+bobsPart {
		t.Fatalf("the job beside it is %s on %s", j.State, j.DeviceID)
	}
	wantStillReady(h, bobsPart)
	wantSurvivor("ends")

	bob := start()
	h.MustRC("kill", "--as", "bob", bob.id)
	bob.await("its end", hasEnded)
	wantStillReady(h, bobsPart)
	wantSurvivor("is killed")

	bob = start("--retries", "1")
	wantPage(t, h, "/jobs/"+bob.id, "It shares the GPU box:gpu0 with", ">"+ann.id+"<", "is killed above 11.6 GiB")
	report(neighbor, Process{PID: bob.pid, MiB: 12500})
	// A real driver releases the memory when the process dies.
	h.Eventually("the end of the process", func() error {
		if _, err := os.Stat(fmt.Sprint("/proc/", bob.pid)); err == nil {
			return fmt.Errorf("pid %d exists", bob.pid)
		}
		return nil
	})
	report(neighbor)
	if j := bob.await("its end", hasEnded); j.Code != "out_of_memory" || len(j.EarlierAttempts) > 0 || !strings.Contains(j.KillReason, "--vram") {
		t.Errorf("the job that outgrew its part ended as %s after %d earlier attempts: %s", j.Code, len(j.EarlierAttempts), j.KillReason)
	}
	h.WaitState("ready", bobsPart)
	wantPage(t, h, "/jobs/"+bob.id, "it used 12500 MiB", "raise --vram", "with a limit of 11.6 GiB")
	wantPage(t, h, "/devices/box:"+bobsPart, "11.6 GiB")
	wantSurvivor("outgrows its part")

	bob = start()
	report(neighbor, Process{PID: bob.pid, MiB: 900})
	h.Eventually("the owner of the process", func() error { // only proven leftovers count on a part
		var list []wire.GPUUse
		err := h.Get("/v1/jobs/"+bob.id+"/gpus", &list)
		if used := wire.UsedSoFar(list); used == nil || used.PeakGPUBytes != 900<<20 {
			return fmt.Errorf("used %+v, error %v", used, err)
		}
		return nil
	})
	bob.exit(0)
	if reason := h.Devices()[bobsPart].QuarantineReason; !strings.Contains(reason, fmt.Sprint("pid ", bob.pid)) {
		t.Errorf("after a leak, %s is out of service for %q", bobsPart, reason)
	}
	wantSurvivor("leaks")

	report()
	if j := ann.exit(0); j.State != "succeeded" {
		t.Errorf("the neighbor is %s (%s)", j.State, j.Code)
	}
	wantStillReady(h, annsPart)
}

func TestJobsContinueWhenTheirGPUIsDividedDifferently(t *testing.T) {
	t.Parallel()
	needHostPIDs(t)
	d := NewDriver(t)
	d.SetCount(1)
	h := Start(t, d, Options{Config: dividedConfig(2)})
	h.WaitState("ready", "gpu0-1of2", "gpu0-2of2")
	ann := startGated(h, "--vram", "10G")
	d.SetProcesses(0, Process{PID: ann.pid, MiB: 10_000}) // more than one of four parts
	d.SetUsed(0, 10_000)
	submit := func() gated {
		return gated{h: h, id: h.MustRC("run", "--detach", "--as", "bob", "--vram", "4G", "--", "true")}
	}

	h.StopAgent()
	duringRestart := submit()
	h.SetConfig(dividedConfig(4))
	h.StartAgent()
	h.WaitState("ready", "gpu0-1of4", "gpu0-4of4")
	h.MustRC("run", "--detach", "--as", "bob", "-d", "box:gpu0-4of4", "--", "true")
	later := submit()
	if j := later.await("its state", func(wire.Job) bool { return true }); j.State != "queued" {
		t.Fatalf("beside a job of the earlier division, a job is %s on %s", j.State, j.DeviceID)
	}

	d.SetProcesses(0)
	d.SetUsed(0, 0)
	if j := ann.exit(0); j.State != "succeeded" {
		t.Errorf("the job of the earlier division is %s (%s)", j.State, j.Code)
	}
	if j := duringRestart.await("its end", hasEnded); j.State != "succeeded" {
		t.Errorf("the job that was submitted during the restart is %s (%s): %s", j.State, j.Code, j.KillReason)
	}
	if j := later.await("its end", hasEnded); j.State != "succeeded" || !strings.HasSuffix(j.DeviceID, "of4") {
		t.Errorf("the later job is %s on %s", j.State, j.DeviceID)
	}
	if devices := h.Devices(); len(devices) != 4 {
		t.Errorf("the host has the devices %v, want four parts", devices)
	}
}
