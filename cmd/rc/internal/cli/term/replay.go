package term

import (
	"bytes"
	"io"
	"regexp"
	"sync"
)

// Replay writes the output of a terminal job without the questions to the terminal in
// the output from before rc has attached. The terminal of an earlier client has
// answered them; another answer would be typed into the job. The program waits for
// the answers to later questions, so they pass.
type Replay struct {
	Out  io.Writer
	at   int64  // offset of the next byte
	Live int64  // offset from which on the output is new
	held []byte // an incomplete control sequence before at
}

// questions matches control sequences that a terminal answers; see "XTerm Control
// Sequences" and the documentation of kitty.
var questions = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`\x1b(?:Z` + // identify terminal
		`|\[(?:[>=]?[0-9;]*c` + // device attributes
		`|\??[0-9;]*n` + // status, cursor position
		`|\??[0-9;]*\$p` + // mode
		`|>[0-9;]*q` + // version
		`|\?[0-9;]*[gmuS]` + // keyboard modes, graphics
		`|(?:1[1345689]|2[01])(?:;[0-9]*)*t` + // size, position and title of the window
		`|[0-9;]*(?:x|\$[uw]|&u|\*y|"v|'\||#[R|]))` + // parameters, state, checksum, extent, locator, colors
		`|\](?:(?:4|5|1[0-9]|50|52)(?:;[^;\x07\x1b]*)*;\?(?:;[^\x07\x1b]*)?` + // colors, font, clipboard
		`|21;[^\x07\x1b]*=\?[^\x07\x1b]*` + // colors of kitty
		`|1337;Report[^\x07\x1b]*)(?:\x07|\x1b\\)` + // iTerm2
		`|P[0-9;]*[+$][qQ][^\x1b]*\x1b\\` + // capabilities, settings, resources
		`|_G(?:[^;\x1b]*,)?a=q[^\x1b]*\x1b\\)`) // graphics of kitty
})

// enquiry is a character that some terminals answer with their name.
var enquiry = []byte{5}

// Write writes output. It delays an incomplete control sequence until the next call.
func (r *Replay) Write(p []byte) (int, error) {
	if r.at >= r.Live {
		return r.Out.Write(p)
	}
	old := int(min(int64(len(p)), r.Live-r.at))
	r.at += int64(old)
	text := append(r.held, p[:old]...)
	r.held = nil
	if r.at < r.Live { // otherwise the rest of the sequence is new
		tail := max(0, len(text)-maxSequence)
		if open := openSequence().FindIndex(text[tail:]); open != nil {
			r.held = bytes.Clone(text[tail+open[0]:])
			text = text[:tail+open[0]]
		}
	}
	text = bytes.ReplaceAll(questions().ReplaceAll(text, nil), enquiry, nil)
	if _, err := r.Out.Write(append(text, p[old:]...)); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Skip continues after a gap in the output.
func (r *Replay) Skip(to int64) { r.at, r.held = to, nil }
