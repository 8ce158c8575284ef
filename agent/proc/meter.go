package proc

import (
	"context"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/clock"
)

// memoryStat is the memory of a cgroup in bytes.
type memoryStat struct {
	resident uint64 // what the kernel cannot drop: that of programs, tmpfs, locked files and the kernel
	swapped  uint64
	cache    uint64 // what it can drop
	huge     uint64 // reserved huge pages; 0 unless they count for memory.high and memory.max
}

// needed returns the memory without caches, which grow as long as the host has room.
func (m memoryStat) needed() uint64 { return m.resident + m.swapped }

// charged returns the memory without caches that counts for memory.high and memory.max.
func (m memoryStat) charged() uint64 { return m.resident + m.huge }

// readMemoryStat adds up the lines of memory.stat.
func readMemoryStat(cgroup string) memoryStat {
	// Read the swap usage both before and after memory.stat. With a single reading, pages that are
	// swapped in or out between the reads could count twice.
	swap := filepath.Join(cgroup, "memory.swap.current")
	swapBefore := bytesIn(swap)
	s := numbersIn(filepath.Join(cgroup, "memory.stat"))
	if _, listed := s["kernel"]; !listed { // before kernel 5.18
		s = statWithKernel(cgroup)
	}
	kernel := max(less(s["kernel"], s["slab_reclaimable"]), s["kernel_stack"]+s["pagetables"]+s["slab_unreclaimable"])
	return memoryStat{
		resident: s["active_anon"] + s["inactive_anon"] + s["unevictable"] + s["sock"] + kernel,
		swapped:  less(min(swapBefore, bytesIn(swap)), s["swapcached"]),
		cache:    s["active_file"] + s["inactive_file"] + s["slab_reclaimable"],
		huge:     s["hugetlb"],
	}
}

// statWithKernel returns the lines of memory.stat, and as "kernel" the part of memory.current that belongs to
// no program, file or socket. Pages of drivers, such as the managed memory of CUDA, are in no other line.
func statWithKernel(cgroup string) map[string]uint64 {
	// With only one reading, a cache that grows or is dropped between the two files would count.
	current := filepath.Join(cgroup, "memory.current")
	before := bytesIn(current)
	s := numbersIn(filepath.Join(cgroup, "memory.stat"))
	total := min(before, bytesIn(current))
	if len(s) > 0 {
		// A page is on none of the lists while it is reclaimed.
		onLists := s["active_anon"] + s["inactive_anon"] + s["active_file"] + s["inactive_file"] + s["unevictable"]
		s["kernel"] = less(total, max(onLists, s["anon"]+s["file"])+s["sock"])
	}
	return s
}

// The pause between two samples is a tenth of the age of the job, within these limits. Samples of
// processes are expensive, because the kernel walks their page tables. In the long run they take at most
// 1/sampleCost of the time.
const (
	minSamplePause = 10 * time.Millisecond
	maxSamplePause = time.Second
	sampleCost     = 500
)

// Meter measures the most memory that a job has needed at once, without page cache. It is safe for
// concurrent use.
type Meter struct {
	target    Target
	container bool
	counted   bool // the kernel counts the memory of the cgroup

	mu     sync.Mutex // guards the fields below
	peak   uint64
	cache  uint64 // the most of any sample
	high   uint64 // the kernel's highest value, which includes caches
	kills  uint64 // by the kernel
	lease  uint64 // what the lease needed at the last sample
	atKill Use
}

// NewMeter returns a meter for the job of the caller, which reaps it. container: only processes in another
// PID namespace count.
func NewMeter(t Target, container bool) *Meter {
	_, counted := CgroupMemory(t.Cgroup)
	_, inLease := leaseOf(t.Cgroup) // otherwise the cgroup has only the client of the engine
	return &Meter{target: t, container: container, counted: t.Cgroup != "" && counted && (inLease || !container)}
}

// Run takes samples until ctx ends. It may return much later, because the memory of a process that waits
// for a file system cannot be read.
func (m *Meter) Run(ctx context.Context) {
	for start, pause := time.Now(), minSamplePause; clock.Sleep(ctx, pause) == nil; {
		pause = min(max(time.Since(start)/10, minSamplePause), maxSamplePause)
		if m.counted {
			m.sampleCgroup()
			continue
		}
		before := cpuTime()
		m.sampleProcesses()
		pause = max(pause, min(sampleCost*(cpuTime()-before), time.Since(start)/4))
	}
}

// cpuTime returns how long the calling process has been in the kernel.
func cpuTime() time.Duration {
	var self unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &self)
	return time.Duration(self.Stime.Nano())
}

// add records a sample, and returns the most that the job has needed since the last one. A peak between
// two samples shows in the kernel's highest value. The caller holds mu.
func (m *Meter) add(needed, cache, high uint64) uint64 {
	m.cache = max(m.cache, cache)
	if high > m.high {
		m.high, needed = high, max(needed, less(high, m.cache))
	}
	m.peak = max(m.peak, needed)
	return needed
}

func (m *Meter) sampleCgroup() {
	m.mu.Lock()
	defer m.mu.Unlock()
	cgroup := m.target.Cgroup
	high := bytesIn(filepath.Join(cgroup, "memory.peak")) // first, so that all cache in it is seen
	stat := readMemoryStat(cgroup)
	most := m.add(stat.needed(), stat.cache, high)
	l, ok := leaseOf(cgroup)
	if !ok {
		return
	}
	before := m.lease
	m.lease = l.needed()
	if kills := numbersIn(filepath.Join(cgroup, "memory.events"))["oom_kill"]; kills > m.kills {
		m.kills = kills
		m.atKill = Use{Used: max(before, less(m.lease, stat.needed())+most), Share: l.share.Of(machineCapacity().below(l.unit())).Memory}
	}
}

// sampleProcesses adds up the processes of the job. A page that several of them share counts once.
func (m *Meter) sampleProcesses() {
	var needed, cache uint64
	for _, pid := range pidsOf(m.target, m.container) {
		s := numbersIn("/proc/" + strconv.Itoa(pid) + "/smaps_rollup")
		needed += neededBy(s)
		cache = max(cache, less(s["Rss"], s["Anonymous"]))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.add(needed, cache, 0)
}

// pidsOf returns the processes whose memory counts for a job.
func pidsOf(t Target, container bool) (pids []int) {
	var found []Process
	switch {
	case container:
		found = contained(t)
	case t.Cgroup != "":
		pids, _ = cgroupPIDs(t.Cgroup)
	default:
		found, _ = Find(Target{Above: t.Above})
	}
	for _, p := range found {
		pids = append(pids, p.PID)
	}
	return pids
}

// Finish returns the peak in bytes, 0 if the job was too short to be measured. atKill is the memory of its
// lease when the kernel last killed one of its processes; zero without such a kill, or without a share. Call
// it when the processes have ended, before the cgroup is removed.
func (m *Meter) Finish() (peak uint64, atKill Use) {
	if m.counted {
		m.sampleCgroup()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	// The kernel knows the largest process that was reaped. A child begins with the value of its parent.
	var children unix.Rusage
	if !m.counted && !m.container && unix.Getrusage(unix.RUSAGE_CHILDREN, &children) == nil {
		if largest := uint64(children.Maxrss) << 10; largest > numbersIn("/proc/self/status")["VmHWM"]+inheritedSlack {
			m.add(0, 0, largest)
		}
	}
	return m.peak, m.atKill
}

// inheritedSlack covers the error of the kernel's counters of resident memory, which are per CPU.
const inheritedSlack = 4 << 20
