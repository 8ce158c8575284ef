package facts

import (
	"bytes"
	"context"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/probe"
	"rcd/internal/disk/room"
	"rcd/model"
)

// Host returns the source of the labels that all devices on a host share. host is the host name,
// and version is the agent's version or "". The label disk_free_bytes describes the root file
// system.
func Host(host, version string) Source { return HostWithDirs(host, version, []string{"/"}) }

// HostWithDirs is like Host, but disk_free_bytes is the lowest free space among the disks that
// contain dirs. The directories need not exist yet.
func HostWithDirs(host, version string, dirs []string) Source {
	return Source{Name: "host", Every: 10 * time.Second, Timeout: 5 * time.Second,
		Detect: func(context.Context) (Labels, error) { return Labels{"": hostLabels(host, version, dirs)}, nil }}
}

// hostLabels returns the labels of the host, without those that cannot be read.
func hostLabels(host, version string, dirs []string) map[string]string {
	out := map[string]string{model.HostLabel: host, "cpus": strconv.Itoa(runtime.NumCPU()), "arch": runtime.GOARCH, "os": runtime.GOOS}
	if version != "" {
		out[model.VersionLabel] = version
	}
	total, available := probe.HostMemory()
	if total != 0 {
		out["mem_total"] = mib(total)
		out["mem_total_bytes"] = strconv.FormatUint(total, 10)
	}
	if available != 0 {
		out["mem_free"] = mib(available)
	}
	var free []int64
	for _, dir := range dirs {
		if disk, err := room.Stat(dir); err == nil && disk.HasSize() {
			free = append(free, disk.Free.Bytes)
		}
	}
	if len(free) > 0 {
		out["disk_free_bytes"] = strconv.FormatInt(slices.Min(free), 10)
	}
	var name unix.Utsname
	if unix.Uname(&name) == nil {
		release, _, _ := bytes.Cut(name.Release[:], []byte{0})
		out["kernel"] = string(release)
	}
	return out
}

// mib formats an amount like vram, so that the selector mem_free>=16G works.
func mib(bytes uint64) string { return fmt.Sprintf("%dM", bytes>>20) }
