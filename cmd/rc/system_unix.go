//go:build unix

package main

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// Differences between Unix and Windows, see also system_windows.go.

// replaceProcess runs a program in the place of rc. It returns only after an error. argv[0] is the name of
// the program.
func (a *app) replaceProcess(program string, argv []string) error {
	return fmt.Errorf("start %s: %w", program, syscall.Exec(program, argv, os.Environ()))
}

// leaveKey is the key that leaves a job running, see promptJobChoice. notifyLeave makes it send SIGQUIT.
const leaveKey = `Ctrl-\`

func notifyLeave(signals chan os.Signal) { signal.Notify(signals, syscall.SIGQUIT) }

// endByInterrupt ends rc by SIGINT.
func endByInterrupt() {
	signal.Reset(syscall.SIGINT)
	if syscall.Kill(os.Getpid(), syscall.SIGINT) == nil {
		time.Sleep(time.Second) // until the signal arrives
	}
}

// terminate requests that a process ends.
func terminate(p *os.Process) { _ = p.Signal(syscall.SIGTERM) }

// portTaken reports whether a port cannot be used because another program has it, or needs rights.
func portTaken(err error) bool {
	return errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, syscall.EACCES)
}
