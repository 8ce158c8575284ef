package term

import (
	"context"
	"io"
	"os"
	"sync"
	"unicode/utf16"
	"unsafe"

	"golang.org/x/sys/windows"
)

// Input reads stdin so that a context can end a read. Only one can be in use.
type Input struct{}

// unused contains what was read from stdin and not returned yet.
var unused []byte

func OpenInput() (*Input, error) { return &Input{}, nil }

func (*Input) Close() {}

// Read returns the next bytes, or the cause of ctx soon after it ends. io.EOF means the end of stdin.
func (*Input) Read(ctx context.Context, p []byte) (int, error) {
	if ctx.Err() != nil {
		return 0, context.Cause(ctx)
	}
	if len(unused) == 0 {
		select {
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		case chunk, more := <-chunks():
			if !more {
				return 0, io.EOF
			}
			unused = chunk
		}
	}
	n := copy(p, unused)
	unused = unused[n:]
	return n, nil
}

// chunks returns what arrives on stdin. One goroutine reads it until rc ends, because nothing can end a read
// of a console.
var chunks = sync.OnceValue(func() <-chan []byte {
	out := make(chan []byte)
	next := readPipe
	if IsTerminal(int(os.Stdin.Fd())) {
		next = consoleReader()
	}
	go func() {
		defer close(out)
		for {
			chunk, err := next()
			if len(chunk) > 0 {
				out <- chunk
			}
			if err != nil {
				return
			}
		}
	}()
	return out
})

// chunkSize is the maximum size of a chunk, in bytes.
const chunkSize = 32 << 10

func readPipe() ([]byte, error) {
	chunk := make([]byte, chunkSize)
	n, err := os.Stdin.Read(chunk)
	return chunk[:n], err
}

// consoleReader returns a function that reads keys from the console. os.Stdin cannot do this, because it
// ends at Ctrl-Z.
func consoleReader() func() ([]byte, error) {
	console := windows.Handle(os.Stdin.Fd())
	units, kept := make([]uint16, chunkSize/4), 0
	return func() ([]byte, error) {
		var n uint32
		if err := windows.ReadConsole(console, &units[kept], uint32(len(units)-kept), &n, nil); err != nil {
			return nil, err
		}
		all := units[:kept+int(n)]
		kept = 0
		if len(all) > 0 && all[len(all)-1]&0xfc00 == 0xd800 { // the first half of a character
			kept = 1
		}
		text := string(utf16.Decode(all[:len(all)-kept]))
		copy(units, all[len(all)-kept:])
		return []byte(text), nil
	}
}

// StdinIsData reports whether stdin can be forwarded to a job: it is a file or a pipe.
func StdinIsData() bool {
	kind, err := windows.GetFileType(windows.Handle(os.Stdin.Fd()))
	return err == nil && (kind == windows.FILE_TYPE_DISK || kind == windows.FILE_TYPE_PIPE)
}

// StdinUnread reports whether stdin has unread bytes now.
func StdinUnread() bool {
	if n, ok := unreadInPipe(); ok {
		return n > 0
	}
	info, err := os.Stdin.Stat()
	return err == nil && info.Size() > 0
}

// StdinOpen reports whether stdin is open but has no data yet. Data may never arrive.
func StdinOpen() bool {
	n, ok := unreadInPipe()
	return ok && n == 0
}

// unreadInPipe returns the number of unread bytes in the pipe on stdin. ok is false if stdin is not an open
// pipe.
func unreadInPipe() (n uint32, ok bool) {
	done, _, _ := peekNamedPipe.Call(os.Stdin.Fd(), 0, 0, 0, uintptr(unsafe.Pointer(&n)), 0)
	return n, done != 0
}
