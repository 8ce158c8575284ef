package term

import (
	"bytes"
	"io"
	"maps"
	"math"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// Display writes the stored output of a job's terminal to stdout, which is a terminal. It leaves out the questions
// whose answers would not reach the job, and can undo the modes that the job has set. It is safe for concurrent use.
type Display struct {
	mu     sync.Mutex // guards the fields below
	replay Replay
	last   []byte            // the end of the output, in which a sequence may have begun
	undo   map[string]string // by the number of a mode
	typing typing
}

// privateMode matches a sequence that sets or resets modes.
var privateMode = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\x1b\[\?([0-9;]+)([hl])`) })

// maxMode is the length of the longest such sequence that is found across two writes.
const maxMode = 32

// NewDisplay returns a display that leaves out all questions.
func NewDisplay(stdout io.Writer) *Display {
	return &Display{replay: Replay{Out: stdout, Live: math.MaxInt64}, undo: map[string]string{}}
}

// Fd returns the file descriptor.
func (*Display) Fd() uintptr { return os.Stdout.Fd() }

// AnswerFrom lets the questions pass from an offset on.
func (d *Display) AnswerFrom(offset int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.replay.Live = offset
	if len(d.replay.held) > 0 {
		d.replay.Live = max(offset, d.replay.at+1)
	}
}

// Skip continues after a gap in the output.
func (d *Display) Skip(to int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.replay.Skip(to)
}

func (d *Display) Write(p []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.typing.observe(p)
	d.last = append(d.last[max(len(d.last)-maxMode, 0):], p...)
	if bytes.IndexByte(p, '\x1b') >= 0 {
		d.undo[""] = "\x1b[m" // colours
	}
	for _, match := range privateMode().FindAllSubmatch(d.last, -1) {
		for mode := range strings.SplitSeq(string(match[1]), ";") {
			usual := "l"
			switch mode {
			case "7", "25": // wrapping, cursor
				usual = "h"
			case "1", "47", "1000", "1002", "1003", "1004", "1006", "1047", "1049", "2004": // keys, mouse, second screen
			default:
				continue
			}
			delete(d.undo, mode)
			if string(match[2]) != usual {
				d.undo[mode] = "\x1b[?" + mode + usual
			}
		}
	}
	if d.replay.at >= d.replay.Live && !InForeground() { // the shell would get the answers
		_, err := d.replay.Write(questions().ReplaceAll(p, nil))
		return len(p), err
	}
	return d.replay.Write(p)
}

// Reset undoes the modes, such as a hidden cursor.
func (d *Display) Reset() {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, _ = io.WriteString(d.replay.Out, strings.Join(slices.Sorted(maps.Values(d.undo)), "")) // the terminal may be gone
	clear(d.undo)
}
