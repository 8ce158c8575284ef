package textfmt

import (
	"bytes"
	"io"
	"regexp"
	"strings"
	"sync"
	"unicode"
)

// A program redraws a line, such as a progress bar, with a carriage return and a new state.

// EraseAbove moves the cursor up and erases that line. With it, rich redraws several lines.
const EraseAbove = "\x1b[1A\x1b[2K"

// blank reports whether a terminal shows nothing of a state.
func blank(state string) bool { return strings.TrimSpace(printed(state)) == "" }

// TrimBars returns an output without the progress bars at its end, and without the blank lines around them.
// A bar that shows a score, such as acc=0.9, is a result and stays, like a line that is no bar.
func TrimBars(output string) string {
	for rest := output; rest != ""; {
		at := strings.LastIndexByte(rest, '\n')
		line := strings.TrimRight(rest[at+1:], "\r")
		rest = rest[:max(at, 0)]
		if isBar(line) && !score().MatchString(printed(line[strings.LastIndexByte(line, '\r')+1:])) {
			output = rest
		} else if !blank(line) {
			break
		}
	}
	return output
}

// FromScore returns a progress bar from its first score on, after an ellipsis, because tqdm shows
// scores last. It returns any other line as it is.
func FromScore(line string) string {
	at := score().FindStringIndex(line)
	if at == nil || !drawnBar().MatchString(line[:at[0]]) {
		return line
	}
	return "…" + strings.TrimSuffix(line[at[0]:], "]")
}

var (
	// drawnBar matches the bar or the rate of tqdm, or the bar of rich.
	drawnBar = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`%\||it/s|s/it|━━`) })
	// progress matches a percentage, a count such as 3/10, or the rate of tqdm.
	progress = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\d ?%|\d/\d|it/s|s/it|B/s`) })
	// score matches name=value and name = value, but not a bar that is drawn as [===>  ].
	score = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\pL([^\s=]*[\pL\d_)\]%])? *= *[^\s=>\]|]`) })
	// behindTqdm matches text that was printed behind the times with which a bar of tqdm ends.
	behindTqdm = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\[\d+:\d\d.*\][^\]]*[^\]\s]\s*$`) })
)

// isBar reports whether a line ends as a progress bar. A message that has replaced a bar does not count.
func isBar(line string) bool {
	at := strings.LastIndexByte(line, '\r')
	last := printed(line[at+1:])
	if at < 0 { // of rich's bars, only the first has a carriage return
		return strings.Contains(last, "━━") && progress().MatchString(last)
	}
	previous := line[strings.LastIndexByte(line[:at], '\r')+1 : at]
	switch {
	case strings.TrimSpace(last) == "": // it was erased
		return true
	case previous != "" && blank(previous): // it was erased for a message, as by tqdm.write
		return false
	case behindTqdm().MatchString(last):
		return false
	}
	if progress().MatchString(last) {
		return true
	}
	return previous != "" && letters(printed(previous)) == letters(last)
}

// letters returns what stays the same in the states of a counter.
func letters(state string) string {
	return strings.Join(strings.FieldsFunc(state, func(r rune) bool { return !unicode.IsLetter(r) }), "")
}

// maxState limits the memory for a line without an end, in bytes. A longer state is written as it is.
const maxState = 64 << 10

// Compactor writes only the last state of each line to W. Call Finish at the end. It is not safe for
// concurrent use.
type Compactor struct {
	W io.Writer

	lines    []byte // the last complete ones, which EraseAbove can still remove
	shown    []byte // the last state that a carriage return has ended
	state    []byte // what follows it
	returned bool   // the line has had a carriage return
	written  bool   // a part of the line has been written
	finished bool
}

// Write adds output. It holds back about maxState bytes.
func (c *Compactor) Write(p []byte) (int, error) {
	if c.finished {
		return c.W.Write(p)
	}
	out := c.lines
	for rest := p; len(rest) > 0; {
		at := bytes.IndexAny(rest, "\r\n")
		if at < 0 {
			c.state = append(c.state, rest...)
			break
		}
		c.state = append(c.state, rest[:at]...)
		out = c.erase(out)
		if rest[at] == '\n' {
			out = append(c.appendLine(out), '\n')
			c.written = false
		} else {
			out = c.endState(out)
		}
		rest = rest[at+1:]
	}
	if len(c.shown)+len(c.state) > maxState {
		out = c.appendLine(c.erase(out))
	}
	c.lines = out
	n := len(out)
	switch {
	case c.written:
	case n < 2*maxState:
		n = 0
	default:
		n -= maxState
		n += bytes.IndexAny(out[n:], "\r\n") + 1
	}
	if n == 0 {
		return len(p), nil
	}
	_, err := c.W.Write(out[:n])
	c.lines = append(out[:0], out[n:]...)
	return len(p), err
}

// erase removes each EraseAbove from the current state, and a line from the end of out.
func (c *Compactor) erase(out []byte) []byte {
	n := bytes.Count(c.state, []byte(EraseAbove))
	if n > 0 {
		c.state, c.shown = bytes.ReplaceAll(c.state, []byte(EraseAbove), nil), c.shown[:0]
	}
	for ; n > 0 && len(out) > 0; n-- {
		out = out[:bytes.LastIndexByte(out[:len(out)-1], '\n')+1]
	}
	return out
}

// endState handles a carriage return.
func (c *Compactor) endState(out []byte) []byte {
	// A state that moves the cursor up, as nested bars do, is on another row than the next one.
	movesUp := bytes.Contains(c.state, []byte("\x1b[A")) || bytes.Contains(c.state, []byte("\x1b[1A"))
	if movesUp || c.written {
		out = append(c.appendLine(out), '\r')
		c.written = false
		return out
	}
	c.replace()
	c.returned = true
	return out
}

// replace makes the current state the shown one. One that neither prints nor erases leaves that visible.
func (c *Compactor) replace() {
	if len(c.shown) > 0 && coversRow(c.state) {
		c.shown = c.shown[:0]
	}
	c.shown, c.state = append(c.shown, c.state...), c.state[:0]
}

// appendLine moves the last state of the line to out, with a carriage return if it ends with one.
func (c *Compactor) appendLine(out []byte) []byte {
	endsWithReturn := c.returned && len(c.state) == 0
	c.replace()
	out = append(out, c.shown...)
	if endsWithReturn {
		out = append(out, '\r')
	}
	c.shown, c.returned, c.written = c.shown[:0], false, true
	return out
}

// Finish writes a last line without an end. Later output is written as it is.
func (c *Compactor) Finish() error {
	c.finished = true
	out := c.appendLine(c.erase(c.lines))
	c.lines = nil
	if len(out) == 0 {
		return nil
	}
	_, err := c.W.Write(out)
	return err
}
