package system

import (
	"errors"
	"fmt"
	"os/exec"
	"time"
)

// CheckStrace returns an error if strace, which Store.DelaySyncs requires, is not installed.
func CheckStrace() error {
	if _, err := exec.LookPath("strace"); err != nil {
		return errors.New("delaying disk syncs requires strace; install it first")
	}
	return nil
}

// withSlowSyncs returns a command line that runs argv, and adds a delay to each fsync and fdatasync.
// Without a delay, it returns argv.
func withSlowSyncs(delay time.Duration, argv ...string) []string {
	if delay == 0 {
		return argv
	}
	return append([]string{
		"strace",
		"-D", // the started process becomes the server, so signals to its PID do not go to strace
		"-f", "--seccomp-bpf", "-qq", "-o", "/dev/null", "-e", "trace=fsync,fdatasync",
		"-e", fmt.Sprintf("inject=fsync,fdatasync:delay_exit=%d", delay.Microseconds()),
	}, argv...)
}
