package term

import (
	"context"
	"errors"
	"os"
	"time"
)

// keyboardPoll is how often a Keyboard looks at the terminal. A running process gets no signal when the
// shell brings it to the foreground.
const keyboardPoll = 150 * time.Millisecond

// Interactive reports whether rc is in the foreground, and its three streams are a terminal.
func Interactive() bool { return InForeground() && OnTerminal(os.Stdout) && OnTerminal(os.Stderr) }

// Keyboard reads keys without echo and line editing while rc is in the foreground. The keys for signals keep
// their effect. It is not safe for concurrent use.
type Keyboard struct {
	// Resized receives a value when Read has seen a new size of the terminal.
	Resized chan os.Signal

	in         *Input
	cols, rows uint16
}

// OpenKeyboard returns the keyboard of stdin. The first Read changes the mode of the terminal.
func OpenKeyboard() (*Keyboard, error) {
	in, err := openKeys()
	return &Keyboard{in: in, Resized: make(chan os.Signal, 1)}, err
}

// Read returns the next keys, or the cause of ctx.
func (k *Keyboard) Read(ctx context.Context, p []byte) (n int, _ error) {
	for n == 0 {
		if ctx.Err() != nil {
			return 0, context.Cause(ctx)
		}
		step, cancel := context.WithTimeout(ctx, keyboardPoll)
		if k.take() == nil {
			n, _ = k.in.Read(step, p) // fails in the background
		}
		if n == 0 {
			<-step.Done()
		}
		cancel()
	}
	return n, nil
}

// take sets the mode, which a shell resets after Ctrl-Z, and checks the size.
func (k *Keyboard) take() error {
	if !InForeground() {
		savedTerminal.Store(nil)
		return errors.New("in the background")
	}
	if cols, rows, _ := TerminalSize(); cols != k.cols || rows != k.rows {
		k.cols, k.rows = cols, rows
		select {
		case k.Resized <- os.Interrupt: // any value
		default:
		}
	}
	return passKeys()
}

// Release restores the terminal until the next Read.
func (k *Keyboard) Release() {
	if !InForeground() { // the terminal belongs to the shell
		savedTerminal.Store(nil)
	}
	RestoreTerminal()
}

// Close restores the terminal.
func (k *Keyboard) Close() {
	k.Release()
	k.in.Close()
}
