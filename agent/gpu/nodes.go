package gpu

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"rcd/agent/probe"
	"rcd/agent/proc"
	"rcd/internal/text/slashpath"
)

// A job gets its GPUs in CUDA_VISIBLE_DEVICES, which it can change. So the device nodes of all
// other GPUs are closed to it.

// ClosedNodes returns the nodes of GPUs that a job on devices must not open, if this can be
// enforced. If no device of the host is known to be a GPU, nothing is closed: a device may be the
// complete machine.
func (d *Devices) ClosedNodes(devices []string) []proc.DeviceNode {
	nodes := d.closed(devices)
	if len(nodes) == 0 || !d.canClose() {
		return nil
	}
	return nodes
}

func (d *Devices) closed(devices []string) []proc.DeviceNode {
	return d.foreignNodes(d.holdingOf(devices, nil))
}

// foreignNodes returns the nodes of all GPUs that are not held, or nil if those of a held one are
// not known.
func (d *Devices) foreignNodes(h holding) (nodes []proc.DeviceNode) {
	if !h.hostHasNVIDIA && !h.hostHasAMD {
		return nil
	}
	own := map[int][]string{} // the instances by the number of their GPU; "" is all of it
	for _, g := range h.nvidia {
		c, ok := h.cardOf(g.PCI, cmp.Or(g.Parent, g.UUID))
		if !ok && (h.onWSL() || !hasPrefix(g.UUID)) { // WSL2 and Jetson have no node for each GPU
			return nil
		}
		if !ok {
			d.mu.Lock()
			defer d.mu.Unlock()
			d.notice(fmt.Sprintf("the /dev/nvidiaN of %s is not known, so its jobs can open the GPUs of other devices; restart the agent when /proc/driver/nvidia exists", g.device))
			return nil
		}
		own[c.number] = append(own[c.number], g.Part)
	}
	for _, c := range h.cards {
		parts, isOwn := own[c.number]
		if !isOwn {
			nodes = append(nodes, c.nodes...)
		}
		for part, n := range c.parts {
			if !slices.ContainsFunc(parts, func(p string) bool { return needsPart(p, part) }) {
				nodes = append(nodes, n)
			}
		}
	}
	if h.hostHasAMD || len(h.renderMinors) > 0 { // otherwise it is at most the display adapter of the host
		nodes = append(nodes, h.foreignAMDNodes()...)
	}
	return sortedNodes(nodes)
}

// sortedNodes sorts nodes in place, and returns each one once.
func sortedNodes(nodes []proc.DeviceNode) []proc.DeviceNode {
	slices.SortFunc(nodes, func(x, y proc.DeviceNode) int {
		return cmp.Or(cmp.Compare(x.Major, y.Major), cmp.Compare(x.Minor, y.Minor))
	})
	return slices.Compact(nodes)
}

// needsPart reports whether the holder of an instance, or with "" of a whole GPU, needs the node of
// an entry in card.parts.
func needsPart(held, part string) bool {
	return held == "" || slashpath.Within(held, part)
}

// anyBound reports whether a device of the host is known to be a GPU. Then the others are not GPUs,
// whatever numbers their names contain. The caller holds mu.
func (d *Devices) anyBound() bool {
	return d.Library != nil && slices.ContainsFunc(d.declared, func(device Device) bool { _, bound := d.bound[device.Name]; return bound && !device.Simulated })
}

// CheckClosing logs a warning if device nodes cannot be closed to jobs, on a host with GPUs or with
// devices named like GPUs.
func (d *Devices) CheckClosing() {
	d.mu.Lock()
	named := func(device Device) bool { _, _, ok := gpuNumber(device.Name); return ok }
	expected := d.anyBound() || slices.ContainsFunc(d.declared, named) || len(findCards(cmp.Or(d.Root, "/"))) > 0
	d.mu.Unlock()
	if expected {
		d.canClose()
	}
}

// CheckFilter returns nil if this process can close device nodes to jobs. It tests this with an empty
// cgroup, which it removes. dataDir is that of the agent.
func CheckFilter(dataDir string) error {
	path, err := proc.MakeCgroup("agent", rand.Text(), filepath.Join(dataDir, "jobs", "agent"))
	if err != nil {
		return err
	}
	return errors.Join(proc.CloseDevices(path, []proc.DeviceNode{{}}), proc.RemoveCgroup(path))
}

// tryClosing reports whether this agent can close device nodes to jobs, and logs a warning if it
// cannot.
func (d *Devices) tryClosing() bool {
	if d.NoFilter {
		return false
	}
	err := CheckFilter(d.DataDir)
	if err != nil {
		d.Log.Warn("exclusive use of GPUs is not enforced: a job that changes CUDA_VISIBLE_DEVICES or ROCR_VISIBLE_DEVICES can use the GPUs of other devices; run the agent as root, with cgroup v2 mounted and a kernel that has CONFIG_CGROUP_BPF", "err", err)
	}
	return err == nil
}

