package proc

import (
	"math"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Share is the part of a host's CPUs and memory that a lease has. It is part of a job's specification on
// disk. It is a fraction, so that it follows a bound that changes while the job runs.
type Share struct {
	Lease       string `cbor:"1,keyasint"` // name of the lease's cgroup, unique on the machine
	Devices     int    `cbor:"2,keyasint"` // of the lease
	HostDevices int    `cbor:"3,keyasint"` // of the host, without its slots

	// The following fields are stored apart, because an earlier build rejects them.

	Slots  int  `cbor:"-"` // of the host
	InSlot bool `cbor:"-"` // the lease has a slot in place of devices
	// Parts is the number of parts of the lease's GPU, or 0 if the lease has no part. On a part,
	// HostDevices is the number of the host's devices multiplied by Parts.
	Parts int `cbor:"-"`
}

// slotsPart: the slots of a host with devices together have one of so many parts of it.
const slotsPart = 10

// fraction returns the part of the host that the lease has.
func (s Share) fraction() (parts, of uint64) {
	devices := uint64(max(s.Devices, 1))
	all, slots := max(uint64(s.HostDevices), devices), uint64(max(s.Slots, 1))
	switch {
	case s.InSlot && s.HostDevices == 0:
		return 1, slots
	case s.InSlot:
		return 1, slotsPart * slots
	case s.Slots > 0:
		return (slotsPart - 1) * devices, slotsPart * all
	}
	return devices, all
}

// Capacity is an amount of the resources that jobs share.
type Capacity struct {
	CPUs   int
	Memory uint64 // bytes
	Tasks  uint64 // processes and threads
}

const (
	// weightPerDevice is the kernel's default of cpu.weight, and maxWeight its maximum.
	weightPerDevice = 100
	maxWeight       = 10000
	// maxTasksPerDevice is far more than training needs, and few enough to be listed and killed in
	// seconds. With minTasks, a shell script can still run.
	maxTasksPerDevice = 32768
	minTasks          = 16
)

// memoryReserve returns how much of an amount of memory belongs to no share: 1 GiB for the system and
// 1/32 for what grows with the machine, but at most an eighth.
func memoryReserve(size uint64) uint64 { return min(size/8, 1<<30+size/32) }

// Of returns the amounts of a share on a host: at least one CPU, and memory in whole MiB.
func (s Share) Of(host Capacity) Capacity {
	devices := uint64(max(s.Devices, 1))
	parts, of := s.fraction()
	part := func(all uint64) uint64 { return all * parts / of }
	return Capacity{
		CPUs:   max(int(part(uint64(max(host.CPUs-max(host.CPUs/32, 1), 0)))), 1),
		Memory: part(host.Memory-memoryReserve(host.Memory)) >> 20 << 20,
		Tasks:  min(max(part(host.Tasks-host.Tasks/4), minTasks), devices*maxTasksPerDevice),
	}
}

// weight returns the cpu.weight of a lease.
func (s Share) weight() uint64 {
	if s.InSlot && s.HostDevices > 0 {
		return uint64(max(s.HostDevices*weightPerDevice/((slotsPart-1)*max(s.Slots, 1)), 1))
	}
	return uint64(min(max(s.Devices, 1)*weightPerDevice/max(s.Parts, 1), maxWeight))
}

// HostCapacity returns the size of the host for the jobs that this process starts: that of the machine,
// or of a lower bound on the jobs.
func HostCapacity() Capacity {
	own, err := ownCgroup()
	if err != nil {
		return machineCapacity()
	}
	return machineCapacity().below(jobsCgroup(own))
}

// machineCapacity returns the size of the host without the bounds of cgroups.
func machineCapacity() Capacity {
	// Jobs inherit this limit, and all jobs of one user count together.
	processes := unix.Rlimit{Cur: math.MaxUint32}
	_ = unix.Getrlimit(unix.RLIMIT_NPROC, &processes)
	return Capacity{
		CPUs:   runtime.NumCPU(),
		Memory: machineMemory(numbersIn("/proc/meminfo")),
		Tasks:  min(processes.Cur, limitIn("/proc/sys/kernel/pid_max"), limitIn("/proc/sys/kernel/threads-max"), math.MaxUint32),
	}
}

// machineMemory returns the bytes that programs can allocate, from the lines of /proc/meminfo.
func machineMemory(info map[string]uint64) uint64 { return less(info["MemTotal"], info["Hugetlb"]) }

// below returns the capacity that is left for the processes in a cgroup.
func (c Capacity) below(cgroup string) Capacity {
	for _, dir := range withAncestors(cgroup) {
		c.CPUs = min(c.CPUs, cpuBound(dir))
		c.Memory = min(c.Memory, memoryBound(dir))
		c.Tasks = min(c.Tasks, limitIn(filepath.Join(dir, "pids.max")))
	}
	return c
}

// withAncestors returns a cgroup and the visible ones above it.
func withAncestors(cgroup string) (all []string) {
	for dir := cgroup; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if unix.Access(filepath.Join(dir, "cgroup.procs"), unix.F_OK) != nil {
			break
		}
		all = append(all, dir)
	}
	return all
}

