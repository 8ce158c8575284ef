package term

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"

	"golang.org/x/term"
)

// Redrawn returns text that replaces the content of a terminal with this number of rows, without
// clearing it first, which would flicker.
func Redrawn(text string, rows int, first bool) []byte {
	const home, clearScreen, clearLine, clearBelow = "\x1b[H", "\x1b[2J", "\x1b[K", "\x1b[J"
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	if rest := len(lines) - (rows - 1); rows > 2 && rest > 0 {
		lines = append(lines[:rows-2], fmt.Sprintf("… and %d more lines", rest+1))
	}
	out := home + strings.Join(lines, clearLine+"\n") + clearLine + "\n" + clearBelow
	if first {
		out = clearScreen + out
	}
	return []byte(out)
}

// OnTerminal reports whether w is a terminal.
func OnTerminal(w io.Writer) bool {
	file, ok := w.(interface{ Fd() uintptr })
	return ok && IsTerminal(int(file.Fd()))
}

// HasTerminal reports whether a user can read messages and press Ctrl-C.
func HasTerminal() bool {
	return IsTerminal(int(os.Stdin.Fd())) || IsTerminal(int(os.Stderr.Fd()))
}

// savedTerminal undoes this process's change to the terminal on stdin, or is nil.
// restoreTerminal needs it before os.Exit, which runs no deferred functions.
var savedTerminal atomic.Pointer[func()]

func IsTerminal(fd int) bool { return term.IsTerminal(fd) }

// RawTerminal sets the terminal on stdin to raw mode, in which every key reaches the
// job, until restoreTerminal.
func RawTerminal() error {
	fd := int(os.Stdin.Fd())
	state, err := term.GetState(fd)
	if err == nil {
		restore := func() {
			if !echoes() { // otherwise an overlapping rc has restored the original mode
				_ = term.Restore(fd, state)
			}
		}
		savedTerminal.Store(&restore)
		_, err = term.MakeRaw(fd)
	}
	if err != nil {
		return fmt.Errorf("set terminal mode: %w", err)
	}
	return nil
}

// RestoreTerminal ends raw mode, if it is set.
func RestoreTerminal() {
	if restore := savedTerminal.Swap(nil); restore != nil {
		(*restore)()
	}
}

// TerminalSize returns the size of the terminal; ok is false if it is unknown.
func TerminalSize() (cols, rows uint16, ok bool) {
	width, height, err := term.GetSize(int(terminalFile().Fd()))
	return uint16(width), uint16(height), err == nil && width > 0 && height > 0
}

// OutputWidth returns the width of the terminal on stdout in characters, or 0 if it is not a terminal.
func OutputWidth() int {
	width, _, err := term.GetSize(int(os.Stdout.Fd()))
	if err != nil {
		return 0
	}
	return width
}

// ErrorWidth returns the width of the terminal on stderr in characters, or 80 if it is unknown.
func ErrorWidth() int {
	if width, _, err := term.GetSize(int(os.Stderr.Fd())); err == nil && width > 0 {
		return width
	}
	return 80
}

// TextWidth returns how many characters of text fit into a line of w.
func TextWidth(w io.Writer) int {
	if cols := OutputWidth(); OnTerminal(w) && cols > 0 { // a serial console does not know its size
		return cols
	}
	return 80
}

// OutputHeight returns the number of rows of the terminal on stdout, or 0 if it is unknown.
func OutputHeight() int {
	_, height, err := term.GetSize(int(os.Stdout.Fd()))
	if err != nil {
		return 0
	}
	return height
}
