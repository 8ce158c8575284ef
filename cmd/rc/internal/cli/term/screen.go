package term

import (
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"
	"unicode/utf8"

	"rcd/cmd/rc/internal/cli/human"
)

// Screen writes the output of a job to a terminal, and shows messages of rc in the
// top line in reverse video. Later output of the job overwrites a message. A message
// is delayed while the output is inside a control sequence or a character.
type Screen struct {
	Out  io.Writer
	Size func() (cols, rows uint16, ok bool)

	mu       sync.Mutex // guards the fields below
	last     []byte     // the end of the output
	messages []string
}

// maxSequence is the maximum length of a control sequence that delays messages.
const maxSequence = 4 << 10

// openSequence matches output that ends inside a control sequence: after ESC and its
// intermediate bytes, inside ESC [ up to a final byte, or inside ESC ] and similar up
// to BEL or ESC \.
var openSequence = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\x1b([ -/]*|\[[ -?]*|[\]PX^_][^\x07\x1b]*\x1b?)$`) })

// insideSequence reports whether output ends inside a control sequence or a character.
func insideSequence(output []byte) bool {
	for i := max(0, len(output)-utf8.UTFMax); i < len(output); i++ {
		if utf8.RuneStart(output[i]) && !utf8.FullRune(output[i:]) {
			return true
		}
	}
	return openSequence().Match(output)
}

// Write writes the output of the job.
func (s *Screen) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, err := s.Out.Write(p)
	s.last = append(s.last, p[:n]...)
	s.last = s.last[max(0, len(s.last)-maxSequence):]
	if err == nil {
		s.flush()
	}
	return n, err
}

// show shows one line, immediately or after the current sequence.
func (s *Screen) show(line string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.messages = append(s.messages, line)
	s.flush()
}

// flush shows the waiting messages. The last one remains visible.
func (s *Screen) flush() {
	if len(s.messages) == 0 || insideSequence(s.last) {
		return
	}
	for _, line := range s.messages {
		if cols, _, ok := s.Size(); ok {
			text := []rune(line)
			line = string(text[:min(len(text), int(cols))])
		}
		fmt.Fprintf(s.Out, "\x1b7\x1b[1;1H\x1b[2K\x1b[7m%s\x1b[0m\x1b8", line)
	}
	s.messages = nil
}

// ScreenWriter writes the messages of rc to a screen.
type ScreenWriter struct{ Screen *Screen }

// Write shows lines on the screen.
func (t ScreenWriter) Write(p []byte) (int, error) {
	for line := range strings.Lines(string(p)) {
		t.Screen.show(human.Clean(strings.TrimRight(line, "\n")))
	}
	return len(p), nil
}

// CRLF writes CR LF line endings, which a terminal in raw mode needs.
type CRLF struct{ W io.Writer }

// Write writes p with CR LF line endings.
func (c CRLF) Write(p []byte) (int, error) {
	if _, err := io.WriteString(c.W, strings.ReplaceAll(string(p), "\n", "\r\n")); err != nil {
		return 0, err
	}
	return len(p), nil
}
