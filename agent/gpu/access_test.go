package gpu

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/agent/probe"
	"rcd/internal/testing/amdtree"
)

// autoHost returns a host with devices: auto, whose device filter works or not.
func autoHost(t *testing.T, root string, lib probe.Library, filter bool) *host {
	h := newHost(t).open(lib)
	h.Root, h.canClose = root, func() bool { return filter }
	h.declare()
	return h
}

// visible formats the variables that select GPUs, such as "CUDA=0,1".
func visible(t *testing.T, a Access) string {
	t.Helper()
	if _, cuda := a.Env[cudaVisible]; cuda != (a.Env[cudaOrder] == "PCI_BUS_ID") {
		t.Errorf("variables %v", a.Env)
	}
	var all []string
	for _, name := range slices.Sorted(maps.Keys(a.Env)) {
		if short, ok := strings.CutSuffix(name, "_VISIBLE_DEVICES"); ok {
			all = append(all, short+"="+a.Env[name])
		}
	}
	return strings.Join(all, " ")
}

func TestWholeGPUsGetNumbersUnlessOneCouldNameAnotherGPU(t *testing.T) {
	failing := func(err error) []probe.GPU {
		gpus := rack("abcd")
		gpus[0].Err = err
		return gpus
	}
	const uuids = "GPU-b,GPU-d"
	for _, tt := range []struct {
		name                      string
		now                       []probe.GPU // at the start of the job; nil: the driver hangs
		kernel                    string      // the GPUs in /proc
		open, filtered, container string
	}{
		{"all work", rack("abcd"), "dcba", "1,3", "0,1", "0,1"},
		{"the filter knows no nodes", rack("abcd"), "", "1,3", "1,3", "0,1"},
		{"a GPU is lost", failing(probe.ErrLost), "abcd", uuids, "0,1", "0,1"},
		{"a GPU is silent", failing(probe.ErrHung), "abcd", uuids, "0,1", "0,1"},
		{"the driver hangs", nil, "abcd", uuids, "0,1", "0,1"},
		{"a GPU is split", divided(rack("abcd"), 0, "x"), "abcd", uuids, "0,1", "0,1"},
		{"the agent cannot see a GPU", rack("bcd"), "abcd", uuids, "0,1", "0,1"},
		{"the filter does not know a GPU", rack("abcd"), "bcd", "1,3", uuids, "0,1"},
		{"the driver counts in another order", rack("bacd"), "abcd", uuids, "0,1", "0,1"},
		{"a GPU was removed", rack("bcd"), "bcd", "0,2", "0,1", "0,1"},
	} {
		lib := new(fakeLibrary).show(rack("abcd"), nil)
		h := autoHost(t, driverTree(t, tt.kernel), lib, false)
		lib.show(tt.now, nil)
		if tt.now == nil {
			lib.show(nil, probe.ErrHung)
		}
		for _, run := range []struct {
			r      Request
			filter bool
			want   string
		}{
			{Request{Place: OnHost}, false, tt.open},
			{Request{Place: OnHost}, true, tt.filtered},
			{Request{Place: InContainer}, false, tt.container},
			{Request{Place: OnHost, UUIDs: true}, true, uuids},
			{Request{Place: InContainer, UUIDs: true}, false, uuids},
			{Request{Place: Outside}, true, uuids},
		} {
			h.canClose, run.r.Devices = func() bool { return run.filter }, []string{"gpu3", "gpu1"}
			a := h.Access(t.Context(), run.r)
			if got := visible(t, a); got != "CUDA="+run.want || strings.Join(a.UUIDs, ",") != uuids || a.GPUs != 2 {
				t.Errorf("%s, %+v: %+v", tt.name, run, a)
			}
			if want := run.filter && run.r.Place != Outside && tt.kernel != ""; want != (len(a.Closed) > 0) {
				t.Errorf("%s, %+v: closed are %v", tt.name, run, a.Closed)
			}
		}
	}
}

func TestSlicesKeepTheirUUIDs(t *testing.T) {
	h := autoHost(t, driverTree(t, "abc"), new(fakeLibrary).show(divided(rack("abc"), 0, "x"), nil), true)
	for devices, want := range map[string]string{"gpu0-mig0": "CUDA=MIG-x", "gpu0-mig0 gpu1": "CUDA=MIG-x,GPU-b"} {
		for _, place := range []Place{OnHost, InContainer} {
			if got := visible(t, h.Access(t.Context(), Request{Devices: strings.Fields(devices), Place: place})); got != want {
				t.Errorf("%s, place %d: %s", devices, place, got)
			}
		}
	}
}

