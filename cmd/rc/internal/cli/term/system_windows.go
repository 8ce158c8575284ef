package term

import (
	"errors"
	"os"
	"time"

	"golang.org/x/sys/windows"
)

var (
	kernel32              = windows.NewLazySystemDLL("kernel32.dll")
	SetConsoleCtrlHandler = kernel32.NewProc("SetConsoleCtrlHandler")
	peekNamedPipe         = kernel32.NewProc("PeekNamedPipe")
)

// resizeInterval is the interval between two checks of the size, because Windows sends no signal.
const resizeInterval = 250 * time.Millisecond

func NotifyResize() (resized <-chan os.Signal, stop func()) {
	signals, done, ended := make(chan os.Signal, 1), make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		tick := time.NewTicker(resizeInterval)
		defer tick.Stop()
		cols, rows, _ := TerminalSize()
		for {
			select {
			case <-done:
				return
			case <-tick.C:
			}
			if c, r, ok := TerminalSize(); ok && (c != cols || r != rows) {
				cols, rows = c, r
				select {
				case signals <- os.Interrupt: // any value
				default:
				}
			}
		}
	}()
	return signals, func() { close(done); <-ended }
}

func BrokenPipe(err error) bool {
	return errors.Is(err, windows.ERROR_BROKEN_PIPE) || errors.Is(err, windows.ERROR_NO_DATA)
}

func ShowEscapes() {
	for _, f := range []*os.File{os.Stdout, os.Stderr} {
		var mode uint32
		if handle := windows.Handle(f.Fd()); windows.GetConsoleMode(handle, &mode) == nil {
			_ = windows.SetConsoleMode(handle, mode|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING)
		}
	}
}

// startedFromPrompt is false, because Windows does not show whether a script has started rc.
func startedFromPrompt() bool { return false }

// terminalFile returns an output, because the input of a console has no size.
func terminalFile() *os.File {
	if IsTerminal(int(os.Stdout.Fd())) {
		return os.Stdout
	}
	return os.Stderr
}

const TerminalType = "xterm-256color"
