package main

import (
	"fmt"
	"slices"
	"sync"

	"github.com/alecthomas/kong"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/text/suggest"
	"rcd/wire"
)

// resultFlag is the flag -o of commands that run a job or change something. They print one final object
// instead of messages.
type resultFlag struct {
	Output string `short:"o" default:"text" enum:"text,json" placeholder:"FORMAT" help:"Output format: text, or json to replace messages with one final object."`
}

// resultFormats is the enum of resultFlag.
const resultFormats = "text,json"

// copyFormats is the enum of rc cp, which has further formats for its summary.
const copyFormats = "text,table,wide,json,jsonl,yaml,name"

// hasFinalObject reports whether json, as the value of a flag -o, selects the final object.
func hasFinalObject(f *kong.Flag) bool {
	return f.Enum == resultFormats || f.Enum == runFormats || f.Enum == copyFormats
}

// outcome collects what the final object contains. A nil outcome means messages.
type outcome struct {
	// onStderr: stdout has the output of the job, or its ID.
	onStderr    bool
	job         func() *wire.Job     // the last known state of the job; nil, or returns nil, without one
	copy        *failure.Copied      // of rc cp; nil: nothing was copied
	copySummary *failure.CopySummary // set with copy
	pushed      *failure.Pushed      // nil: not rc push
	synced      []failure.SyncedCopy // of rc volume sync
	fetched     *failure.Fetched     // nil: nothing was fetched
	moved       []failure.Moved      // of rc volume move

	mu       sync.Mutex     // guards the fields below, because messages also come from the background
	result   failure.Result // the last message or error
	warnings []suggest.Message
	steps    []suggest.Step // of the warnings, and of a fetch's conflicts
	advice   []wire.Advice
}

// newOutcome returns the outcome of a command line that requests a final object, else nil.
func newOutcome(line *kong.Context) *outcome {
	for _, step := range line.Path {
		if f := step.Flag; f != nil && f.Name == "output" && hasFinalObject(f) && line.Value(step).String() == table.FormatJSON {
			return &outcome{}
		}
	}
	return nil
}

// set replaces the last message or error.
func (o *outcome) set(f failure.Result) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.result = f
}

// setHint replaces the hint of the last message. The steps of an earlier hint remain.
func (o *outcome) setHint(m suggest.Message) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.result.Next = slices.Concat(o.result.Hint.Steps, o.result.Next)
	o.result.Hint = cleaned(m)
}

// warn adds a warning and its steps, which later messages do not replace.
func (o *outcome) warn(m suggest.Message) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.warnings = append(o.warnings, cleaned(m))
	o.steps = append(o.steps, m.Steps...)
}

// addSteps adds steps, which later messages do not replace.
func (o *outcome) addSteps(steps []suggest.Step) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.steps = append(o.steps, steps...)
}

// cleaned escapes the hidden characters of a message. A step that has some can no longer run, so it
// becomes advice.
func cleaned(m suggest.Message) suggest.Message {
	clean := suggest.Text(human.Clean(m.Text))
	for _, step := range m.Steps {
		if line := human.Clean(step.String()); line != step.String() {
			step = suggest.Advice(line)
		}
		clean = clean.With(step)
	}
	return clean
}

// warn prints a warning, or adds it to the final object.
func (a *app) warn(m suggest.Message) {
	if a.outcome != nil {
		a.outcome.warn(m)
		return
	}
	a.sayAhead(m.Within("warning: ", ""))
}

// advise stores the advice for the job, which the final object has unless the job has started.
func (o *outcome) advise(advice []wire.Advice) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.advice = advice
}

// follow makes a job the subject of the final object.
func (a *app) follow(job func() *wire.Job) {
	if a.outcome != nil {
		a.outcome.job = job
	}
}

// done prints the result of a change to stdout, as a line or in the final object.
func (a *app) done(format string, args ...any) error {
	return a.doneWith(suggest.Textf(format, args...))
}

// doneWith is done for a message that can have steps.
func (a *app) doneWith(m suggest.Message) error {
	if a.outcome != nil {
		a.say(m)
		return nil
	}
	_, err := fmt.Fprintln(a.stdout, a.layOut(a.stdout, m))
	return err
}

// finish prints the final object, if there is one, and prepares the next. code is the exit code.
func (a *app) finish(code int) error {
	o := a.outcome
	if o == nil {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	f := o.result
	f.Warnings, o.result, o.warnings = o.warnings, failure.Result{}, nil
	f.Next = slices.Concat(f.Next, o.steps)
	o.steps = nil
	if f.Code == "" {
		f.Code = exitNames[code]
	}
	if o.job != nil && o.job() != nil {
		if describeIn(&f, o.job()); o.job().StartedAt == nil {
			f.Advice = o.advice
		}
	}
	if o.copy != nil {
		f.JobID, f.Copy, f.CopySummary = o.copySummary.JobID, o.copy, o.copySummary
	}
	f.Fetch = o.fetched
	f.Push = o.pushed
	f.Synced = o.synced
	f.Moved = o.moved
	w := a.stdout
	if o.onStderr || code != failure.ExitOK {
		w = a.stderr
	}
	return table.PrintJSON(w, a.encodable(f), false)
}

// exitNames are the codes of the final object for the exit codes of rc, if neither an error nor the job
// has one.
var exitNames = map[int]string{
	failure.ExitInterrupted: failure.CodeInterrupted, failure.ExitDeadline: failure.CodeDeadline, failure.ExitFailed: "failed", failure.ExitUnreachable: "unreachable",
}

// describeIn adds the state of a job. After its end, the code and the message are those of the job, unless
// there was an error.
func describeIn(f *failure.Result, job *wire.Job) {
	f.JobID, f.State, f.ExitCode, f.Signal, f.Origin = job.ID, job.State, job.ExitCode, job.Signal, job.Origin
	f.EarlierAttempts, f.Work = job.EarlierAttempts, job.Work
	f.CutShort, f.SetupFailed = job.CutShort, job.SetupFailed
	if !client.Terminal(job) {
		return
	}
	if f.Code == "" {
		f.Code = human.FirstOf(job.Code, job.State)
	}
	if f.Message.IsZero() {
		f.Message = suggest.Text(describe.EndText(job))
	}
}
