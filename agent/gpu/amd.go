package gpu

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"

	"rcd/agent/probe"
	"rcd/agent/proc"
)

// All processes of ROCm open kfdFile. Each GPU has a render node, and ROCm omits those whose node is
// missing or closed by a cgroup.
const (
	kfdFile      = "/dev/kfd"
	renderFormat = "/dev/dri/renderD%d"
	// The kernel fixes the major number of the nodes in /dev/dri, and the first render node.
	drmMajor         = 226
	firstRenderMinor = 128
)

// WithFiles returns a device for which device files are configured. If they belong to an AMD GPU,
// they decide which GPU the device is: the number in its name may be that of another one. root is "/".
func (d Device) WithFiles(root string, files []string) Device {
	if d.Bind != "" || d.Simulated || len(files) == 0 {
		return d
	}
	nodes := probe.AMDNodes(root)
	minors := renderMinors(root, files, nodes)
	for _, n := range nodes {
		if slices.Equal(minors, []int{n.Minor}) && !n.Small {
			d.Bind = n.UUID
			return d
		}
	}
	d.Simulated = len(minors) > 0 // no single GPU of the library; its jobs get the files
	d.opaque = d.Simulated && d.Parts > 1
	return d
}

// renderMinors returns N of each /dev/dri/renderDN of an AMD GPU among configured files.
func renderMinors(root string, files []string, nodes []probe.AMDNode) (minors []int) {
	for _, file := range files {
		paths, _ := filepath.Glob(filepath.Join(root, file, "renderD*")) // engines accept a directory
		for _, path := range append(paths, filepath.Join(root, file)) {
			if target, err := filepath.EvalSymlinks(path); err == nil { // such as /dev/dri/by-path/…
				path = target
			}
			var minor int
			if _, err := fmt.Sscanf(filepath.Base(path), filepath.Base(renderFormat), &minor); err != nil {
				continue
			}
			listed := slices.ContainsFunc(nodes, func(n probe.AMDNode) bool { return n.Minor == minor })
			presumedAMD := len(nodes) == 0 && slices.Contains(files, kfdFile)
			if listed || presumedAMD {
				minors = append(minors, minor)
			}
		}
	}
	return minors
}

// foreignAMDNodes returns the render and card nodes of the AMD GPUs that are not held.
func (h holding) foreignAMDNodes() (nodes []proc.DeviceNode) {
	for _, n := range h.amd {
		if !slices.Contains(h.renderMinors, n.Minor) {
			nodes = append(nodes, proc.DeviceNode{Major: drmMajor, Minor: uint32(n.Minor)})
			nodes = append(nodes, drmNodes(filepath.Join(h.root, "sys/class/drm", fmt.Sprint("renderD", n.Minor), "device"))...)
		}
	}
	return nodes
}

// rocmNames returns the names of the held AMD GPUs for ROCm. confined: the process can open no others.
// With byUUID, those that ROCm can find by their UUID have it.
func (h holding) rocmNames(byUUID, confined bool) (names []string) {
	if len(h.amd) == 0 { // the driver is not loaded yet, and usually numbers both alike
		for _, minor := range h.renderMinors {
			names = append(names, strconv.Itoa(minor-firstRenderMinor))
		}
		if confined {
			return firstNumbers(len(names))
		}
		return names
	}
	number := 0
	for _, n := range h.amd {
		held := slices.Contains(h.renderMinors, n.Minor)
		switch {
		case held && byUUID && n.ROCmID != "":
			names = append(names, n.ROCmID)
		case held:
			names = append(names, strconv.Itoa(number))
		case confined, h.has("/dev/dri") && !h.has(fmt.Sprintf(renderFormat, n.Minor)):
			continue
		}
		number++
	}
	return names
}
