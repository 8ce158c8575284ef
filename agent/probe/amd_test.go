package probe

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/internal/testing/amdtree"
)

// otherVendor is a library of NVIDIA without Health.
type otherVendor struct {
	gpus []GPU
	err  error
}

func (o otherVendor) GPUs(context.Context) ([]GPU, error) { return o.gpus, o.err }

var notInstalled = otherVendor{err: ErrNotInstalled}

func amdGPUs(t *testing.T, nvidia Library, tree amdtree.Tree) []GPU {
	t.Helper()
	gpus, err := WithAMD(nvidia, tree.Root).GPUs(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return gpus
}

func TestAMDGPUsHaveLabelsLikeThoseOfNVIDIA(t *testing.T) {
	server, desktop := amdtree.Card{Bus: 0xc1, Serial: 0xab, Target: 90010, MiB: 65520}, amdtree.Card{Bus: 3}
	tree := amdtree.New(t, t.TempDir(), server, desktop)
	tree.Write(server.Dir()+"/product_name", "AMD Instinct MI210")
	tree.Write(server.Dir()+"/numa_node", 1)
	tree.Write("usr/share/libdrm/amdgpu.ids", "744C,\tCC,\tAMD Radeon RX 7900 XT\n744C,\tC8,\tAMD Radeon RX 7900 XTX")
	tree.Write("proc/sys/kernel/osrelease", "6.12.9")
	want := []Facts{
		{"vendor": "amd", "model": "AMD Radeon RX 7900 XTX", "uuid": "AMD-744c-0000-03-00-0", "pci": "0000:03:00.0", "gfx": "gfx1100", "driver": "6.12.9", "vram": "24560M", "vram_free": "24532M"},
		{"vendor": "amd", "model": "AMD Instinct MI210", "uuid": "GPU-00000000000000ab", "pci": "0000:c1:00.0", "gfx": "gfx90a", "driver": "6.12.9", "vram": "65520M", "vram_free": "65492M", "numa": "1"},
	}
	gpus := amdGPUs(t, notInstalled, tree)
	if !slices.EqualFunc(gpus, want, func(g GPU, f Facts) bool { return maps.Equal(g.Facts, f) && g.UUID == f["uuid"] && g.PCI == f["pci"] }) {
		t.Errorf("got  %+v\nwant %+v", gpus, want)
	}
	tree.Write("sys/module/amdgpu/version", "6.10.5")
	tree.Write(amdtree.KFD+"/topology/nodes/2/mem_banks/0/properties", fmt.Sprint("heap_type 1\nsize_in_bytes ", 96<<30))
	if f := amdGPUs(t, notInstalled, tree)[0].Facts; f["driver"] != "6.10.5" || f["vram"] != "98304M" || f["unified_memory"] != "true" {
		t.Errorf("with a driver of its own and memory of the host: %v", f)
	}
}

func TestWhichGPUsAHostWithAMDLists(t *testing.T) {
	type cards = []amdtree.Card
	a, b, ryzen := amdtree.Card{Bus: 3, Serial: 0xa}, amdtree.Card{Bus: 4, Serial: 0xb}, amdtree.Ryzen(0x12)
	nvidia := otherVendor{gpus: []GPU{{UUID: "GPU-n", PCI: "0000:41:00.0"}}}
	for _, tt := range []struct {
		name      string
		cards     cards
		nvidia    Library
		nvidiaBus bool // a card of NVIDIA is on the bus
		want      string
	}{
		{"by address", cards{b, a}, notInstalled, false, "0=GPU-a 1=GPU-b"},
		{"the same serial number", cards{a, {Bus: 4, Serial: 0xa}}, notInstalled, false, "0=AMD-744c-0000-03-00-0 1=AMD-744c-0000-04-00-0"},
		{"a Ryzen beside a card", cards{ryzen, a}, notInstalled, false, "0=GPU-a"},
		{"a Ryzen beside NVIDIA", cards{ryzen}, nvidia, false, "0=GPU-n"},
		{"a Ryzen before NVIDIA's driver is loaded", cards{ryzen}, otherVendor{}, true, ""},
		{"a Ryzen alone", cards{ryzen}, notInstalled, false, "0=AMD-744c-0000-12-00-0"},
		{"both vendors", cards{a}, nvidia, true, "0=GPU-n 1=GPU-a"},
		{"NVIDIA's driver hangs", cards{a}, otherVendor{err: ErrHung}, false, "0=GPU-a -1=error"},
		{"NVIDIA's driver is not loaded yet", cards{a}, otherVendor{err: ErrAbsent}, true, "1=GPU-a -1=error"},
		{"NVIDIA's driver is missing", cards{a}, notInstalled, true, "0=GPU-a -1=error"},
		{"partitions", cards{{Bus: 3, Serial: 0xa, Partitions: 2}, b}, notInstalled, false, "0=GPU-a AMD-a-1of2:12280M AMD-a-2of2:12280M 1=GPU-b"},
	} {
		tree := amdtree.New(t, t.TempDir(), tt.cards...)
		if tt.nvidiaBus {
			tree.Write("sys/bus/pci/devices/0000:41:00.0/vendor", "0x10de")
			tree.Write("sys/bus/pci/devices/0000:41:00.0/class", "0x030200")
		}
		var got []string
		for _, g := range amdGPUs(t, tt.nvidia, tree) {
			if g.Err != nil {
				g.UUID = "error"
			}
			got = append(got, fmt.Sprint(g.Index, "=", g.UUID))
			for _, part := range g.Instances {
				got = append(got, part.UUID+":"+part.Facts["vram"])
			}
		}
		if text := strings.ReplaceAll(strings.Join(got, " "), strings.Repeat("0", 15), ""); text != tt.want {
			t.Errorf("%s: %q, want %q", tt.name, text, tt.want)
		}
	}
}

func TestAMDsDriverIsAwaitedOnlyWithACard(t *testing.T) {
	tree := amdtree.New(t, t.TempDir())
	lib := WithAMD(notInstalled, tree.Root)
	if _, err := lib.GPUs(t.Context()); !errors.Is(err, ErrNotInstalled) {
		t.Errorf("without a card: %v", err)
	}
	tree.Write("sys/bus/pci/devices/0000:41:00.0/vendor", "0x1002")
	tree.Write("sys/bus/pci/devices/0000:41:00.0/class", "0x120000")
	if _, err := lib.GPUs(t.Context()); !errors.Is(err, ErrAbsent) || errors.Is(err, ErrNotInstalled) {
		t.Errorf("with a card: %v", err)
	}
}

func TestUseOfAnAMDGPU(t *testing.T) {
	const uuid, partition = "GPU-000000000000000a", "AMD-000000000000000b-2of2"
	card := amdtree.Card{Bus: 3, Serial: 0xa}
	tree := amdtree.New(t, t.TempDir(), card, amdtree.Card{Bus: 4, Serial: 0xb, Partitions: 2})
	for name, value := range map[string]int{
		"5000001/vram_1000": 3 << 20, "5000001/vram_1002": 0, "5000002/vram_1000": 0, "5000002/vram_1002": 7 << 20,
		"5000003/vram_1000": 0, "5000003/queues/0/gpuid": 1000,
	} {
		tree.Write(amdtree.KFD+"/proc/"+name, value)
	}
	for _, file := range []string{"5000002/fd/3", "5000004/fd/3", "5000004/fd/4"} { // ROCm on another GPU, and a browser
		tree.Link("proc/"+file, "/dev/dri/renderD128")
		tree.Write("proc/"+strings.Replace(file, "fd", "fdinfo", 1), "drm-pdev:\t0000:03:00.0\ndrm-client-id:\t9\ndrm-memory-vram:\t2048 KiB")
	}
	processes := []Process{{PID: 5000001, UsedBytes: 3 << 20}, {PID: 5000003}}
	if SeesHostPIDs() {
		processes = append(processes, Process{PID: 5000004, UsedBytes: 2 << 20, Draws: true})
	}
	lib := WithAMD(notInstalled, tree.Root).(Health)
	for uuid, want := range map[string]Use{
		uuid:      {TotalBytes: 24560 << 20, UsedBytes: 28 << 20, Exact: true, Processes: processes},
		partition: {TotalBytes: 12280 << 20, UsedBytes: 7 << 20, Exact: true, Processes: []Process{{PID: 5000002, UsedBytes: 7 << 20}}},
	} {
		if got, err := lib.Use(t.Context(), uuid); err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s: %+v, %v, want %+v", uuid, got, err, want)
		}
	}
	for _, tt := range []struct {
		file, value string
		want        State
	}{
		{"gpu_busy_percent", "87", State{Measured: true, Utilization: 0.87}},
		{"gpu_busy_percent", "", State{}},
		{"power/runtime_status", "suspended", State{Measured: true, Idle: true}},
	} {
		tree.Write(card.Dir()+"/"+tt.file, tt.value)
		if got, err := lib.State(t.Context(), uuid); err != nil || got != tt.want {
			t.Errorf("%s %q: %+v, %v", tt.file, tt.value, got, err)
		}
	}
	if got, err := lib.State(t.Context(), partition); err != nil || got.Measured {
		t.Errorf("a partition has the utilisation of its GPU: %+v, %v", got, err)
	}
	if err := os.RemoveAll(filepath.Join(tree.Root, amdtree.KFD, "topology/nodes/1")); err != nil {
		t.Fatal(err)
	}
	if _, err := lib.Use(t.Context(), uuid); !errors.Is(err, ErrUnknown) {
		t.Errorf("a removed GPU: %v", err)
	}
}
