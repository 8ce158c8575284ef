package web

import (
	"context"
	"errors"
	"fmt"
	"html/template"
	"io"
	"strings"
	"sync"
	"time"

	terminal "github.com/buildkite/terminal-to-html/v3"

	"rcd/client"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfile"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

const (
	// flushEvery is the interval at which new output is sent to a browser.
	flushEvery = 150 * time.Millisecond

	// liveLines is the number of lines with which live output begins.
	liveLines = 2000
	// screenLines is the number of last lines that a program can still change with control sequences.
	screenLines = 50
	// screenColumns is more than any terminal has, so that the browser breaks the lines.
	screenColumns = 400
	// maxUnsent limits the HTML in bytes that waits for a browser.
	maxUnsent = 4 << 20

	// tailTimeout limits how long a page waits for the output of a host that does not respond.
	tailTimeout = 2 * time.Second
)

// screen converts output to HTML as a terminal shows it, with colours and progress bars.
type screen struct {
	mu   sync.Mutex // guards the fields below
	safe controls
	term *terminal.Screen
	done strings.Builder // lines that can no longer change and were not sent yet
	new  bool
	cut  bool // the output has earlier lines than the screen has received
}

func newScreen() *screen {
	s := &screen{}
	var err error
	s.term, err = terminal.NewScreen(terminal.WithMaxSize(screenColumns, 2*screenLines), // must be larger than the window, or long lines add empty ones
		terminal.WithSize(screenColumns, screenLines))
	if err != nil {
		panic("web: " + err.Error()) // the sizes are constants
	}
	s.term.Timestamps = false
	s.term.ScrollOutFunc = func(line string) {
		if s.done.Len() > maxUnsent {
			s.done.Reset()
			s.done.WriteString("[rc: output is missing here, because it arrived faster than the browser could show it; use Download for the full log]\n")
		}
		s.done.WriteString(line)
	}
	return s
}

func (s *screen) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.new = true
	_, err := s.term.Write(s.safe.filter(p))
	return len(p), err
}

// outputPart is a message with output.
type outputPart struct {
	Done   string `json:"done"`   // HTML of further lines that are complete
	Screen string `json:"screen"` // HTML of the last lines, which replaces that of the previous message
	Cut    bool   `json:"cut"`    // the first message has omitted earlier lines
}

// next returns the output since the last call, or false if there is none.
func (s *screen) next() (outputPart, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.new {
		return outputPart{}, false
	}
	s.new = false
	part := outputPart{Done: s.done.String(), Screen: s.term.AsHTML(), Cut: s.cut}
	s.done.Reset()
	return part, true
}

// html returns all output so far.
func (s *screen) html() template.HTML {
	part, _ := s.next()
	return template.HTML(part.Done + part.Screen)
}

// options returns how to read the output of a job from its last lines on. w is the screen, or
// forwards to it.
func (s *screen) options(w io.Writer, lines int) client.StreamOptions {
	stdout, stderr := textfmt.SeparateStreams(w, w)
	return client.StreamOptions{
		// The converter would damage a character that arrives in two writes.
		Stdout: textfile.UTF8Writer(stdout), Stderr: textfile.UTF8Writer(stderr),
		Tail: &lines, TailAt: s.begin, SkipRedrawn: true,
		Gap: func(g client.Gap) error {
			_, err := stdout.Write([]byte(g.Line()))
			return err
		},
	}
}

// begin records the offset of the first byte that the screen receives.
func (s *screen) begin(offset int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.new, s.cut = true, offset > 0
}

// tail returns the last lines of the output of a job, or why there are none.
func (v *visit) tail(j *wire.Job) (template.HTML, string) {
	p := v.output(outputPanel{Job: j}, lastLines)
	return p.Lines, p.Missing
}