func TestTheGPUOfAJetsonHasNamesThatCUDAAndTheToolkitKnow(t *testing.T) {
	h := autoHost(t, t.TempDir(), new(fakeLibrary).show([]probe.GPU{{UUID: "36ba"}}, nil), true)
	for place, want := range map[Place]string{Outside: "CUDA=GPU-36ba [] [36ba]", OnHost: "CUDA=0 [] [36ba]", InContainer: "CUDA=0 [0] [36ba]"} {
		a := h.Access(t.Context(), Request{Devices: []string{"gpu0"}, Place: place})
		if got := fmt.Sprint(visible(t, a), " ", a.ToolkitNames, a.UUIDs); got != want {
			t.Errorf("place %d: %s", place, got)
		}
	}
	if len(h.noticed) > 0 {
		t.Errorf("warnings: %v", h.noticed)
	}
}

func touch(t *testing.T, root string, files ...string) {
	t.Helper()
	for _, file := range files {
		path := filepath.Join(root, file)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func TestAContainerGetsTheFilesOfItsGPUsAndOfRDMA(t *testing.T) {
	gpus := divided(rack("abc"), 2, "x", "y")
	gpus[2].Instances[0].Part, gpus[2].Instances[1].Part = "gi1/ci0", "gi2/ci0"
	root := driverTree(t, "cab")
	touch(t, root+"/dev", strings.Fields("nvidia0 nvidia1 nvidia2 nvidiactl nvidia-uvm infiniband/uverbs0 infiniband/rdma_cm infiniband/umad0 "+
		"nvidia-caps/nvidia-cap10 nvidia-caps/nvidia-cap11 nvidia-caps/nvidia-cap12 nvidia-caps/nvidia-cap13")...)
	h := autoHost(t, root, new(fakeLibrary).show(gpus, nil), false)
	for device, want := range map[string]string{
		"gpu1":      "[GPU-b] [/dev/nvidia-uvm /dev/nvidia2 /dev/nvidiactl]",
		"gpu2-mig1": "[MIG-y] [/dev/nvidia-caps/nvidia-cap12 /dev/nvidia-caps/nvidia-cap13 /dev/nvidia-uvm /dev/nvidia0 /dev/nvidiactl]",
		"board":     "[] []",
	} {
		a := h.Access(t.Context(), Request{Devices: []string{device}, Place: InContainer})
		if got := fmt.Sprint(a.ToolkitNames, a.ToolkitFiles, a.Files); got != want+" [/dev/infiniband/uverbs0 /dev/infiniband/rdma_cm]" {
			t.Errorf("%s: %s", device, got)
		}
	}
}

func TestAContainerOnWSLHasAllGPUsAndSoTheNumbersOfTheHost(t *testing.T) {
	root := t.TempDir()
	touch(t, root, "dev/dxg")
	a := autoHost(t, root, new(fakeLibrary).show(rack("ab"), nil), true).Access(t.Context(), Request{Devices: []string{"gpu1"}, Place: InContainer})
	if got := fmt.Sprint(visible(t, a), " ", a.ToolkitNames, a.ToolkitFiles); got != "CUDA=1 [all] [/dev/dxg]" {
		t.Error(got)
	}
}

func TestVariablesAndNodesOnAHostWithBothVendors(t *testing.T) {
	// gpu0 is NVIDIA's. ROCm counts the display adapter, gpu2, gpu1, and the two partitions of gpu3.
	root := driverTree(t, "a")
	amdtree.New(t, root, amdtree.Ryzen(0x70), amdtree.Card{Bus: 0x20}, amdtree.Card{Bus: 0x10, Serial: 0xf}, amdtree.Card{Bus: 0x30, Serial: 0xe, Partitions: 2})
	h := autoHost(t, root, probe.WithAMD(new(fakeLibrary).show(rack("a"), nil), root), false)
	for _, tt := range []struct{ devices, script, open, confined, openMinors string }{
		{"gpu1", "ROCR=GPU-000000000000000f", "ROCR=2", "ROCR=0", "[2 130]"},
		{"gpu1 gpu2", "ROCR=1,GPU-000000000000000f", "ROCR=1,2", "ROCR=0,1", "[1 2 129 130]"},
		{"gpu3-mig1", "ROCR=4", "ROCR=4", "ROCR=0", "[4 132]"},
		{"gpu0", "CUDA=GPU-a", "CUDA=0", "CUDA=0", "[]"},
		{"board", "CUDA= ROCR=", "CUDA= ROCR=", "CUDA= ROCR=", "[]"},
		{"gpu0 gpu2", "CUDA=GPU-a HIP=0 ROCR=1", "CUDA=0 HIP=0 ROCR=1", "CUDA=0 HIP=0 ROCR=0", "[1 129]"},
	} {
		access := func(place Place, filter bool) Access {
			h.canClose = func() bool { return filter }
			return h.Access(t.Context(), Request{Devices: strings.Fields(tt.devices), Place: place})
		}
		filtered := access(OnHost, true)
		got := []string{visible(t, access(Outside, true)), visible(t, access(OnHost, false)), visible(t, filtered), visible(t, access(InContainer, false))}
		if want := []string{tt.script, tt.open, tt.confined, tt.confined}; !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", tt.devices, got, want)
		}
		open := []uint32{0, 1, 2, 3, 4, 128, 129, 130, 131, 132}
		for _, n := range filtered.Closed {
			open = slices.DeleteFunc(open, func(minor uint32) bool { return n.Major == drmMajor && n.Minor == minor })
		}
		if fmt.Sprint(open) != tt.openMinors {
			t.Errorf("%s can open the minors %v", tt.devices, open)
		}
	}
	if err := os.Remove(root + "/dev/dri/renderD128"); err != nil {
		t.Fatal(err)
	}
	h.canClose = func() bool { return false }
	if got := visible(t, h.Access(t.Context(), Request{Devices: []string{"gpu1"}, Place: OnHost})); got != "ROCR=1" {
		t.Errorf("ROCm does not count a GPU without its node: %s", got)
	}
}

func TestTheDisplayAdapterOfAnNVIDIAHostStaysOpen(t *testing.T) {
	root := driverTree(t, "a")
	amdtree.New(t, root, amdtree.Ryzen(0x70))
	h := autoHost(t, root, probe.WithAMD(new(fakeLibrary).show(rack("a"), nil), root), true)
	if a := h.Access(t.Context(), Request{Devices: []string{"gpu0"}, Place: OnHost}); visible(t, a) != "CUDA=0" || len(a.Closed) > 0 {
		t.Errorf("%+v", a)
	}
}

func TestConfiguredFilesDecideWhichAMDGPUADeviceIs(t *testing.T) {
	files := map[string][]string{"gpu0": {"/dev/kfd", "/dev/dri/renderD128"}, "gpu1": {"/dev/kfd", "/dev/dri/renderD129"}}
	for _, tt := range []struct {
		name  string
		cards []amdtree.Card
		uuid  string // of gpu1
	}{
		{"the kernel has found the second slot first", []amdtree.Card{{Bus: 0x20, Serial: 2}, {Bus: 0x10, Serial: 1}}, "GPU-0000000000000001"},
		{"a display adapter", []amdtree.Card{{Bus: 0x20}, amdtree.Ryzen(0x70)}, ""},
		{"no driver", nil, ""},
	} {
		root := amdtree.New(t, t.TempDir(), tt.cards...).Root
		h := newHost(t, "gpu0", "gpu1")
		for i, d := range h.Config.Devices {
			h.Config.Devices[i] = d.WithFiles(root, files[d.Name])
		}
		h = h.open(probe.WithAMD(new(fakeLibrary).show(rack("ab"), nil), root))
		h.Root, h.canClose = root, func() bool { return false }
		h.scan()
		if h.UUID("gpu1") != tt.uuid || len(h.faults) > 0 {
			t.Errorf("%s: gpu1 is %q; faults %v", tt.name, h.UUID("gpu1"), h.faults)
		}
		for place, want := range map[Place]string{OnHost: "ROCR=1 []", InContainer: "ROCR=0 [/dev/kfd /dev/dri/renderD129]"} {
			a := h.Access(t.Context(), Request{Devices: []string{"gpu1"}, Files: files, Place: place})
			if got := fmt.Sprint(visible(t, a), " ", a.Files); got != want {
				t.Errorf("%s, place %d: %s", tt.name, place, got)
			}
		}
	}
}
