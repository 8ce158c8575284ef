//go:build unix

package filecopy

import (
	"context"
	"os"
	"syscall"

	"rcd/internal/room"
)

// Main is the command "rcd copy": Serve on stdin and stdout. The agent starts it as the user of a job.
// It returns the exit code.
func Main() int { return serveStdio(hostFiles()) }

// MainConfined is Main for ConfinedCommand. It accepts no Push, and sends only what is in dirs. group is for
// messages.
func MainConfined(group string, dirs []string) int {
	return serveStdio(confine(hostFiles(), group, dirs))
}

func serveStdio(files fileSystem) int {
	_ = syscall.SetNonblock(syscall.Stdin, true) // makes Close end a waiting Read
	widen(syscall.Stdin)
	widen(syscall.Stdout)
	conn := stdio{os.NewFile(uintptr(syscall.Stdin), "stdin"), os.Stdout}
	if err := serve(context.Background(), conn, files, deletion(room.DeletedFromEnv())); err != nil {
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
