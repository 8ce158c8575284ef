package proc

import (
	"encoding/binary"
	"log/slog"
	"math"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// The kernel kills the largest process when memory runs out, whichever job it belongs to. The guard
// decides before the kernel has to. memory.high above all leases stalls their growth shortly before the
// host is full, and wakes the guard.

const (
	// guardPause is how often the lock of the guard is tried, and how often the guard sets all limits.
	guardPause = time.Second
	// The guard checks the memory after plentyPause at the latest, and after tightPause while it is short:
	// changed bounds and programs outside of the jobs do not wake it.
	plentyPause = 250 * time.Millisecond
	tightPause  = 50 * time.Millisecond
	// eventPause limits its work while jobs that read files reach memory.high all the time.
	eventPause = 20 * time.Millisecond
	// victimPatience is how long a killed job may take to return its memory before another one is killed.
	victimPatience = ExitWait + killBound
)

// Use is the memory that a lease uses and the memory in its share, in bytes.
type Use struct {
	Used  uint64 `cbor:"1,keyasint"`
	Share uint64 `cbor:"2,keyasint"`
	// Own is the part of Used of one job, if other jobs of the lease use the rest; otherwise 0.
	Own uint64 `cbor:"3,keyasint,omitempty"`
}

// Excess returns the bytes above the share.
func (u Use) Excess() uint64 { return less(u.Used, u.Share) }

// pool is memory that the jobs can exhaust: that of the machine, or of a cgroup with a bound.
type pool struct{ size, free uint64 }

// pressure is how short memory is.
type pressure uint8

const (
	plenty    pressure = iota
	swapping           // memory is short, but swap has room
	exhausted          // a job must be killed
)

// assess returns the state of the fullest pool, and by how many bytes the jobs may grow until they must
// stall. The pools are exhausted when half of a reserve is used, so before the jobs stall at 5/8 of it:
// jobs that stay just below the stall would have no page cache for their programs. With swap, the stall
// moves memory there, and only what cannot be moved uses up more of the reserve.
func assess(pools []pool, swap uint64) (p pressure, growth int64) {
	growth = math.MaxInt64
	for _, pool := range pools {
		reserve := memoryReserve(pool.size)
		growth = min(growth, int64(pool.free)-int64(reserve*3/8))
		switch {
		case pool.free >= reserve/2:
		case pool.free >= reserve/4 && swap >= reserve/2:
			p = max(p, swapping)
		default:
			p = exhausted
		}
	}
	return p, growth
}

// jobUse is a job with processes, its memory, and that of its lease.
type jobUse struct {
	cgroup string
	own    uint64
	lease  Use
}

// chooseVictim returns the largest job of the lease that is furthest above its share. ok is false if all
// are within their shares.
func chooseVictim(jobs []jobUse) (victim jobUse, ok bool) {
	for _, j := range jobs {
		excess, most := j.lease.Excess(), victim.lease.Excess()
		winsTie := ok && excess == most && j.own > victim.own
		if excess > most || winsTie {
			victim, ok = j, true
		}
	}
	return victim, ok
}

// poolsOf returns the pools of the processes in a cgroup, and the bytes that they can still swap.
func poolsOf(cgroup string) (pools []pool, swap uint64) {
	info, arc := numbersIn("/proc/meminfo"), numbersIn("/proc/spl/kstat/zfs/arcstats")
	if available, ok := info["MemAvailable"]; ok {
		// The cache of ZFS shrinks on demand, but is not part of MemAvailable.
		pools = append(pools, pool{size: machineMemory(info), free: available + less(arc["size"], arc["c_min"])})
	}
	swap = info["SwapFree"]
	for _, dir := range withAncestors(cgroup) {
		if bound := memoryBound(dir); bound != math.MaxUint64 {
			pools = append(pools, pool{size: bound, free: less(bound, readMemoryStat(dir).charged())})
		}
		if swap > 0 {
			swap = min(swap, less(limitIn(filepath.Join(dir, "memory.swap.max")), bytesIn(filepath.Join(dir, "memory.swap.current"))))
		}
	}
	return pools, swap
}

// guard enforces the shares of all leases in the cgroup of jobsUnit.
type guard struct {
	jobs, leases string // cgroups
	log          *slog.Logger
	beforeKill   func(owner string, use Use)
	readPools    func(cgroup string) ([]pool, uint64) // poolsOf, except in tests

	limited  time.Time // when the limits were last set
	victim   string    // the cgroup that was killed last
	killedAt time.Time
}

// StartGuard takes part in enforcing the shares of all jobs on the host, until stop is called. cgroup is
// that of the caller's job; nothing happens if it is not in a lease. Of all callers on the host, one at a
// time acts, so a guard exists as long as a job does. beforeKill receives the directory and the memory of a
// job that is about to be killed, which may be any job. It must return soon. stop waits for the guard.
func StartGuard(cgroup string, log *slog.Logger, beforeKill func(owner string, use Use)) (stop func()) {
	l, ok := leaseOf(cgroup)
	if !ok {
		return func() {}
	}
	g := &guard{jobs: l.unit(), leases: filepath.Dir(l.path), log: log, beforeKill: beforeKill, readPools: poolsOf}
	// Only its owner can open cgroup.kill (kernel 5.14), so no job can hold the lock.
	lock, err := unix.Open(filepath.Join(g.leases, "cgroup.kill"), unix.O_WRONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		lock, err = unix.Open(g.leases, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	}
	stopped, stopErr := unix.Eventfd(0, unix.EFD_CLOEXEC)
	if err != nil || stopErr != nil {
		log.Error("failed to start the guard of the shares", "lock", err, "eventfd", stopErr)
		_, _ = unix.Close(lock), unix.Close(stopped)
		return func() {}
	}
	events, _ := unix.Open(filepath.Join(g.leases, "memory.events"), unix.O_RDONLY|unix.O_CLOEXEC, 0) // poll ignores -1
	step := func() time.Duration {
		_, _ = unix.Pread(events, make([]byte, 256), 0) // poll reports the changes since the last read
		if unix.Flock(lock, unix.LOCK_EX|unix.LOCK_NB) != nil {
			return guardPause
		}
		return g.step()
	}
	// The job must not allocate under a memory.high that is missing, or from before a change of a bound.
	if state, high := g.measure(); state == plenty {
		g.stallAt(high)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			if pause := step(); awaitEvent(stopped, -1, eventPause) || awaitEvent(stopped, events, pause-eventPause) {
				return
			}
		}
	}()
	return func() {
		_, _ = unix.Write(stopped, binary.NativeEndian.AppendUint64(nil, 1))
		<-done
		_, _, _ = unix.Close(lock), unix.Close(stopped), unix.Close(events)
	}
}

// awaitEvent waits until the file of a cgroup changes or the timeout has passed, and reports whether the
// eventfd stopped was written.
func awaitEvent(stopped, file int, timeout time.Duration) bool {
	fds := []unix.PollFd{{Fd: int32(stopped), Events: unix.POLLIN}, {Fd: int32(file), Events: unix.POLLPRI}}
	_, _ = unix.Poll(fds, int(timeout.Milliseconds()))
	return fds[0].Revents != 0
}

// step applies the limits, kills a job if memory has run out, and returns the pause until the next step.
func (g *guard) step() time.Duration {
	if time.Since(g.limited) >= guardPause {
		g.limited = time.Now()
		g.limit()
	}
	if unix.Access(filepath.Join(g.leases, "memory.high"), unix.F_OK) != nil {
		return guardPause
	}
	state, high := g.measure()
	if state == plenty {
		g.stallAt(high)
		return plentyPause
	}
	waiting := g.awaitsVictim()
	victim, found := chooseVictim(g.uses())
	// Measure again, because a job may have ended and freed its memory in the meantime. That job is
	// no longer a candidate, so with the stale measurement the guard would kill another job in its
	// place, or lift the stall.
	state, high = g.measure()
	switch {
	case state == plenty, waiting:
		g.stallAt(high)
	case !found: // the memory is used outside of the jobs, which must not stall for that
		_ = writeTo(g.leases, "memory.high", "max")
	case state == exhausted:
		g.kill(victim)
	default:
		g.stallAt(high)
	}
	return tightPause
}

// limit sets the limits of all leases for the present size of the host.
func (g *guard) limit() {
	host, weight := machineCapacity().below(g.jobs), uint64(0)
	for _, l := range leasesIn(g.jobs) {
		l.limit(host)
		if isLeaseCgroup(l.path) {
			weight += l.share.weight()
		}
	}
	// The leases compete as one with the jobs of AssignShare.
	setNumber(g.leases, "cpu.weight", min(max(weight, weightPerDevice), maxWeight))
}

// measure returns the memory pressure, and the value for memory.high at which the leases must
// stall. That value is in bytes and includes their page cache. It is 0 if there is no pool.
func (g *guard) measure() (state pressure, high uint64) {
	before := readMemoryStat(g.leases)
	state, growth := assess(g.readPools(g.jobs))
	if growth == math.MaxInt64 {
		return state, 0
	}
	after := readMemoryStat(g.leases)
	// Jobs allocate and free memory between the reads. With the larger figure, the same bytes could count
	// as both used and free, and the jobs would stall too late for the guard to act before the kernel.
	used := min(before.charged(), after.charged())
	return state, uint64(max(int64(used)+growth, 1<<20)) >> 20 << 20
}

// stallAt sets memory.high of the leases to a result of measure.
func (g *guard) stallAt(high uint64) {
	if high != 0 {
		setNumber(g.leases, "memory.high", high)
	}
}

// uses returns the memory of all jobs that have processes.
func (g *guard) uses() (all []jobUse) {
	host := machineCapacity().below(g.jobs)
	for _, l := range leasesIn(g.jobs) {
		use := Use{Used: l.needed(), Share: l.share.Of(host).Memory}
		jobs := l.jobs()
		for _, job := range jobs {
			if populated, _ := cgroupPopulated(job); populated {
				j := jobUse{cgroup: job, own: readMemoryStat(job).needed() + gpuMemory(job), lease: use}
				if len(jobs) > 1 {
					j.lease.Own = j.own
				}
				all = append(all, j)
			}
		}
	}
	return all
}

// awaitsVictim reports whether the job that was killed last may still return memory. Its shim removes its
// cgroup after its processes and its files in /dev/shm.
func (g *guard) awaitsVictim() bool {
	return time.Since(g.killedAt) < victimPatience && unix.Access(g.victim, unix.F_OK) == nil
}

func (g *guard) kill(victim jobUse) {
	g.victim, g.killedAt = victim.cgroup, time.Now()
	g.beforeKill(ownerOf(victim.cgroup), victim.lease)
	if writeTo(victim.cgroup, "cgroup.kill", "1") != nil { // before kernel 5.14; its shim ends what this misses
		found, _ := Find(Target{Cgroup: victim.cgroup})
		for _, p := range found {
			_ = Signal(p.ID, unix.SIGKILL)
		}
	}
	g.log.Warn("the host is out of memory; killed the job that is furthest above its share", "cgroup", victim.cgroup, "used", victim.lease.Used, "share", victim.lease.Share)
}
