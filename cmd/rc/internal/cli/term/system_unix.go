//go:build unix

package term

import (
	"errors"
	"os"
	"os/signal"
	"syscall"
)

// NotifyResize returns a channel that receives a signal when the size of the terminal has changed, until
// stop.
func NotifyResize() (resized <-chan os.Signal, stop func()) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGWINCH)
	return signals, func() { signal.Stop(signals) }
}

// BrokenPipe reports whether the reader of rc's output has closed the pipe.
func BrokenPipe(err error) bool { return errors.Is(err, syscall.EPIPE) }

// ShowEscapes makes the terminal interpret control sequences, which it does on Unix.
func ShowEscapes() {}

// startedFromPrompt reports whether rc leads its process group. An interactive shell starts each command
// so, and a script does not.
func startedFromPrompt() bool {
	group, err := syscall.Getpgid(0)
	return err == nil && group == os.Getpid()
}

// terminalFile returns a file whose terminal has the size for a job.
func terminalFile() *os.File { return os.Stdin }

// TerminalType is the value of TERM for jobs if this machine has none.
const TerminalType = ""
