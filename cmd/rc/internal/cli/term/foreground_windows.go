package term

import "os"

// InForeground reports whether stdin is a terminal that rc can read.
func InForeground() bool { return IsTerminal(int(os.Stdin.Fd())) }

// GetsCtrlC reports whether an interrupt probably comes from a key, and not from a script.
func GetsCtrlC() bool { return HasTerminal() }
