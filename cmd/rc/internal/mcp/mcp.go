package mcp

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/config"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
)

// Tools are the tools of rc mcp for one client. They can be called concurrently.
type Tools struct {
	ctx     context.Context // ends with the connection
	conf    config.Config
	Now     func() time.Time
	end     context.CancelCauseFunc
	client  *client.Client
	err     error // why no tool can work
	secrets secrets
	work    sync.WaitGroup

	mu        sync.Mutex
	orders    []*order             // oldest first
	downloads map[string]*download // by the arguments of the call, until one has returned its result
}

// New returns the tools, which end with ctx. The caller must close them.
func New(ctx context.Context, conf config.Config, now func() time.Time) *Tools {
	t := &Tools{conf: conf, Now: now, downloads: map[string]*download{}}
	t.ctx, t.end = context.WithCancelCause(ctx)
	t.client, t.err = conf.NewClient(client.Options{})
	return t
}

// Close releases the holds that end with the client, and waits for all background work.
func (t *Tools) Close() {
	t.end(job.ErrInterrupted)
	t.work.Wait()
	if t.client != nil {
		t.client.Close()
	}
}

// Answer is the result of a tool. Many clients show only these fields to the agent, and not the text
// of the result, so they are complete.
type Answer struct {
	Message     string `json:"message" jsonschema:"what has happened, what is still running, and the next call"`
	Output      string `json:"output,omitempty" jsonschema:"job logs"`
	Job         string `json:"job,omitempty" jsonschema:"ID of the job, hold or array"`
	State       string `json:"state,omitempty" jsonschema:"queued, assigned, running, succeeded, failed, killed or lost; an array can be cancelled"`
	Ended       bool   `json:"ended,omitempty" jsonschema:"whether the job has ended"`
	ExitCode    *int   `json:"exit_code,omitempty"`
	Origin      string `json:"origin,omitempty" jsonschema:"what ended an unsuccessful job: job, user, device, host or agent"`
	CutShort    bool   `json:"cut_short,omitempty" jsonschema:"the job exited after its time limit signal, so its work may be incomplete"`
	NextOffset  int64  `json:"next_offset,omitempty" jsonschema:"offset to continue reading from"`
	SetupFailed bool   `json:"setup_failed,omitempty" jsonschema:"setup failed, so the command never started"`

	// Code and Steps are only in the answer of a call that has failed.
	Code  string         `json:"code,omitempty" jsonschema:"error code"`
	Steps []failure.Step `json:"steps,omitempty" jsonschema:"next steps after an error: a shell command, a tool call or only a label"`

	lists   bool     // the message lists all jobs of the user
	picture *picture // follows the text; or nil
}

// text returns the answer for clients that show only text.
func (a *Answer) text() string { return strings.TrimSuffix(a.Message+"\n\n"+a.Output, "\n\n") }

// maxMessage limits the message of an answer, in bytes.
const maxMessage = 12_000

