package mcp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/diagnosis"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

const (
	// DefaultOutput and maxOutput limit the output in one answer, in bytes. Agents read all of it, and
	// clients refuse much more than the maximum.
	DefaultOutput = 10_000
	maxOutput     = 50_000
	// lastLines is how many lines are searched for the end of a long output.
	lastLines = 1000
	// outputTimeout limits the time for reading output after the wait for a job.
	outputTimeout = 15 * time.Second
)

type OutputArgs struct {
	Job    string `json:"job" jsonschema:"Job ID (j-48213), array ID (a-12), or the name of your service. An array returns one line per job."`
	Result string `json:"result,omitempty" jsonschema:"Arrays: filter jobs by queued, running, succeeded, failed or cancelled."`
	Offset int64  `json:"offset,omitempty" jsonschema:"Begin at this offset, such as next_offset of the last result. Default: 0."`
	Tail   int    `json:"tail,omitempty" jsonschema:"Return only the last N lines instead."`
	Limit  int    `json:"limit,omitempty" jsonschema:"Maximum size in bytes, up to 50000. Default: 10000."`
	Wait   int    `json:"wait,omitempty" jsonschema:"Seconds to wait first for the job to finish or the hold to start. Default: 0. Many clients time out after 60 seconds."`

	fetches bool // as in order
}

// Output reads the output of a job, after waiting for its end for some time.
func (t *Tools) Output(ctx context.Context, in OutputArgs, progress func(string)) (*Answer, error) {
	var err error
	if in.Job, err = t.newestJob(ctx, in.Job); err != nil {
		return nil, err
	}
	switch {
	case in.Offset < 0 || in.Tail < 0 || in.Limit < 0 || in.Wait < 0:
		return nil, &failure.Usage{Text: "offset, tail, limit and wait cannot be negative"}
	case describe.IsArrayID(in.Job):
	case in.Result != "":
		return nil, &failure.Usage{Text: "result is for an array, such as a-12; omit it for a job"}
	case len(in.Job) < job.MinPrefix:
		return nil, job.TooShort("job", in.Job)
	}
	limited, cancel := context.WithTimeout(ctx, time.Duration(in.Wait)*time.Second)
	defer cancel()
	return t.report(ctx, limited, in, progress)
}

// report waits for a job until limited ends, and returns its state and its output.
func (t *Tools) report(ctx, limited context.Context, in OutputArgs, progress func(string)) (*Answer, error) {
	if describe.IsArrayID(in.Job) {
		return t.reportArray(ctx, limited, in, progress)
	}
	view, err := t.await(ctx, limited, in.Job, progress)
	if err != nil {
		return nil, err
	}
	job := &view.Job
	a := answerFor(job)
	a.Message = attemptsText(view)
	if figures := job.Used.Figures(); figures != nil {
		var parts []string
		for _, f := range figures {
			parts = append(parts, f[0]+" "+f[1])
		}
		a.Message += ". Used: " + strings.Join(parts, ", ")
	}
	if cards := wire.CardsText(job.Cards); cards != "" {
		a.Message += ". Card: " + textfmt.Line(cards)
	}
	if files := describe.FilesSummary(job); files != "" {
		a.Message += ". " + files
	}
	if ranks := client.Ranks(job); len(ranks) > 1 {
		a.Message += ". This is the output of the first host; the jobs on the others are " + strings.Join(ranks[1:], ", ")
	}
	if job.Array != "" {
		a.Message += ". It is a member of array " + job.Array
	}
	hint := nextSteps(view, t.canResumeAfter(ctx, job))
	hasResults := a.Ended && job.Kind != describe.KindHold && (job.Files || job.Bundle != nil) && job.StartedAt != nil
	if hint.IsZero() && hasResults && !in.fetches {
		hint = suggest.Text("Download its results: " + next("fetch", "job", job.ID))
	}
	a.Message = addSentences(a.Message+warningsOf(job, t.Now()), keptText(job), hint, resultsText(job, in.fetches))
	a.Message += cardText(t.hints().AdviseCard(ctx, job)) + unusedGPUText(job)
	if job.Kind == describe.KindHold || job.StartedAt == nil {
		a.Message += t.adviceFor(ctx, job)
		if !a.Ended && job.State != "running" {
			a.Message += newLines(suggest.Steps(waitStep("Wait", job.ID), stopStep("Stop", job.ID)))
		}
		return a, nil
	}
	ctx, cancel := context.WithTimeout(ctx, outputTimeout)
	defer cancel()
	text, err := t.read(ctx, job.ID, in)
	if failure.HasCode(err, failure.CodeNotOwner) {
		a.Message += newLines(failure.Message(err).Within("Its output is private: ", ""))
		return a, nil
	}
	if err != nil {
		a.Message += newLines(failure.Message(err).Within("Its output could not be read: ", "").
			With(callStep("Try again", "output", "job", job.ID, "offset", in.Offset)))
		return a, nil
	}
	a.Output, a.NextOffset = text.text, text.next
	switch {
	case !a.Ended:
		follow := callStep("Follow", "output", "job", job.ID, "offset", text.next, "wait", 30)
		a.Message += newLines(suggest.Text("Not finished yet").With(follow, stopStep("Stop", job.ID)))
	case text.cut:
		a.Message += newLines(suggest.Steps(
			callStep("More output", "output", "job", job.ID, "offset", text.next),
			callStep("Last lines", "output", "job", job.ID, "tail", 50)))
	case a.Output == "":
		a.Message += "\nNo output"
	}
	return a, nil
}

