package overload

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"rcd/bench/internal/system"
)

// quotaPeriodUS is the default period of a cgroup's CPU quota.
const quotaPeriodUS = 100_000

// limitCPU moves a process to a new cgroup that allows it 1/divisor of a core. It needs root. release moves the process
// to the root cgroup, and removes the new one.
func limitCPU(pid, divisor int) (release func() error, err error) {
	root, quota := "/sys/fs/cgroup/cpu", "cpu.cfs_quota_us"
	if _, err := os.Stat("/sys/fs/cgroup/cgroup.controllers"); err == nil { // version 2
		root, quota = "/sys/fs/cgroup", "cpu.max"
	}
	dir := filepath.Join(root, "rc-bench-"+rand.Text())
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil, fmt.Errorf("%w; a CPU limit needs root and the cpu cgroup controller", err)
	}
	write := func(dir, name string, value int) error {
		return os.WriteFile(filepath.Join(dir, name), []byte(strconv.Itoa(value)), 0)
	}
	release = func() error {
		_ = write(root, "cgroup.procs", pid) // fails if it has exited
		return os.Remove(dir)
	}
	if err := errors.Join(write(dir, quota, quotaPeriodUS/divisor), write(dir, "cgroup.procs", pid)); err != nil {
		return nil, errors.Join(err, release())
	}
	return release, nil
}

// separateCores gives the last core to the simulated hosts, and all others to the controllers.
func (c *cluster) separateCores() error {
	last := runtime.NumCPU() - 1
	if last == 0 {
		return errors.New("the simulated hosts need a second core")
	}
	var own, others unix.CPUSet
	own.Set(last)
	for core := range last {
		others.Set(core)
	}
	err := pin(c.hostsPID, &own)
	for member := range system.Members {
		err = errors.Join(err, pin(c.PID(member), &others))
	}
	return err
}

// pin restricts all threads of a process to some cores.
func pin(pid int, cores *unix.CPUSet) error {
	for range 2 { // the second pass finds threads that started during the first
		threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
		if err != nil {
			return err
		}
		for _, thread := range threads {
			id, err := strconv.Atoi(thread.Name())
			if err == nil {
				err = unix.SchedSetaffinity(id, cores)
			}
			if err != nil && !errors.Is(err, unix.ESRCH) {
				return err
			}
		}
	}
	return nil
}

// meterCPU returns a function that reports the CPU use of a process from now on, in percent of a core.
func meterCPU(pid int) func() (float64, error) {
	begun := time.Now()
	before, firstErr := system.CPU(pid)
	return func() (float64, error) {
		after, err := system.CPU(pid)
		return 100 * (after - before).Seconds() / time.Since(begun).Seconds(), errors.Join(firstErr, err)
	}
}