// Call calls a tool. It adds to the answer which other jobs of this client are running. progress
// receives what the tool waits for. Errors contain the next step.
func Call[In any](ctx context.Context, t *Tools, tool func(context.Context, In, func(string)) (*Answer, error), in In, progress func(string)) (*Answer, error) {
	// Hosts mask a job's secrets only in its stored logs, not in files or in other jobs' logs, so
	// mask every answer here.
	masked := t.secrets.mask.Text
	if t.err != nil {
		failed := errorFor(t.err, masked)
		failed.answer.Message = masked(advice(t.err, suggest.Text("Then restart this MCP server")))
		failed.answer.Steps = append(failed.answer.Steps, failure.Step{Label: "Then restart this MCP server"})
		return nil, failed
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := context.AfterFunc(t.ctx, func() { cancel(job.ErrInterrupted) })
	defer stop()
	a, err := tool(ctx, in, func(message string) { progress(masked(message)) })
	if err != nil {
		return nil, errorFor(err, masked)
	}
	a.Message, a.Output = textfmt.Lines(masked(a.Message)), masked(a.Output)
	if n := len(a.Message) - maxMessage; n > 0 {
		half := maxMessage / 2
		a.Message = fmt.Sprintf("%s\n[%d bytes omitted]\n%s", strings.ToValidUTF8(a.Message[:half], ""), n, strings.ToValidUTF8(a.Message[half+n:], ""))
	}
	if t.conf.FileErr != nil { // no agent sees the stderr of this server
		a.Message += "\nWarning: ignoring the configuration file: " + textfmt.Line(t.conf.FileErr.Error())
	}
	if others := t.others(ctx, a); others != "" {
		a.Message += "\n" + textfmt.Lines(others)
	}
	return a, nil
}

// statusStep is the step to suggest after an error about an object that does not exist.
var statusStep = callStep("List the devices and your jobs", "status")

// callError is the error of a call, with its structured form.
type callError struct{ answer Answer }

func (e *callError) Error() string { return e.answer.Message }

// errorFor returns the error that the client receives. masked hides the secrets in a text.
func errorFor(err error, masked func(string) string) *callError {
	f := failureOf(err)
	steps := failure.ForPrograms(f.NextSteps())
	for i, step := range steps {
		whole := fmt.Sprint(step.Label, " ", step.Command, " ", step.Arguments)
		if masked(whole) != whole { // a masked command would not work
			steps[i] = failure.Step{Label: masked(step.Label)}
		}
	}
	return &callError{Answer{Message: masked(advice(err)), Code: f.Code, Steps: steps}}
}

// failureOf is failure.Of, with the next steps for an agent.
func failureOf(err error) failure.Result {
	f := failure.Of(err)
	switch failure.CodeOf(err) {
	case failure.ExitUsage: // rc's --help describes the command line rather than the tools
		f.Hint, f.Next = suggest.Message{}, nil
	case failure.ExitNotFound:
		f.Hint, f.Next = suggest.Steps(statusStep), nil
	}
	return f
}

// advice returns the text of an error, with the next steps for an agent and then more sentences.
func advice(err error, more ...suggest.Message) string {
	f := failureOf(err)
	if !f.Hint.IsZero() {
		f.Message.Text = strings.TrimSuffix(f.Message.Text, ".")
	}
	return addSentences("", append([]suggest.Message{f.Message, f.Hint}, more...)...)
}

// cluster returns the access to jobs, whose events go to n. n may be nil.
func (t *Tools) cluster(n *notes) job.Cluster {
	c := job.Cluster{UnknownDirectory: true, Client: t.client, Config: t.conf, Now: t.Now}
	if n != nil {
		c.Events = n.record
	}
	return c
}

// track returns a tracker for a job of the user.
func (t *Tools) track(ctx context.Context, n *notes) *job.Tracker {
	r := t.cluster(n).Track(ctx, t.conf.Submitter)
	r.Detached = true // a job outlives the call
	r.Elsewhere, r.Tool = true, true
	return r
}

// notes contains what has happened to a job, for an answer. It is safe for concurrent use.
type notes struct {
	mu    sync.Mutex
	texts []suggest.Message
	// warnings are also in texts.
	warnings []suggest.Message
}

func (n *notes) record(e job.Event) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.texts = append(n.texts, job.MessageOf(e))
	if tip, ok := e.(job.Tip); ok {
		e = tip.Event
	}
	if note, ok := e.(job.PackageNote); ok {
		e = note.Event
	}
	switch e := e.(type) {
	case job.Warning:
		n.warnings = append(n.warnings, suggest.Message(e).Within("Warning: ", ""))
	case job.NoGPU, job.SlicesLeftOut, job.CopyNote:
		n.warnings = append(n.warnings, job.MessageOf(e).Within("Warning: ", ""))
	case job.VolumeNote:
		n.warnings = append(n.warnings, suggest.Text("Note: "+e.Text))
	}
}

// allWarnings returns the warnings and volume notes.
func (n *notes) allWarnings() []suggest.Message {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.warnings)
}

// warningLines returns allWarnings for the end of a message, each on a new line.
func (n *notes) warningLines() string { return newLines(n.allWarnings()...) }

func (n *notes) add(texts ...suggest.Message) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.texts = append(n.texts, texts...)
}

// sentences returns the notes as one line, which can end with steps.
func (n *notes) sentences() suggest.Message {
	n.mu.Lock()
	defer n.mu.Unlock()
	texts := slices.Clone(n.texts)
	for i := range len(texts) - 1 { // only the last note's steps are at the end
		texts[i] = suggest.Text(texts[i].String())
	}
	return suggest.Join(". ", texts...)
}

// explain adds why a tracker has given up to the notes, and returns them as the error. Other errors do
// not change.
func (n *notes) explain(err error) error {
	aborted, ok := errors.AsType[*job.Aborted](err)
	if !ok {
		return err
	}
	n.add(aborted.Messages...)
	return n.sentences().Err()
}

// WaitArgs is how long a call waits.
type WaitArgs struct {
	Wait int `json:"wait,omitempty" jsonschema:"Seconds to wait, at least 1. Default: 30. Many clients time out after 60 seconds."`
}

// defaultWait is well below the time limit of most clients, 60 s, because reading the output follows.
const defaultWait = 30 * time.Second

// duration returns the time to wait.
func (w WaitArgs) duration() time.Duration {
	if w.Wait <= 0 {
		return defaultWait
	}
	return min(time.Duration(w.Wait), 24*3600) * time.Second
}