// warningsOf returns sentences with what rc run prints about a job besides its state, or "".
func warningsOf(j *wire.Job, now time.Time) (text string) {
	if j.Background != "" {
		text += ". Warning: after the command exited, rc stopped " + textfmt.Line(j.Background)
	}
	if disturbance := wire.Disturbance(*j); disturbance != "" {
		text += ". Warning: " + textfmt.Line(disturbance)
	}
	// This server does not know the directory of its client. Python and shells exit with 2 or 127 without their script.
	if diagnosis.FailedWithoutFiles(j) && j.ExitCode != nil && (*j.ExitCode == 2 || *j.ExitCode == 127) {
		text += ". Warning: no local files were sent; if the command needs them, set sync to their directory"
	}
	if j.Idle != nil {
		text += ". Warning: " + job.Idle{Job: j, At: now}.String()
	}
	return text
}

// nextSteps returns what an agent should know about a job or a hold in its state. resume is as in keptCalls.
func nextSteps(view *wire.JobView, resume bool) suggest.Message {
	job := &view.Job
	switch {
	case job.HeldFor != "" && job.State == "running":
		return suggest.Text("In a shell, a corrected rc service set " + job.HeldFor + " gets its devices without queueing")
	case job.HeldAfter != "" && job.State == "running":
		return suggest.Steps(keptCalls(job.ID, job.HeldAfter, resume)...)
	case job.Kind == describe.KindHold && job.State == "running":
		return suggest.Steps(runInStep("Use it", job.ID), callStep("Extend it", "extend", "job", job.ID, "by", "1h"),
			stopStep("Release it when you are done", job.ID))
	case job.State == "queued":
		text := ""
		if view.Waiting == nil {
		} else if id, hold := describe.OwnJob(view); hold {
			text = fmt.Sprintf("%s is your hold. Use it: %s", id, next("run", "in", id, "command", blank))
		} else if id != "" {
			text = id + " is your job"
		}
		if job.Files {
			text += ". Its files are uploaded once a device is assigned. If this client exits first, the job is cancelled"
		}
		return suggest.Text(strings.TrimPrefix(text, ". "))
	case !client.Terminal(job) || job.Kind == describe.KindHold:
		return suggest.Message{}
	case job.Origin != "" && job.Origin != "job" && job.Origin != describe.OriginUser:
		if describe.CanResume(job) && job.Service == "" {
			return suggest.Text("The program is not the cause. Continue with its files: " + next("again", "job", job.ID, "resume", true))
		}
		return suggest.Text("The program is not the cause; run it again")
	}
	return suggest.Message{}
}

// excerpt is a part of the output of a job.
type excerpt struct {
	text string
	next int64 // offset of the output that follows
	cut  bool  // there is more output now
}

// read returns output from an offset. If it is longer than the limit, it is cut at the end or, for a call
// that has waited, in the middle: an agent that follows a job needs the last lines.
func (t *Tools) read(ctx context.Context, id string, in OutputArgs) (excerpt, error) {
	limit := in.Limit
	if limit == 0 {
		limit = DefaultOutput
	}
	limit = min(limit, maxOutput)
	if in.Tail > 0 {
		c := &collector{limit: limit, last: true}
		next, _, err := t.collect(ctx, id, client.StreamOptions{Tail: &in.Tail}, c)
		return excerpt{text: c.text(), next: next}, err
	}
	head := &collector{at: in.Offset, limit: limit}
	next, cut, err := t.collect(ctx, id, client.StreamOptions{From: in.Offset}, head)
	if err != nil || !cut || in.Wait == 0 {
		return excerpt{head.text(), next, cut}, err
	}
	lines := lastLines
	tail := &collector{limit: limit * 3 / 4, last: true}
	end, _, err := t.collect(ctx, id, client.StreamOptions{Tail: &lines}, tail)
	if err != nil {
		return excerpt{}, err
	}
	head.shorten(limit / 4)
	for len(tail.lines) > 0 && tail.lines[0].at+end-tail.at < head.end() {
		tail.lines = tail.lines[1:]
	}
	omitted := end - head.end()
	if len(tail.lines) > 0 {
		omitted = tail.lines[0].at + end - tail.at - head.end()
	}
	note := ""
	if omitted > 0 {
		note = fmt.Sprintf("[%d bytes omitted: %s]\n", omitted, nextCall(id, head.end()))
	}
	return excerpt{text: head.text() + note + tail.text(), next: end}, nil
}

func nextCall(id string, offset int64) string {
	return next("output", "job", id, "offset", offset)
}

// errLimit ends the reading of an output.
var errLimit = errors.New("enough output")

