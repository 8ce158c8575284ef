package gpu

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// wslFile gives access to all GPUs on WSL2, which has no node for each one.
const wslFile = "/dev/dxg"

// nvidiaFiles are needed for every NVIDIA GPU, as far as the host has them.
var nvidiaFiles = []string{"/dev/nvidiactl", "/dev/nvidia-uvm", "/dev/nvidia-uvm-tools", "/dev/nvidia-modeset", wslFile}

// rdmaFiles are patterns of the files with which programs use InfiniBand and RoCE. The others in this
// directory manage the fabric.
var rdmaFiles = []string{"/dev/infiniband/uverbs*", "/dev/infiniband/rdma_cm"}

// imexFiles is the pattern of the channels through which NVIDIA GPUs share memory with those of other hosts, as
// in a GB200 rack. They keep their permissions, so a container can open those that a job on the host can.
var imexFiles = []string{"/dev/nvidia-caps-imex-channels/channel*"}

// has reports whether the host has a file.
func (h holding) has(file string) bool {
	_, err := os.Stat(filepath.Join(h.root, file))
	return err == nil
}

func (h holding) onWSL() bool { return h.has(wslFile) }

// addContainerDevices sets the fields of a for a container.
func (h holding) addContainerDevices(a *Access) {
	a.ToolkitNames, a.ToolkitFiles = h.toolkitNames(), h.toolkitFiles()
	var amd []string
	if len(h.renderMinors) > 0 {
		amd = append(amd, kfdFile)
	}
	for _, minor := range h.renderMinors {
		amd = append(amd, fmt.Sprintf(renderFormat, minor))
	}
	for _, file := range amd {
		const groupMay, othersMay = 0o060, 0o006
		var stat unix.Stat_t
		err := unix.Stat(filepath.Join(h.root, file), &stat)
		needsGroup := stat.Mode&groupMay == groupMay && stat.Mode&othersMay != othersMay
		// The group of root would open more than GPUs.
		if err == nil && stat.Gid != 0 && needsGroup && !slices.Contains(a.Groups, stat.Gid) {
			a.Groups = append(a.Groups, stat.Gid)
		}
	}
	network := h.matching(rdmaFiles)
	if len(h.nvidia) > 0 {
		network = append(network, h.matching(imexFiles)...)
	}
	for _, file := range slices.Concat(h.files, amd, network) {
		if !slices.Contains(a.Files, file) && !slices.Contains(a.Files, filepath.Dir(file)) {
			a.Files = append(a.Files, file)
		}
	}
}

// toolkitNames returns the names that the NVIDIA Container Toolkit has for the held GPUs.
func (h holding) toolkitNames() (names []string) {
	for _, g := range h.nvidia {
		switch {
		case h.onWSL():
			return []string{"all"}
		case hasPrefix(g.UUID):
			names = append(names, g.UUID)
		default: // the GPU of a Jetson
			names = append(names, "0")
		}
	}
	return names
}

// toolkitFiles returns the device files of the held NVIDIA GPUs that exist.
func (h holding) toolkitFiles() []string {
	if len(h.nvidia) == 0 {
		return nil
	}
	files := slices.Clone(nvidiaFiles)
	for _, g := range h.nvidia {
		c, ok := h.cardOf(g.PCI, cmp.Or(g.Parent, g.UUID))
		if !ok {
			continue
		}
		files = append(files, fmt.Sprint("/dev/nvidia", c.number))
		for part, n := range c.parts {
			if g.Part != "" && needsPart(g.Part, part) {
				files = append(files, fmt.Sprint("/dev/nvidia-caps/nvidia-cap", n.Minor))
			}
		}
	}
	slices.Sort(files)
	return h.matching(slices.Compact(files))
}

// matching returns the files of the host that match patterns.
func (h holding) matching(patterns []string) (files []string) {
	for _, pattern := range patterns {
		paths, _ := filepath.Glob(filepath.Join(h.root, pattern)) // the patterns are valid
		for _, path := range paths {
			files = append(files, filepath.Join("/", strings.TrimPrefix(path, h.root)))
		}
	}
	return files
}
