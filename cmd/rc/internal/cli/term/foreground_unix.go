//go:build unix

package term

import (
	"os"

	"golang.org/x/sys/unix"
)

// InForeground reports whether stdin is a terminal that rc can read. A read in the background would stop rc.
func InForeground() bool { return inForegroundOf(os.Stdin) }

// GetsCtrlC reports whether SIGINT probably comes from a key, and not from a script. A script that redirects
// all streams to send signals is in the foreground too, so one of them must be the terminal.
func GetsCtrlC() bool {
	return inForegroundOf(os.Stdin) || inForegroundOf(os.Stdout) || inForegroundOf(os.Stderr)
}

func inForegroundOf(terminal *os.File) bool {
	group, err := unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCGPGRP)
	own, _ := unix.Getpgid(0) // cannot fail for this process
	return err == nil && group == own
}
