package proc

import (
	"cmp"
	"errors"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Interrupt sends SIGINT as Ctrl-C would: once to each member in the foreground group of root's terminal, or
// without one in the group of root. It returns those of them that do not ignore the signal. The error is
// ErrGone if members lacks root.
func Interrupt(root ID, members []Process) (interrupted []ID, err error) {
	at := slices.IndexFunc(members, func(p Process) bool { return p.ID == root })
	if at < 0 {
		return nil, ErrGone
	}
	group := members[at].group
	if foreground := members[at].foreground; foreground > 0 {
		group = foreground
	}
	var direct []ID // parents first: a shell whose command ends before its own signal would run the next one
	for queue := readFamily(root, members); len(queue) > 0; queue = queue[1:] {
		n := queue[0]
		queue = append(queue, n.children...)
		if n.group != group || n.ignored.has(unix.SIGINT) {
			continue
		}
		interrupted = append(interrupted, n.ID)
		if !n.repeatsInterrupt() {
			direct = append(direct, n.ID)
		}
	}
	leader := slices.IndexFunc(members, func(p Process) bool { return p.PID == group })
	if leader >= 0 && len(direct) == len(interrupted) { // this also reaches a command that has just started
		return interrupted, SignalGroup(members[leader].ID, unix.SIGINT)
	}
	for _, id := range direct {
		if failure := Signal(id, unix.SIGINT); !errors.Is(failure, ErrGone) {
			err = cmp.Or(err, failure)
		}
	}
	return interrupted, err
}

// repeatsInterrupt reports whether a process would pass SIGINT to a program that gets it anyway, as uv does
// without a terminal. A second KeyboardInterrupt would end the save.
func (n *node) repeatsInterrupt() bool {
	elsewhere := func(child *node) bool { return child.group != n.group } // like the workers of torchrun
	return slices.Contains(launchers, n.program) && len(n.children) > 0 && !slices.ContainsFunc(n.children, elsewhere)
}

// RunsCommandInside reports whether a process is an rc that waits for a command, which has its own shim.
func RunsCommandInside(p Process) bool {
	line, _ := CommandLine(p.PID)
	args := strings.Split(string(line), "\x00")
	return path.Base(args[0]) == "rc" && (slices.Contains(args, "exec") || slices.Contains(args, "run"))
}