// card is one NVIDIA GPU with its device files.
type card struct {
	number int               // N of /dev/nvidiaN
	uuid   string            // "": not known
	pci    string            // see probe.CanonicalPCI; "": not known
	nodes  []proc.DeviceNode // each gives access to the GPU
	inDev  bool              // its /dev/nvidiaN exists
	// parts contains the additional nodes for the instances of a split GPU, by probe.Instance.Part. An
	// instance "gi1/ci0" needs the nodes of "gi1" and "gi1/ci0".
	parts map[string]proc.DeviceNode
}

// nvidiaMajor is the major number of /dev/nvidiaN, which is fixed in the driver.
const nvidiaMajor = 195

// findCards returns the NVIDIA GPUs that programs can open, in the order of their numbers. It reads
// device files and /proc, and does not call the driver. root is "/".
func findCards(root string) []card {
	cards := map[int]*card{}
	paths, _ := filepath.Glob(filepath.Join(root, "dev/nvidia[0-9]*")) // the pattern is valid
	for _, path := range paths {
		number, err := strconv.Atoi(strings.TrimPrefix(filepath.Base(path), "nvidia"))
		var stat unix.Stat_t
		if err != nil || unix.Stat(path, &stat) != nil || stat.Mode&unix.S_IFMT != unix.S_IFCHR {
			continue
		}
		cards[number] = &card{number: number, inDev: true, nodes: []proc.DeviceNode{{Major: unix.Major(stat.Rdev), Minor: unix.Minor(stat.Rdev)}}}
	}
	paths, _ = filepath.Glob(filepath.Join(root, "proc/driver/nvidia/gpus/*/information"))
	for _, path := range paths {
		info := fields(path)
		number, err := strconv.Atoi(info["Device Minor"])
		if err != nil {
			continue
		}
		c := cards[number]
		if c == nil { // the node is created when a program first needs it
			c = &card{number: number, nodes: []proc.DeviceNode{{Major: nvidiaMajor, Minor: uint32(number)}}}
			cards[number] = c
		}
		c.pci, _ = probe.CanonicalPCI(filepath.Base(filepath.Dir(path)))
		if uuid := info["GPU UUID"]; !strings.Contains(uuid, "?") { // question marks until the GPU is first used
			c.uuid = uuid
		}
		c.nodes = append(c.nodes, graphics(root, c.pci)...)
		c.parts = parts(root, number)
	}
	var out []card
	for _, c := range cards {
		out = append(out, *c)
	}
	slices.SortFunc(out, func(a, b card) int { return a.number - b.number })
	return out
}

// fields reads lines such as "Device Minor:   0".
func fields(path string) map[string]string {
	text, _ := os.ReadFile(path)
	out := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if key, value, ok := strings.Cut(line, ":"); ok {
			out[strings.TrimSpace(key)] = strings.TrimSpace(value)
		}
	}
	return out
}

// graphics returns the nodes in /dev/dri of the GPU at a PCI address.
func graphics(root, pci string) []proc.DeviceNode {
	return drmNodes(filepath.Join(root, "sys/bus/pci/devices", pci))
}

// drmNodes returns the nodes in /dev/dri of the device with a directory in sysfs.
func drmNodes(dir string) (nodes []proc.DeviceNode) {
	paths, _ := filepath.Glob(filepath.Join(dir, "drm/*/dev"))
	for _, path := range paths {
		text, _ := os.ReadFile(path)
		var n proc.DeviceNode
		if _, err := fmt.Sscanf(string(text), "%d:%d", &n.Major, &n.Minor); err == nil {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// parts returns the capability nodes for the instances of a GPU, which are in /dev/nvidia-caps.
func parts(root string, number int) map[string]proc.DeviceNode {
	major, ok := uint32(0), false
	text, _ := os.ReadFile(filepath.Join(root, "proc/devices"))
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) == 2 && f[1] == "nvidia-caps" {
			n, err := strconv.ParseUint(f[0], 10, 32)
			major, ok = uint32(n), err == nil
		}
	}
	if !ok {
		return nil
	}
	out := map[string]proc.DeviceNode{}
	mig := filepath.Join(root, "proc/driver/nvidia/capabilities", fmt.Sprint("gpu", number), "mig")
	for _, pattern := range []string{"gi*/access", "gi*/ci*/access"} {
		paths, _ := filepath.Glob(filepath.Join(mig, pattern))
		for _, path := range paths {
			part, _ := filepath.Rel(mig, filepath.Dir(path))
			if minor, err := strconv.ParseUint(fields(path)["DeviceFileMinor"], 10, 32); err == nil {
				out[part] = proc.DeviceNode{Major: major, Minor: uint32(minor)}
			}
		}
	}
	return out
}
