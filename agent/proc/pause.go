package proc

import (
	"cmp"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// shellStopTime lets an interactive shell stop before its command does. Otherwise the shell would
// move the command to the background.
const shellStopTime = 10 * time.Millisecond

// Pause stops the processes of a target until resume is called. It is best effort: it can miss a
// process that is being forked outside the root's process group.
func Pause(t Target) (resume func()) {
	_ = SignalGroup(t.Root, unix.SIGSTOP) // first, because the search takes milliseconds
	found, _ := Find(t)
	found = slices.DeleteFunc(found, func(p Process) bool { return p.state == 'T' }) // such as after Ctrl-Z
	slices.SortStableFunc(found, func(a, b Process) int { return cmp.Compare(a.Start, b.Start) })
	for _, p := range found {
		_ = Signal(p.ID, unix.SIGSTOP)
		if mayAwaitCommand := p.foreground > 0 && p.foreground != p.group && p.group == p.PID; mayAwaitCommand {
			time.Sleep(shellStopTime)
		}
	}
	return func() {
		for _, p := range slices.Backward(found) {
			_ = Signal(p.ID, unix.SIGCONT)
		}
		_ = SignalGroup(t.Root, unix.SIGCONT)
	}
}
