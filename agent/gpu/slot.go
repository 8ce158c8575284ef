package gpu

import (
	"path/filepath"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
)

// Detected reports whether a device of the host is known to be a GPU, also one that does not work now.
func (d *Devices) Detected() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.anyBound()
}

// slotAccess returns the access of a job in a slot. It covers all GPUs of the host, also those that are no
// devices.
func (d *Devices) slotAccess(place Place) Access {
	h := d.holdingOf(nil, nil)
	a := Access{Env: map[string]string{cudaVisible: "", hipVisible: ""}}
	if h.hostHasAMD || len(h.amd) > 0 { // see variables
		a.Env[rocrVisible] = ""
	}
	if place == InContainer {
		h.addContainerDevices(&a)
	}
	if nodes := h.allNodes(); len(nodes) > 0 && d.canClose() {
		a.Closed = nodes
	}
	return a
}

// allNodes returns the nodes of all GPUs, for a holding without any.
func (h holding) allNodes() (nodes []proc.DeviceNode) {
	for _, c := range h.cards {
		nodes = append(nodes, c.nodes...)
	}
	var stat unix.Stat_t
	if unix.Stat(filepath.Join(h.root, wslFile), &stat) == nil && stat.Mode&unix.S_IFMT == unix.S_IFCHR {
		nodes = append(nodes, proc.DeviceNode{Major: unix.Major(stat.Rdev), Minor: unix.Minor(stat.Rdev)})
	}
	return sortedNodes(append(nodes, h.foreignAMDNodes()...))
}
