package term

import (
	"io"
	"os"
	"runtime"
	"sync/atomic"

	"rcd/internal/textfmt"
)

// OneOutput reports whether stdout and stderr are the same terminal, file or pipe, so that no reader can tell
// them apart. /dev/null does not count: whoever reads that job does so later, and may need both streams.
func OneOutput() bool {
	stdout, err := os.Stdout.Stat()
	if err != nil {
		return false
	}
	stderr, err := os.Stderr.Stat()
	if err != nil || !os.SameFile(stdout, stderr) {
		return false
	}
	// Not every system gives pipes and sockets an identity. They all look the same there.
	switch stdout.Mode().Type() {
	case 0:
		return true
	case os.ModeNamedPipe:
		return runtime.GOOS != "windows"
	case os.ModeSocket:
		return runtime.GOOS == "linux"
	}
	return OnTerminal(os.Stdout) && OnTerminal(os.Stderr)
}

// JobOutput returns where the stdout and stderr of a job go; with merge, both go to stdout. If they share a
// terminal, each change of the stream begins a new line. Files and pipes get the bytes of the job.
func JobOutput(stdout, stderr io.Writer, merge bool) (io.Writer, io.Writer) {
	if merge {
		stderr = stdout
	}
	if OnTerminal(stdout) && OnTerminal(stderr) {
		return textfmt.SeparateStreams(NotingRow(stdout), NotingRow(stderr))
	}
	return NotingRow(stdout), NotingRow(stderr)
}

// rowOpen is set while the output of a job has left a line of the terminal unfinished.
var rowOpen atomic.Bool

// NotingRow returns a writer for the output of a job to w, which EndRow then knows about.
func NotingRow(w io.Writer) io.Writer {
	if !OnTerminal(w) {
		return w
	}
	return rowNoter{w}
}

type rowNoter struct{ to io.Writer }

func (w rowNoter) Write(p []byte) (int, error) {
	if len(p) > 0 {
		rowOpen.Store(p[len(p)-1] != '\n')
	}
	return w.to.Write(p)
}

// EndRow ends a line that a job has left unfinished, so that a message on the terminal w does not continue it,
// and a line of progress does not erase it.
func EndRow(w io.Writer) {
	if rowOpen.Load() {
		NewRow(w)
	}
}

// NewRow begins a new line.
func NewRow(w io.Writer) {
	rowOpen.Store(false)
	_, _ = io.WriteString(w, "\n")
}