// memoryBound returns the bytes at which the kernel kills or stalls the processes of a cgroup.
func memoryBound(dir string) uint64 {
	return min(limitIn(filepath.Join(dir, "memory.max")), limitIn(filepath.Join(dir, "memory.high")))
}

// cpuBound returns how many CPUs the quota and the set of CPUs of a cgroup allow.
func cpuBound(dir string) int {
	bound := math.MaxInt
	if quota, period, ok := numberPair(textIn(filepath.Join(dir, "cpu.max")), " "); ok && period > 0 {
		bound = (quota + period - 1) / period
	}
	if list := textIn(filepath.Join(dir, "cpuset.cpus.effective")); list != "" { // such as 0-3,8
		cpus := 0
		for part := range strings.SplitSeq(list, ",") {
			first, last, _ := numberPair(part, "-")
			cpus += last - first + 1
		}
		bound = min(bound, cpus)
	}
	return bound
}

// numberPair parses two numbers with a separator. It returns zeros for any other text.
func numberPair(text, separator string) (a, b int, ok bool) {
	left, right, _ := strings.Cut(text, separator)
	a, errA := strconv.Atoi(left)
	b, errB := strconv.Atoi(right)
	if errA != nil || errB != nil {
		return 0, 0, false
	}
	return a, b, true
}

// textIn returns the content of a file of the kernel, "" if it cannot be read.
func textIn(path string) string {
	// os.ReadFile needs twice the system calls, and each job reads dozens of these files.
	fd, err := Inspect(path, func(path string) (fd int, err error) {
		for err = unix.EINTR; err == unix.EINTR; {
			fd, err = unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		}
		return fd, err
	})
	if err != nil {
		return ""
	}
	defer func() { _ = unix.Close(fd) }()
	var text strings.Builder
	var chunk [2048]byte
	for {
		switch n, err := unix.Read(fd, chunk[:]); {
		case n > 0:
			text.Write(chunk[:n])
		case err != unix.EINTR:
			return strings.TrimSpace(text.String())
		}
	}
}

// limitIn returns the number in a file; the highest number for "max" or without the file.
func limitIn(path string) uint64 {
	n, err := strconv.ParseUint(textIn(path), 10, 64)
	if err != nil {
		return math.MaxUint64
	}
	return n
}

// numbersIn returns the last number of each line of a file by the first word, without a colon. It
// converts kB to bytes.
func numbersIn(path string) map[string]uint64 {
	all := map[string]uint64{}
	for line := range strings.Lines(textIn(path)) {
		line, kib := strings.CutSuffix(strings.TrimSpace(line), " kB")
		if fields := strings.Fields(line); len(fields) > 1 {
			n, _ := strconv.ParseUint(fields[len(fields)-1], 10, 64)
			if kib {
				n <<= 10
			}
			all[strings.TrimSuffix(fields[0], ":")] = n
		}
	}
	return all
}

// less returns a - b, or 0 if b is greater.
func less(a, b uint64) uint64 { return a - min(a, b) }
