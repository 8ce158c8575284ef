//go:build unix

package term

import (
	"os"
	"os/signal"

	"golang.org/x/sys/unix"
)

// passKeys turns off the echo and the line editing of stdin. It saves the mode only if it changes it,
// because a mode without them may be the temporary one of another rc.
func passKeys() error {
	const editing = unix.ECHO | unix.ICANON | unix.IEXTEN
	fd := int(os.Stdin.Fd())
	mode, err := unix.IoctlGetTermios(fd, getMode)
	if err != nil || mode.Lflag&editing == 0 {
		return err
	}
	signal.Ignore(unix.SIGTTIN) // after Ctrl-Z and bg, a read that has begun must fail, and not stop rc
	original := *mode
	restore := func() { _ = unix.IoctlSetTermios(fd, setMode, &original) }
	savedTerminal.CompareAndSwap(nil, &restore)
	mode.Lflag &^= editing
	mode.Iflag &^= unix.ICRNL
	mode.Cc[unix.VMIN], mode.Cc[unix.VTIME] = 1, 0
	return unix.IoctlSetTermios(fd, setMode, mode)
}

func echoes() bool {
	mode, err := unix.IoctlGetTermios(int(os.Stdin.Fd()), getMode)
	return err == nil && mode.Lflag&unix.ECHO != 0
}

// openKeys opens the terminal so that a read does not block if another process takes the key first.
func openKeys() (*Input, error) {
	in, err := OpenInput()
	if err != nil {
		return nil, err
	}
	if fd, err := unix.Open("/dev/tty", unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0); err == nil {
		in.fd, in.ownsFD = fd, true
	}
	return in, nil
}
