package proc

import (
	"errors"
	"os"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// defaultTimerSlack is that of Linux; see PR_SET_TIMERSLACK(2const).
const defaultTimerSlack = 50 * time.Microsecond

// CoarsenTimers lets the timers of all threads expire up to slack late, unless an operator has chosen a
// value. Only the speed depends on it. A build with cgo needs CAP_SYS_NICE. Children inherit the value,
// unless their thread calls RestoreTimers before the fork.
func CoarsenTimers(slack time.Duration) error {
	if timerSlack() != defaultTimerSlack {
		return nil
	}
	if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(slack), 0); errno == 0 {
		return nil
	}
	return setSlackOfEachThread(slack)
}

// RestoreTimers undoes CoarsenTimers(slack) for the calling thread. It must run in OnOwnThread.
func RestoreTimers(slack time.Duration) {
	if timerSlack() == slack {
		_ = unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(defaultTimerSlack), 0, 0, 0)
	}
}

// timerSlack returns that of the calling thread, 0 if it is not known.
func timerSlack() time.Duration {
	slack, _ := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	return time.Duration(slack)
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
