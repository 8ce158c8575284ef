package probe

import (
	"os"
	"regexp"
	"strconv"
	"strings"
)

var integrated = regexp.MustCompile(`(?i)\b(GB10|Jetson|Tegra|Xavier|Orin|Thor|nvgpu)\b`)

// IsIntegrated reports whether an NVIDIA GPU model has no memory of its own and uses the host's.
// Depending on the driver, NVML reports either no memory for such a GPU or the host's memory.
func IsIntegrated(model string) bool { return integrated.MatchString(model) }

// HostMemory returns the memory of the host in bytes, and how much of it new processes can use. Values
// that cannot be read are 0.
func HostMemory() (total, available uint64) {
	data, _ := os.ReadFile("/proc/meminfo")
	return memInfo(string(data), "MemTotal"), memInfo(string(data), "MemAvailable")
}

// memInfo returns a line of /proc/meminfo, which is in KiB, in bytes.
func memInfo(data, name string) uint64 {
	for line := range strings.Lines(data) {
		if rest, ok := strings.CutPrefix(line, name+":"); ok {
			kib, _ := strconv.ParseUint(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(rest), "kB")), 10, 64)
			return kib << 10
		}
	}
	return 0
}
