package term

import (
	"io"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// Ctrl-C also ends the tee in "rc run … | tee". rc continues, so its question and the rest of the output
// need another way to the user.

// Console returns the terminal of this process, wherever its streams lead, or else stderr.
var Console = sync.OnceValue(func() io.Writer {
	name := "/dev/tty"
	if runtime.GOOS == "windows" {
		name = "CONOUT$"
	}
	if tty, err := os.OpenFile(name, os.O_WRONLY, 0); err == nil {
		return tty
	}
	return os.Stderr
})

// keyDelay is how much later rc may notice Ctrl-C than the end of a pipe that it has caused.
const keyDelay = 200 * time.Millisecond

// ctrlC is closed at the first Ctrl-C; nil unless rc outlives that.
var ctrlC atomic.Pointer[chan struct{}]

// OutliveCtrlC makes each Stream continue on the Console if its pipe breaks at or after the call of pressed.
func OutliveCtrlC() (pressed func()) {
	key := make(chan struct{})
	ctrlC.Store(&key)
	return sync.OnceFunc(func() { close(key) })
}

// Stream is stdout or stderr; see OutliveCtrlC.
type Stream struct{ File *os.File }

// Fd returns the file descriptor.
func (s Stream) Fd() uintptr { return s.File.Fd() }

func (s Stream) Write(p []byte) (int, error) {
	n, err := s.File.Write(p)
	key := ctrlC.Load()
	if key == nil || !BrokenPipe(err) {
		return n, err
	}
	select {
	case <-*key:
		rest, err := NotingRow(Console()).Write(p[n:])
		return n + rest, err
	case <-time.After(keyDelay):
		return n, err
	}
}
