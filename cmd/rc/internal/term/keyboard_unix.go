//go:build unix

package term

import (
	"os"
	"os/signal"

	"golang.org/x/sys/unix"
)

// passKeys turns off the echo and the line editing of stdin.
func passKeys() error {
	const editing = unix.ECHO | unix.ICANON | unix.IEXTEN
	fd := int(os.Stdin.Fd())
	mode, err := unix.IoctlGetTermios(fd, getMode)
	if err != nil || mode.Lflag&editing == 0 {
		return err
	}
	signal.Ignore(unix.SIGTTIN) // after Ctrl-Z and bg, a read that has begun must fail, and not stop rc
	mode.Lflag &^= editing
	mode.Iflag &^= unix.ICRNL
	mode.Cc[unix.VMIN], mode.Cc[unix.VTIME] = 1, 0
	return unix.IoctlSetTermios(fd, setMode, mode)
}
