package term

import (
	"os"

	"golang.org/x/sys/windows"
)

// passKeys turns off the echo and the line editing of stdin.
func passKeys() error {
	var mode uint32
	console := windows.Handle(os.Stdin.Fd())
	if err := windows.GetConsoleMode(console, &mode); err != nil {
		return err
	}
	return windows.SetConsoleMode(console, mode&^(windows.ENABLE_ECHO_INPUT|windows.ENABLE_LINE_INPUT)|windows.ENABLE_VIRTUAL_TERMINAL_INPUT)
}
