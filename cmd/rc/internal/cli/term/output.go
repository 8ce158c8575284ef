package term

import (
	"bytes"
	"io"
	"os"
	"regexp"
	"runtime"
	"sync"
	"sync/atomic"

	"rcd/internal/text/textfmt"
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

// belowMessage is set from a message of rc that has interrupted the output of a job until its next output.
var belowMessage atomic.Bool

// NotingRow returns a writer for the output of a job to w, which EndRow then knows about.
func NotingRow(w io.Writer) io.Writer {
	if !OnTerminal(w) {
		return w
	}
	return rowNoter{w}
}

var onlyModes = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^(\x1b\[[0-9;?]*[hlm])*$`) })

type rowNoter struct{ to io.Writer }

func (w rowNoter) Write(p []byte) (int, error) {
	// A program often shows the cursor or resets the colour behind its last line.
	row := p[bytes.LastIndexByte(p, '\n')+1:]
	if open := !onlyModes().Match(row); open || len(row) < len(p) {
		rowOpen.Store(open)
	}
	if !belowMessage.Swap(false) {
		return w.to.Write(p)
	}
	// The next state of several bars would erase the message in place of their last one.
	first := bytes.IndexByte(p, '\n') + 1
	_, err := w.to.Write(append(bytes.ReplaceAll(p[:first], []byte(textfmt.EraseAbove), nil), p[first:]...))
	return len(p), err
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
	belowMessage.Store(true)
	_, _ = io.WriteString(w, "\n")
}