// collect reads the output that exists now. It returns the offset of the output that follows what c has
// collected, and whether there is more.
func (t *Tools) collect(ctx context.Context, id string, o client.StreamOptions, c *collector) (next int64, cut bool, err error) {
	o.Stdout, o.Stderr, o.Gap, o.Stored = &streamWriter{collector: c}, &streamWriter{collector: c}, c.gap, true
	o.SkipRedrawn, o.Skipped = true, c.skip
	next, _, err = t.client.Stream(ctx, id, o)
	if err == nil {
		err = c.endLine()
	}
	if errors.Is(err, errLimit) {
		return c.end(), true, nil
	}
	return next, false, err
}

// collector stores the first or the last lines of an output, as a terminal shows them. Of a line that
// a program rewrites, such as a progress bar, it stores only the last state.
type collector struct {
	limit int           // of the size of all lines, in bytes
	last  bool          // store the last lines
	from  *streamWriter // of the current line

	at    int64  // offset of the next byte; with last, relative to the first one
	line  []byte // without an end so far
	begun int64  // offset of the first byte of line, relative to at
	lines []outputLine
	size  int
}

type outputLine struct {
	at, next int64 // offsets of the line, and of the line that follows
	text     string
}

// streamWriter writes the stdout or the stderr of a job to a collector. A line of one does not continue
// in a line of the other, such as a progress bar.
type streamWriter struct {
	*collector
	broken bool // the other stream has ended the current line
}

// Write adds output. It returns errLimit if the first lines have reached the limit.
func (w *streamWriter) Write(data []byte) (int, error) {
	c := w.collector
	if other := c.from; other != nil && other != w && len(c.line) > 0 {
		other.broken = true
		c.line = append(c.line, '\n')
		if err := c.endLine(); err != nil {
			return 0, err
		}
	}
	c.from = w
	for i, b := range data {
		if w.broken && b == '\n' && len(c.line) == 0 {
			c.at, w.broken = c.at+1, false
			c.lines[len(c.lines)-1].next = c.at
			continue
		}
		w.broken = false
		if bytes.HasSuffix(c.line, []byte("\r")) && b != '\n' && b != '\r' {
			c.line = c.line[:0]
		}
		c.line = append(c.line, b)
		c.at, c.begun = c.at+1, c.begun+1
		if n := len(c.lines) - 1; b == 'K' && n >= 0 && bytes.HasSuffix(c.line, []byte(textfmt.EraseAbove)) {
			c.begun, c.size, c.lines = c.at-c.lines[n].at, c.size-len(c.lines[n].text), c.lines[:n]
		}
		if b == '\n' || len(c.line) >= c.limit {
			if err := c.endLine(); err != nil {
				return i, err
			}
		}
	}
	return len(data), nil
}

// endLine stores the current line.
func (c *collector) endLine() error {
	if c.begun == 0 {
		return nil
	}
	text := terminalCodes().ReplaceAllString(strings.ToValidUTF8(string(c.line), "�"), "")
	text = textfmt.Lines(strings.ReplaceAll(text, "\r", ""))
	return c.add(outputLine{at: c.at - c.begun, next: c.at, text: text})
}

func (c *collector) add(line outputLine) error {
	if !c.last && len(c.lines) > 0 && c.size+len(line.text) > c.limit {
		return errLimit
	}
	c.lines, c.size = append(c.lines, line), c.size+len(line.text)
	for c.last && c.size > c.limit && len(c.lines) > 1 {
		c.size -= len(c.lines[0].text)
		c.lines = c.lines[1:]
	}
	c.line, c.begun = c.line[:0], 0
	return nil
}

// gap adds a line for output that no longer exists.
func (c *collector) gap(g client.Gap) error {
	if err := c.endLine(); err != nil {
		return err
	}
	from := c.at
	c.at += g.To - g.From
	return c.add(outputLine{at: from, next: c.at, text: g.Line()})
}

// skip counts bytes that were omitted from the current line.
func (c *collector) skip(bytes int64) { c.at, c.begun = c.at+bytes, c.begun+bytes }

// shorten removes lines from the end until their size is at most limit. One line remains.
func (c *collector) shorten(limit int) {
	for c.size > limit && len(c.lines) > 1 {
		c.size -= len(c.lines[len(c.lines)-1].text)
		c.lines = c.lines[:len(c.lines)-1]
	}
}

// end returns the offset after the stored lines.
func (c *collector) end() int64 {
	if len(c.lines) == 0 {
		return c.at
	}
	return c.lines[len(c.lines)-1].next
}

func (c *collector) text() string {
	var b strings.Builder
	for _, line := range c.lines {
		b.WriteString(line.text)
	}
	return b.String()
}

// terminalCodes matches codes for the colours and the cursor of a terminal. Only rc mcp needs it, so it
// is not compiled at the start of rc.
var terminalCodes = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`\x1b(\[[0-9;?]*[ -/]*[@-~]|\][^\x07\x1b]*(\x07|\x1b\\)|[()][0-9A-B]|[=>78])`)
})
