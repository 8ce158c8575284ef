package probe

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// processes returns the processes that use a node, sorted by PID. unlisted: the kernel has no list.
func (a *amdLibrary) processes(n AMDNode) (all []Process, unlisted bool) {
	if _, err := os.Stat(filepath.Join(kfdDir(a.root), "proc")); err != nil {
		return nil, true
	}
	all = a.computing(n)
	if n.parts == 1 && SeesHostPIDs() {
		all = append(all, a.drawing(n)...)
	}
	slices.SortFunc(all, func(x, y Process) int { return x.PID - y.PID })
	for i := range all {
		all[i].Command = commandOf(all[i].PID)
	}
	return all, false
}

// computing returns the processes of ROCm that have memory or a queue on a node. Each process has
// files for every node that it may open, also for those that it does not use.
func (a *amdLibrary) computing(n AMDNode) (all []Process) {
	for _, pid := range numberedEntries(filepath.Join(kfdDir(a.root), "proc")) {
		dir := filepath.Join(kfdDir(a.root), "proc", strconv.Itoa(pid))
		onNode := func(queue int) bool { return sysText(dir, "queues", strconv.Itoa(queue), "gpuid") == n.gpuID }
		used, _ := sysNumber(dir, "vram_"+n.gpuID)
		if used > 0 || slices.ContainsFunc(numberedEntries(filepath.Join(dir, "queues")), onNode) {
			all = append(all, Process{PID: pid, UsedBytes: used})
		}
	}
	return all
}

// drawing returns the other processes with memory on a GPU, such as a browser. Without them, their
// memory would look like a leftover of a job.
func (a *amdLibrary) drawing(n AMDNode) (all []Process) {
	for pid, files := range a.clients.list(a.root) {
		if _, err := os.Stat(filepath.Join(kfdDir(a.root), "proc", strconv.Itoa(pid))); err == nil {
			continue // ROCm opens the render nodes of all GPUs
		}
		p, counted := Process{PID: pid, Draws: true}, map[string]bool{}
		for _, file := range files {
			info := map[string]string{}
			for line := range strings.Lines(sysText(file)) {
				key, value, _ := strings.Cut(line, ":")
				info[key] = strings.TrimSpace(value)
			}
			var kib uint64
			if _, err := fmt.Sscanf(info["drm-memory-vram"], "%d KiB", &kib); err == nil && info["drm-pdev"] == n.pci && !counted[info["drm-client-id"]] {
				counted[info["drm-client-id"]] = true // duplicates of a descriptor are one client
				p.UsedBytes += kib << 10
			}
		}
		if p.UsedBytes > 0 {
			all = append(all, p)
		}
	}
	return all
}

// drmClientsFor is how long a search for open files is valid. It reads the descriptors of all
// processes, so the GPUs of a host share one.
const drmClientsFor = 2 * time.Second

// drmClients finds the processes that have files in /dev/dri open. The zero value is ready to use.
type drmClients struct {
	mu    sync.Mutex // guards what follows
	read  time.Time
	files map[int][]string
}

// list returns the paths of the fdinfo files by PID. The caller must not change them.
func (c *drmClients) list(root string) map[int][]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.files != nil && time.Since(c.read) < drmClientsFor {
		return c.files
	}
	c.files = map[int][]string{}
	for _, pid := range numberedEntries(filepath.Join(root, "proc")) {
		dir := filepath.Join(root, "proc", strconv.Itoa(pid))
		for _, fd := range numberedEntries(filepath.Join(dir, "fd")) {
			if target, _ := os.Readlink(filepath.Join(dir, "fd", strconv.Itoa(fd))); strings.HasPrefix(target, "/dev/dri/") {
				c.files[pid] = append(c.files[pid], filepath.Join(dir, "fdinfo", strconv.Itoa(fd)))
			}
		}
	}
	c.read = time.Now()
	return c.files
}