// output returns a panel with the last lines of its job, or with why there are none.
func (v *visit) output(p outputPanel, lines int) outputPanel {
	j := p.Job
	if !p.Started() {
		p.Missing, p.Closed = "The job has not started.", client.Terminal(j)
		return p
	}
	ctx, cancel := context.WithTimeout(v.ctx, tailTimeout)
	defer cancel()
	s := newScreen()
	o := s.options(s, lines)
	o.Stored = true
	_, _, err := v.Stream(ctx, j.ID, o)
	refused, isRefusal := errors.AsType[*client.APIError](err)
	switch {
	case isRefusal && refused.Code == wire.CodeLogsNotStored:
		p.Missing, p.Closed = "The job is attached to a terminal or a pipe, so its output is not stored.", true
		if v.owns(j) && !client.Terminal(j) {
			p.Steps = []suggest.Step{suggest.RC("To see it", "attach", j.ID)}
		}
	case isRefusal:
		p.Missing, p.Steps = messageOf(refused), v.runnable(refused.Steps)
		p.Private = refused.Code == codeNotOwner
		p.Closed = p.Private
	default:
		if p.Lines, p.Cut = s.html(), s.cut; p.Lines == "" && err != nil {
			p.Missing = "The host is not responding, so the output is not available right now."
		}
	}
	return p
}

// liveOutput sends the output of a job as it arrives. It begins with the last lines, also after a reconnect:
// the browser then replaces what it has.
func (v *visit) liveOutput(out socket) {
	id := v.r.PathValue("id")
	ctx, cancel := context.WithCancel(v.ctx)
	defer cancel()
	if v.admit(0) != nil {
		return // the browser reconnects
	}
	s := newScreen()
	type result struct {
		end client.StreamEnd
		err error
	}
	ended := make(chan result, 1)
	go func() {
		_, end, err := v.Stream(ctx, id, s.options(inSlots{ctx, v.turn, s}, liveLines))
		ended <- result{end, err}
	}()
	if err := out.send(message{Event: "begin"}); err != nil {
		cancel()
		<-ended
		return
	}
	flush, alive := time.NewTicker(flushEvery), time.NewTicker(aliveEvery)
	defer flush.Stop()
	defer alive.Stop()
	var last *result
	begun := false
	for {
		var err error
		select {
		case r := <-ended:
			last = &r
		case <-flush.C:
		case <-alive.C:
			if begun { // otherwise the page would label an unreadable log as live
				err = out.send(message{Event: "alive"})
			}
		}
		if part, ok := s.next(); ok && err == nil {
			begun = true
			err = out.send(message{Event: "output", Data: part})
		}
		if last != nil {
			// Without an end, the browser reconnects. Access can return before the page has removed its panel.
			mayPass := errors.Is(last.err, client.ErrUnreachable) || hasCode(last.err, codeNotOwner)
			if err == nil && !mayPass {
				_ = out.send(message{Event: "end", Data: v.endText(last.end, last.err)})
			}
			return
		}
		if err != nil {
			cancel()
			<-ended
			return // the browser is gone
		}
	}
}

// endText describes the end of live output.
func (v *visit) endText(end client.StreamEnd, err error) string {
	switch {
	case err != nil:
		return "the output cannot be read: " + v.messageWithSteps(err)
	case end.Complete:
		return "ended"
	}
	return "incomplete: " + end.Reason
}

// colours returns the rules for the colours 16 to 255 of a terminal: a cube of six levels for each of red,
// green and blue, and 24 shades of grey.
var colours = sync.OnceValue(func() []byte {
	var out strings.Builder
	level := func(n int) int { return min(n, 1)*55 + n*40 }
	for n := 16; n < 256; n++ {
		red, green, blue := level((n-16)/36), level((n-16)/6%6), level((n-16)%6)
		if n >= 232 {
			red = 8 + 10*(n-232)
			green, blue = red, red
		}
		fmt.Fprintf(&out, ".term-fgx%d{color:rgb(%d %d %d)}.term-bgx%[1]d{background:rgb(%[2]d %[3]d %[4]d)}\n", n, red, green, blue)
	}
	return []byte(out.String())
})
