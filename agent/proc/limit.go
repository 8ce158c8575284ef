package proc

import (
	"cmp"
	"context"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/clock"
)

// This file enforces the memory limit of one job: by the kernel, or where that cannot, from samples.

// LimitMemory makes the kernel kill all processes of a cgroup when they need more than limit bytes. It
// drops their page cache first. The error is not nil if the cgroup has no memory controller.
func LimitMemory(cgroup string, limit uint64) error {
	// Otherwise the job would swap at its limit. The file is missing if the kernel does not count swap.
	_ = writeTo(cgroup, "memory.swap.max", "0")
	// A program may wait forever for a worker that was killed.
	return cmp.Or(writeTo(cgroup, "memory.max", strconv.FormatUint(limit, 10)), writeTo(cgroup, "memory.oom.group", "1"))
}

// KilledAtLimit reports whether the kernel has killed a process of a cgroup because of LimitMemory, and not
// because the host or a cgroup above had no memory left.
func KilledAtLimit(cgroup string) bool {
	return numbersIn(filepath.Join(cgroup, "memory.events.local"))["oom"] > 0 && numbersIn(filepath.Join(cgroup, "memory.events"))["oom_kill"] > 0
}

// The pause between two samples for a limit is a tenth of the age of the job, from minSamplePause to
// maxLimitPause. The samples of a large job take at most 1/limitCost of the time.
const (
	maxLimitPause = 250 * time.Millisecond
	limitCost     = 20
)

// WatchMemory kills the processes of a job whenever they need more than limit bytes together, until ctx
// ends. Before that it calls exceeded with the bytes. container: only processes in another PID namespace
// count. Like Meter.Run, it may return much later.
func WatchMemory(ctx context.Context, t Target, container bool, limit uint64, exceeded func(used uint64)) {
	above := false
	for start, pause := time.Now(), minSamplePause; clock.Sleep(ctx, pause) == nil; {
		before := cpuTime()
		var used uint64
		for _, pid := range pidsOf(t, container) {
			used += neededBy(numbersIn("/proc/" + strconv.Itoa(pid) + "/smaps_rollup"))
		}
		// One sample can count memory twice: that of a process that forks between two reads, or of a
		// child that has not executed its program yet.
		if used > limit && above && ctx.Err() == nil {
			exceeded(used)
			killAll(t, container)
		}
		pause = minSamplePause
		if above = used > limit; !above {
			pause = max(pause, min(time.Since(start)/10, maxLimitPause), limitCost*(cpuTime()-before))
		}
	}
}

// neededBy returns the bytes of a process without page cache, from the lines of its smaps_rollup. A page that
// several processes share is divided between them.
func neededBy(rollup map[string]uint64) uint64 {
	files, known := rollup["Pss_File"]
	if !known { // before kernel 5.3
		return min(rollup["Pss"], rollup["Anonymous"]) + rollup["SwapPss"]
	}
	return less(rollup["Pss"], files) + rollup["SwapPss"]
}

// killAll kills the processes of a job. It stops them first, so that none reacts to the end of another.
func killAll(t Target, container bool) {
	var found []Process
	if container {
		found = contained(t)
	} else {
		found, _ = Find(t) // the next sample tries again
	}
	for _, signal := range []unix.Signal{unix.SIGSTOP, unix.SIGKILL} {
		for _, p := range found {
			_ = Signal(p.ID, signal)
		}
	}
}
