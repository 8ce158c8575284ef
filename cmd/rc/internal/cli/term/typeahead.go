package term

import (
	"bytes"
	"regexp"
	"sync"
)

// maxRow is how much of the current output line is kept, in bytes. It fits a wide progress bar.
const maxRow = 4 << 10

// promptRow matches an unfinished line that asks for input. A progress bar contains a carriage return.
var promptRow = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[^\r]*[^\r.][ :>?](\x1b\[[0-9;]*m)*$`) })

// typing tells answers to a job's prompts from text that was probably meant for the shell.
type typing struct {
	row        []byte // the output since the last newline
	inLine     bool   // the user has begun a line
	unprompted bool
}

func (t *typing) observe(output []byte) {
	if at := bytes.LastIndexByte(output, '\n'); at >= 0 {
		t.row, output = t.row[:0], output[at+1:]
	}
	t.row = append(t.row[max(len(t.row)-maxRow, 0):], output...)
}

// Typed records keys that rc has read for the job.
func (d *Display) Typed(keys []byte) {
	if len(keys) == 0 || keys[0] == '\x1b' { // a cursor key, or a reply from the terminal
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	t := &d.typing
	if !t.inLine && bytes.ContainsFunc(keys, func(r rune) bool { return r > ' ' }) {
		t.inLine = true
		// Line editors and full-screen programs enable cursor keys, the second screen or bracketed paste.
		readsKeys := d.undo["1"] != "" || d.undo["1049"] != "" || d.undo["2004"] != ""
		if !readsKeys && !promptRow().Match(t.row) {
			t.unprompted = true
		}
	}
	if bytes.ContainsAny(keys[len(keys)-1:], "\r\n") {
		t.inLine = false
	}
}

// TypedAhead reports whether the user typed text while the job showed no prompt.
func (d *Display) TypedAhead() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.typing.unprompted
}
