package textfmt

import (
	"bytes"
	"io"
)

// SeparateStreams returns writers for a program's stdout and stderr that end up on one screen. If one stream
// has left a line unfinished, the other begins a new one, so that a result does not continue a progress bar.
// Nothing is held back. The two writers must not be used at the same time.
func SeparateStreams(stdout, stderr io.Writer) (io.Writer, io.Writer) {
	row := new(sharedRow)
	return &rowWriter{row: row, to: stdout}, &rowWriter{row: row, to: stderr}
}

// rowBytes is how much of the end of an unfinished line decides whether it is blank.
const rowBytes = 1 << 10

// sharedRow is the row of the screen with the cursor.
type sharedRow struct {
	owner *rowWriter // has written last
	text  []byte
}

// inUse reports whether the row shows text. A progress bar that was erased leaves it free.
func (r *sharedRow) inUse() bool {
	text := bytes.TrimRight(r.text, "\r")
	return !blank(string(text[bytes.LastIndexByte(text, '\r')+1:]))
}

func (r *sharedRow) add(p []byte) {
	p = p[max(len(p)-rowBytes, 0):]
	if at := bytes.LastIndexByte(p, '\n'); at >= 0 {
		r.text, p = r.text[:0], p[at+1:]
	}
	r.text = append(r.text, p...)
	r.text = r.text[max(len(r.text)-rowBytes, 0):]
}

// rowWriter writes one stream.
type rowWriter struct {
	row *sharedRow
	to  io.Writer
	// ended: the other stream has ended the last line of this one, whose own line break would add an empty line.
	ended bool
}

func (w *rowWriter) Write(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	if other := w.row.owner; other != w && w.row.inUse() {
		if _, err := io.WriteString(w.to, "\n"); err != nil {
			return 0, err
		}
		other.ended, w.row.text = true, w.row.text[:0]
	}
	w.row.owner = w
	skipped := 0
	if w.ended && p[0] == '\n' {
		skipped = 1
	}
	w.ended = false
	w.row.add(p[skipped:])
	n, err := w.to.Write(p[skipped:])
	return skipped + n, err
}
