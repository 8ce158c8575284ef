package failure

import (
	"errors"
	"math"
	"net/http"
	"slices"
	"strings"

	"rcd/client"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/wire"
)

// Copied is the part of the final object that only rc cp has.
type Copied struct {
	Destination string  `json:"destination"`
	Files       int     `json:"files"`
	Bytes       int64   `json:"bytes"`
	Sent        int64   `json:"sent"` // the part of bytes that the destination did not have
	Unread      int     `json:"unread"`
	Seconds     float64 `json:"seconds"`
}

// CopySummary is the result of rc cp in the formats jsonl and yaml. The final object has these fields, too.
type CopySummary struct {
	DeviceID    string  `json:"device_id"` // "" for the path of a job
	JobID       string  `json:"job_id"`
	Hold        string  `json:"hold,omitempty"` // never set: a copy needs no hold
	Destination string  `json:"destination"`    // only the path
	Bytes       int64   `json:"bytes"`
	ResumedFrom int64   `json:"resumed_from"` // the part of bytes that the destination had already
	Seconds     float64 `json:"seconds"`
	SHA256      string  `json:"sha256"` // "" for a directory
}

// Usage is an error in the command line.
type Usage struct {
	Text  string
	Verb  string         // command whose help the message names; "": the one that runs
	Steps []suggest.Step // if there are none, the message names the help
}

// Misuse returns a message as a Usage error.
func Misuse(m suggest.Message) error { return &Usage{Text: m.Text, Steps: m.Steps} }

func (e *Usage) Error() string {
	if len(e.Steps) > 0 {
		return suggest.Text(e.Text).With(e.Steps...).String()
	}
	return e.Text + "; " + e.hint()
}

// NextSteps implements suggest.Stepper.
func (e *Usage) NextSteps() []suggest.Step { return e.Steps }

func (e *Usage) hint() string { return "see: " + e.help().Command() }

func (e *Usage) help() suggest.Step {
	return suggest.RC("Show the usage", append(strings.Fields(e.Verb), "--help")...)
}

// State is an error that rc itself finds in the state of the cluster.
type State struct {
	Exit       int
	Code, Text string
	Steps      []suggest.Step
}

func (e *State) Error() string { return suggest.Text(e.Text).With(e.Steps...).String() }

// NextSteps implements suggest.Stepper.
func (e *State) NextSteps() []suggest.Step { return e.Steps }

// Refusal returns a message as a State error.
func Refusal(exit int, code string, m suggest.Message) error {
	return &State{Exit: exit, Code: code, Text: m.Text, Steps: m.Steps}
}

// NotFound means that a job, device or another named object does not exist.
func NotFound(text string, steps ...suggest.Step) error {
	return Refusal(ExitNotFound, wire.CodeNotFound, suggest.Text(text).With(steps...))
}

// Busy means that no device is free and the user does not want to wait.
func Busy(text string, steps ...suggest.Step) error {
	return Refusal(exitBusy, wire.CodeNoDevice, suggest.Text(text).With(steps...))
}

// CodeNotOwner is the code of a request that only the owner of a job can make.
const CodeNotOwner = "not_job_owner"

// Forbidden means that an object belongs to another submitter. It also suggests rc whoami.
func Forbidden(text string, next ...suggest.Step) error {
	return Refusal(exitForbidden, CodeNotOwner, suggest.Text(text).With(next...).With(steps.ShowSelf))
}

// Result is an error, or the result of a job or a change, as one line of JSON. With -o json and -o jsonl,
// rc prints errors to stderr.
type Result struct {
	// The fields of the job, if there is one, are those of the API.
	JobID    string `json:"job_id,omitempty"`
	ArrayID  string `json:"array_id,omitempty"` // in place of JobID
	State    string `json:"state,omitempty"`
	ExitCode *int   `json:"exit_code,omitempty"`
	Signal   string `json:"signal,omitempty"`
	Origin   string `json:"origin,omitempty"`
	CutShort bool   `json:"cut_short,omitempty"`
	// SetupFailed: ExitCode is that of the set-up, and the program has never started.
	SetupFailed bool `json:"setup_failed,omitempty"`
	// EarlierAttempts are those of a job that was retried.
	EarlierAttempts []wire.Attempt `json:"earlier_attempts,omitempty"`
	// Work has the state of the results of a job with a directory, and its notes.
	Work *wire.Work `json:"work,omitempty"`

	// Code is how the job ended, or that of an error: from the controllers, or usage, interrupted,
	// deadline or failed. "" means success.
	Code    string          `json:"code"`
	Message suggest.Message `json:"message"` // one line
	Hint    suggest.Message `json:"hint"`    // what to do next; "" if the message contains it
	// RetryAfter is in seconds; 0 if a retry would fail again or the time is
	// unknown.
	RetryAfter int64 `json:"retry_after"`
	// RequestID is the ID of a request for a change, "" for reads.
	RequestID string `json:"request_id"`
	// Steps is set just before r is encoded; see NextSteps and ForPrograms.
	Steps []Step `json:"steps,omitempty"`
	// Next contains further steps for programs, such as those of the warnings.
	Next []suggest.Step `json:"-"`

	// Advice is how a job of rc run that has not started could start sooner.
	Advice []wire.Advice `json:"advice,omitempty"`
	// Warnings are those of rc run about its files and its results, and the messages of rc cp.
	Warnings []suggest.Message `json:"warnings,omitempty"`

	Fetch *Fetched `json:"fetch,omitempty"` // of rc fetch and --fetch
	Push  *Pushed  `json:"push,omitempty"`  // of rc push

	Synced []SyncedCopy `json:"synced,omitempty"` // of rc volume sync
	Moved  []Moved      `json:"moved,omitempty"`  // of rc volume move

	Copy *Copied `json:"copy,omitempty"` // of rc cp
	*CopySummary
}

