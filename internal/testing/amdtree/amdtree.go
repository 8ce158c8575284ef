// Package amdtree simulates AMD GPUs for tests by creating the /sys and /dev files that the amdgpu
// and amdkfd kernel drivers expose.
//
// Start with New.
package amdtree

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// KFD is the directory of the compute driver, relative to the root.
const KFD = "sys/devices/virtual/kfd/kfd"

// Card is a GPU. Values that are zero are those of a Radeon RX 7900 XTX.
type Card struct {
	Bus        int    // of its PCI address
	Serial     uint64 // 0: it has none
	Target     int    // gfx_target_version
	Units      int    // compute units
	MiB        int    // of its own memory
	Partitions int
}

// Dir returns the directory of the PCI device, relative to the root.
func (c Card) Dir() string { return fmt.Sprintf("sys/bus/pci/devices/0000:%02x:00.0", c.Bus) }

// Ryzen returns the display adapter in a Ryzen 7000.
func Ryzen(bus int) Card { return Card{Bus: bus, Target: 100306, Units: 2, MiB: 512} }

// Tree is a directory that replaces "/".
type Tree struct {
	Root string
	t    testing.TB
}

// New adds a CPU and cards to the directory root. The kernel has found the cards in this order: the
// Nth GPU or partition, from 0, has /dev/dri/renderD(128+N), /dev/dri/cardN and the gpu_id 1000+N. The
// files in /dev are regular ones.
func New(t testing.TB, root string, cards ...Card) Tree {
	tree := Tree{root, t}
	tree.Write(KFD+"/topology/nodes/0/properties", "cpu_cores_count 32\nsimd_count 0\nlocation_id 0\ndrm_render_minor 0")
	tree.Write(KFD+"/topology/nodes/0/gpu_id", 0)
	tree.must(os.MkdirAll(filepath.Join(root, KFD, "proc"), 0o755))
	tree.Write("dev/kfd", "")
	n := 0
	for _, c := range cards {
		bytes, parts := cmp.Or(c.MiB, 24560)<<20, max(c.Partitions, 1)
		for name, value := range map[string]any{
			"vendor": "0x1002", "class": "0x030000", "revision": "0xc8", "numa_node": -1, "gpu_busy_percent": 0,
			"mem_info_vram_total": bytes, "mem_info_vram_used": 28 << 20, "power/runtime_status": "active",
		} {
			tree.Write(c.Dir()+"/"+name, value)
		}
		for part := range parts {
			node, device := fmt.Sprintf("%s/topology/nodes/%d/", KFD, n+1), c.Dir()
			if part > 0 {
				device = fmt.Sprint("sys/devices/platform/amdgpu_xcp_", n)
			}
			tree.Write(node+"gpu_id", 1000+n)
			tree.Write(node+"mem_banks/0/properties", fmt.Sprint("heap_type 1\nsize_in_bytes ", bytes/parts))
			tree.Write(node+"properties", fmt.Sprintf("cpu_cores_count 0\nsimd_count %d\nsimd_per_cu 2\ngfx_target_version %d\nvendor_id 4098\n"+
				"device_id 29772\nlocation_id %d\ndomain 0\ndrm_render_minor %d\nunique_id %d", 2*cmp.Or(c.Units, 96), cmp.Or(c.Target, 110000), c.Bus<<8|part, 128+n, c.Serial))
			for name, minor := range map[string]int{fmt.Sprint("card", n): n, fmt.Sprint("renderD", 128+n): 128 + n} {
				tree.Write("dev/dri/"+name, "")
				tree.Write(device+"/drm/"+name+"/dev", fmt.Sprint("226:", minor))
				tree.Link("sys/class/drm/"+name+"/device", "../../../../"+device)
			}
			n++
		}
	}
	return tree
}

// Write writes a value and a line break to a file below the root.
func (tree Tree) Write(name string, value any) {
	tree.must(os.WriteFile(tree.prepare(name), fmt.Appendln(nil, value), 0o644))
}

// Link creates a symbolic link below the root.
func (tree Tree) Link(name, target string) { tree.must(os.Symlink(target, tree.prepare(name))) }

// prepare returns the path of a file, and creates its directory.
func (tree Tree) prepare(name string) string {
	path := filepath.Join(tree.Root, name)
	tree.must(os.MkdirAll(filepath.Dir(path), 0o755))
	return path
}

func (tree Tree) must(err error) {
	tree.t.Helper()
	if err != nil {
		tree.t.Fatal(err)
	}
}
