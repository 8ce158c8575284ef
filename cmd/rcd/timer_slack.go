package main

import (
	"errors"
	"os"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// defaultTimerSlack is that of Linux; see PR_SET_TIMERSLACK(2const).
	defaultTimerSlack = 50 * time.Microsecond
	// controllerTimerSlack is how late a timer of a controller may expire. Its shortest ones take 10 ms.
	// With the default, short sleeps of the Go runtime during each write of the log need a quarter of
	// the CPU time of a controller. rcd-serve.service has the same value.
	controllerTimerSlack = time.Millisecond
)

// coarsenTimers sets the timer slack of all threads, unless an operator has chosen one. Only the speed
// depends on it. A build with cgo needs CAP_SYS_NICE. An agent must not call it, because its jobs would
// inherit the value.
func coarsenTimers() error {
	slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil || time.Duration(slack) != defaultTimerSlack {
		return err
	}
	if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(controllerTimerSlack), 0); errno == 0 {
		return nil
	}
	return setSlackOfEachThread(controllerTimerSlack)
}

func setSlackOfEachThread(slack time.Duration) error {
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil {
		return err
	}
	text := strconv.AppendInt(nil, slack.Nanoseconds(), 10)
	for _, thread := range threads {
		// The directories in task do not have this file.
		if err := os.WriteFile("/proc/"+thread.Name()+"/timerslack_ns", text, 0); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}
