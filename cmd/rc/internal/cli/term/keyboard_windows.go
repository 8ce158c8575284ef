package term

import (
	"os"

	"golang.org/x/sys/windows"
)

// passKeys turns off the echo and the line editing of stdin. It saves the mode only if it changes it,
// because a mode without them may be the temporary one of another rc.
func passKeys() error {
	var mode uint32
	console := windows.Handle(os.Stdin.Fd())
	if err := windows.GetConsoleMode(console, &mode); err != nil {
		return err
	}
	wanted := mode&^(windows.ENABLE_ECHO_INPUT|windows.ENABLE_LINE_INPUT) | windows.ENABLE_VIRTUAL_TERMINAL_INPUT
	if wanted == mode {
		return nil
	}
	restore := func() { _ = windows.SetConsoleMode(console, mode) }
	savedTerminal.CompareAndSwap(nil, &restore)
	return windows.SetConsoleMode(console, wanted)
}

func echoes() bool {
	var mode uint32
	err := windows.GetConsoleMode(windows.Handle(os.Stdin.Fd()), &mode)
	return err == nil && mode&windows.ENABLE_ECHO_INPUT != 0
}

func openKeys() (*Input, error) { return OpenInput() }
