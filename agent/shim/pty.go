package shim

import (
	"fmt"
	"strconv"

	"golang.org/x/sys/unix"

	"rcd/model"
)

// Size is the size of a terminal in characters.
type Size struct{ Cols, Rows uint16 }

// defaultSize is the initial size of a terminal without a client.
var defaultSize = Size{Cols: 80, Rows: 24}

// sizeOf returns the terminal size in a job's environment.
func sizeOf(env map[string]string) Size {
	if cols, rows, ok := model.ParseTTYSize(env[model.TTYSizeEnv]); ok {
		return Size{cols, rows}
	}
	return defaultSize
}

// openTerminal creates a pseudo terminal and returns the shim's side, which does not block, and the
// job's side. It does not become the terminal of this process.
func openTerminal(size Size) (ours, jobs int, err error) {
	ours, err = unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return -1, -1, fmt.Errorf("open terminal: /dev/ptmx: %w", err)
	}
	if jobs, err = openPeer(ours); err == nil {
		err = setSize(ours, size)
	}
	if err != nil {
		_ = unix.Close(ours)
		if jobs >= 0 {
			_ = unix.Close(jobs)
		}
		return -1, -1, fmt.Errorf("open terminal: %w", err)
	}
	setUTF8(jobs)
	return ours, jobs, nil
}

// setUTF8 sets the flag without which backspace deletes a single byte of a character.
func setUTF8(terminal int) {
	if t, err := unix.IoctlGetTermios(terminal, unix.TCGETS); err == nil {
		t.Iflag |= unix.IUTF8
		_ = unix.IoctlSetTermios(terminal, unix.TCSETS, t)
	}
}

// setStored sets the modes of a terminal whose output is stored: its lines end as in a pipe, and no key pauses the job.
func setStored(terminal int) {
	if t, err := unix.IoctlGetTermios(terminal, unix.TCGETS); err == nil {
		t.Oflag &^= unix.ONLCR
		t.Iflag &^= unix.IXON
		t.Cc[unix.VSUSP] = 0
		_ = unix.IoctlSetTermios(terminal, unix.TCSETS, t)
	}
}

// openPeer opens the job's side of a terminal.
func openPeer(ours int) (int, error) {
	if err := unix.IoctlSetPointerInt(ours, unix.TIOCSPTLCK, 0); err != nil {
		return -1, fmt.Errorf("unlock: %w", err)
	}
	const flags = unix.O_RDWR | unix.O_NOCTTY | unix.O_CLOEXEC
	// Open it by descriptor, because /dev/pts may be a different file system in this mount
	// namespace.
	if fd, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(ours), unix.TIOCGPTPEER, flags); errno == 0 {
		return int(fd), nil
	}
	// For kernels before 4.13 and sandboxes without this call.
	n, err := unix.IoctlGetInt(ours, unix.TIOCGPTN)
	if err != nil {
		return -1, fmt.Errorf("number: %w", err)
	}
	path := "/dev/pts/" + strconv.Itoa(n)
	fd, err := unix.Open(path, flags, 0)
	if err != nil {
		return -1, fmt.Errorf("%s: %w", path, err)
	}
	return fd, nil
}

// setSize sets the size of a terminal. The job receives SIGWINCH if it changes.
func setSize(fd int, size Size) error {
	if err := unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Col: size.Cols, Row: size.Rows}); err != nil {
		return fmt.Errorf("set size: %w", err)
	}
	return nil
}
