//go:build unix

package filecopy

import (
	"context"
	"io"
	"os"
	"syscall"
)

// Main is the command "rcd copy": Serve on stdin and stdout. The agent starts it as the user of a job.
// It returns the exit code.
func Main() int { return serveStdio(Serve) }

// MainConfined is Main with ServeConfined, for ConfinedCommand.
func MainConfined(group string, dirs []string) int {
	return serveStdio(func(ctx context.Context, conn io.ReadWriteCloser) error { return ServeConfined(ctx, conn, group, dirs) })
}

func serveStdio(handle func(context.Context, io.ReadWriteCloser) error) int {
	_ = syscall.SetNonblock(syscall.Stdin, true) // makes Close end a waiting Read
	widen(syscall.Stdin)
	widen(syscall.Stdout)
	conn := stdio{os.NewFile(uintptr(syscall.Stdin), "stdin"), os.Stdout}
	if err := handle(context.Background(), conn); err != nil {
		return 1 // the client has received the message
	}
	return 0
}

type stdio struct{ in, out *os.File }

func (s stdio) Read(p []byte) (int, error)  { return s.in.Read(p) }
func (s stdio) Write(p []byte) (int, error) { return s.out.Write(p) }

func (s stdio) Close() error {
	s.in.Close()
	return s.out.Close()
}