// NextSteps returns the steps of Message and Hint, followed by Next.
func (r Result) NextSteps() []suggest.Step {
	return slices.Concat(r.Message.Steps, r.Hint.Steps, r.Next)
}

// Codes that several commands use.
const (
	CodeInterrupted = "interrupted"
	CodeDeadline    = "deadline"
)

// Of returns an error in the form for programs.
func Of(err error) Result {
	var (
		usage   *Usage
		state   *State
		outage  *client.OutageError
		refusal *client.APIError
	)
	seconds := func(f float64) int64 { return int64(math.Ceil(f)) }
	whole := suggest.Of(err)
	switch {
	case errors.As(err, &usage):
		return Result{Code: "usage", Message: suggest.Text(usage.Text).With(whole.Steps...), Hint: suggest.Text(usage.hint()),
			Next: []suggest.Step{usage.help()}}
	case errors.As(err, &state):
		return Result{Code: state.Code, Message: suggest.Text(state.Text).With(whole.Steps...)}
	case errors.As(err, &outage):
		return Result{Code: outage.Code(), Message: suggest.Text(outage.Message()), Hint: suggest.Text(outage.Hint()), Next: whole.Steps,
			RetryAfter: seconds(outage.RetryAfter().Seconds()), RequestID: outage.RequestID}
	case errors.As(err, &refusal):
		return Result{Code: refusal.Code, Message: Rejection(refusal).With(whole.Steps...),
			RetryAfter: seconds(refusal.RetryAfter.Seconds()), RequestID: refusal.RequestID}
	case errors.Is(err, client.ErrNotFound):
		return Result{Code: wire.CodeNotFound, Message: whole}
	}
	return Result{Code: "failed", Message: whole}
}

// Rejection returns the message of a rejection, without its code.
func Rejection(e *client.APIError) suggest.Message { return suggest.Detach(e.Message, e.Steps) }

// Message returns an error for people, as "code: message" if it has a code. It omits the context
// that wraps a rejection or an outage.
func Message(err error) suggest.Message {
	var refusal *client.APIError
	var outage *client.OutageError
	var output *client.OutputError
	switch {
	case errors.As(err, &output):
		return suggest.Of(output.Err)
	case errors.As(err, &outage):
		return suggest.Text(outage.Code() + ": " + outage.Message() + ". " + outage.Hint())
	case errors.As(err, &refusal):
		return suggest.Of(refusal).With(suggest.Of(err).Steps...)
	}
	return suggest.Of(err)
}

// Text is Message as a string, with any steps at its end.
func Text(err error) string { return Message(err).String() }

// Codes of package fsm, which rc does not import.
const (
	CodeNoMatch       = "no_matching_device"
	CodeKeyReused     = "idempotency_key_reused"
	CodeNotReleasable = "not_releasable"
)

// notFoundCodes are codes for requests that name an object that does not exist.
var notFoundCodes = map[string]bool{
	"unknown_device": true, CodeNoMatch: true, "unknown_setting": true, "device_not_found": true,
}

// HasCode reports whether err is a rejection with one of these codes.
func HasCode(err error, codes ...string) bool {
	refusal, ok := errors.AsType[*client.APIError](err)
	return ok && slices.Contains(codes, refusal.Code)
}

// IsOverload reports whether a call has given up because the cluster is overloaded.
func IsOverload(err error) bool { return err != nil && Of(err).Code == wire.CodeOverloaded }

// CodeOf returns the exit code of an error.
func CodeOf(err error) int {
	var (
		code    Exit
		usage   *Usage
		state   *State
		refusal *client.APIError
	)
	switch {
	case err == nil:
		return ExitOK
	case errors.As(err, &code):
		return int(code)
	case errors.As(err, &usage):
		return ExitUsage
	case errors.As(err, &state):
		return state.Exit
	case errors.Is(err, client.ErrNotFound), errors.Is(err, client.ErrHoldEnded):
		return ExitNotFound
	case errors.Is(err, client.ErrNoDevice), errors.Is(err, client.ErrHoldWaiting):
		return exitBusy
	case errors.Is(err, client.ErrUnreachable):
		return ExitUnreachable
	case errors.Is(err, client.ErrForbidden):
		return exitForbidden
	case !errors.As(err, &refusal):
		return ExitFailed
	case notFoundCodes[refusal.Code]:
		return ExitNotFound
	}
	switch refusal.Status {
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity:
		return ExitUsage
	case http.StatusTooManyRequests:
		return exitBusy
	case http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return ExitUnreachable
	}
	return ExitFailed
}

// CheckSaved returns an error unless the controllers have a version of rc save of a job. It names no job, so that
// the members of an array have the same.
func CheckSaved(job *wire.Job) error {
	if job.Work == nil || job.Work.Saved == nil {
		return NotFound("the cluster has no rc save snapshot of the job; omit --saved for its last results")
	}
	return nil
}
