package proc

import (
	"strconv"

	"golang.org/x/sys/unix"
)

// gpuMemoryAttr is the extended attribute of a job's cgroup with the bytes of ChargeGPUMemory. The agent
// writes it, because the shims, which run the guard, do not load the driver.
const gpuMemoryAttr = "user.rc.gpu_memory"

// ChargeGPUMemory sets how many bytes of the host's memory the job of a cgroup has through its GPUs. The
// kernel charges these to no cgroup. They count for the share of the lease while the job has processes.
func ChargeGPUMemory(cgroup string, bytes uint64) error {
	return unix.Setxattr(cgroup, gpuMemoryAttr, strconv.AppendUint(nil, bytes, 10), 0)
}

// gpuMemory returns the bytes of ChargeGPUMemory.
func gpuMemory(cgroup string) uint64 {
	raw := make([]byte, 20) // the digits of a uint64
	n, err := unix.Getxattr(cgroup, gpuMemoryAttr, raw)
	if err != nil {
		return 0
	}
	if populated, _ := cgroupPopulated(cgroup); !populated {
		return 0
	}
	bytes, _ := strconv.ParseUint(string(raw[:n]), 10, 64)
	return bytes
}

// needed returns the bytes that count for the share of a lease.
func (l lease) needed() uint64 {
	bytes := readMemoryStat(l.path).needed()
	for _, job := range l.jobs() {
		bytes += gpuMemory(job)
	}
	return bytes
}
