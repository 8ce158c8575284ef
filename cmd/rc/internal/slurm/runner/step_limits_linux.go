package runner

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// usualFiles is the soft limit of open files on most systems. rc slurm step can need more for the pipes of its tasks.
const usualFiles = 1024

// passedLimits returns the limits that tasks get from srun, by the letter of ulimit. Slurm also passes those of
// memory, time and processes, which the share of the job replaces.
func passedLimits() map[string]int {
	return map[string]int{"c": unix.RLIMIT_CORE, "l": unix.RLIMIT_MEMLOCK, "n": unix.RLIMIT_NOFILE, "s": unix.RLIMIT_STACK}
}

// readLimits returns what the script has set.
func readLimits() *stepLimits {
	l := &stepLimits{Umask: syscall.Umask(0o077), Soft: map[string]uint64{}}
	syscall.Umask(l.Umask)
	for letter, resource := range passedLimits() {
		pid := 0
		if resource == unix.RLIMIT_NOFILE { // Go has raised that of this process
			pid = os.Getppid()
		}
		var limit unix.Rlimit
		if unix.Prlimit(pid, resource, nil, &limit) == nil {
			l.Soft[letter] = limit.Cur
		}
	}
	return l
}

// apply sets the limits for this process and its children, as far as the hard limits allow.
func (l *stepLimits) apply() {
	if l == nil {
		return
	}
	syscall.Umask(l.Umask)
	for letter, resource := range passedLimits() {
		var limit syscall.Rlimit
		soft, known := l.Soft[letter]
		usualFileLimit := resource == unix.RLIMIT_NOFILE && soft <= usualFiles
		if !known || usualFileLimit || syscall.Getrlimit(resource, &limit) != nil {
			continue
		}
		limit.Cur = min(soft, limit.Max)
		_ = syscall.Setrlimit(resource, &limit) // the value is allowed
	}
}
