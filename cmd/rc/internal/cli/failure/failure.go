package failure

import (
	"errors"
	"math"
	"net/http"
	"slices"
	"strings"

	"rcd/client"
	"rcd/internal/text/textfmt"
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
	Text string
	Verb string // command whose help the message names; "": the one that runs
}

func (e *Usage) Error() string {
	// Text that ends with a suggested command gets no hint, which would look like part of that
	// command.
	if strings.Contains(e.Text, textfmt.Step) {
		return e.Text
	}
	return e.Text + "; " + e.hint()
}

func (e *Usage) hint() string { return "see: " + e.helpCommand() }

func (e *Usage) helpCommand() string { return strings.TrimSpace("rc "+e.Verb) + " --help" }

// State is an error that rc itself finds in the state of the cluster.
type State struct {
	Exit             int
	Code, Text, hint string
}

func (e *State) Error() string { return e.Text }

// NotFound means that a job, device or another named object does not exist.
func NotFound(text string) error {
	return &State{Exit: ExitNotFound, Code: wire.CodeNotFound, Text: text}
}

// Busy means that no device is free and the user does not want to wait.
func Busy(text string) error {
	return &State{Exit: exitBusy, Code: wire.CodeNoDevice, Text: text}
}

// CodeNotOwner is the code of a request that only the owner of a job can make.
const CodeNotOwner = "not_job_owner"

// Forbidden means that an object belongs to another submitter.
func Forbidden(text string) error {
	return &State{Exit: exitForbidden, Code: CodeNotOwner, Text: text, hint: Hints[exitForbidden]}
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
	Code    string `json:"code"`
	Message string `json:"message"` // one line
	Hint    string `json:"hint"`    // what to do next; "" if the message contains it
	// RetryAfter is in seconds; 0 if a retry would fail again or the time is
	// unknown.
	RetryAfter int64 `json:"retry_after"`
	// RequestID is the ID of a request for a change, "" for reads.
	RequestID string `json:"request_id"`
	// Steps is set just before r is encoded; see NextSteps.
	Steps []Step `json:"steps,omitempty"`
	// Next contains additional steps, each preceded by textfmt.Step. It preserves the steps of
	// Message and Hint after their markers have been removed.
	Next string `json:"-"`
	// suggested has general steps for this kind of error, which apply if there are no others.
	suggested string

	// Advice is how a job of rc run that has not started could start sooner.
	Advice []wire.Advice `json:"advice,omitempty"`
	// Warnings are those of rc run about its files and its results, and the messages of rc cp.
	Warnings []string `json:"warnings,omitempty"`

	Fetch *Fetched `json:"fetch,omitempty"` // of rc fetch and --fetch
	Push  *Pushed  `json:"push,omitempty"`  // of rc push

	Synced []SyncedCopy `json:"synced,omitempty"` // of rc volume sync
	Moved  []Moved      `json:"moved,omitempty"`  // of rc volume move

	Copy *Copied `json:"copy,omitempty"` // of rc cp
	*CopySummary
}

// Inline returns r prepared for encoding: the steps in Message, Hint and Warnings lose their
// markers and stay on the same line as the text before them.
func (r Result) Inline() Result {
	r.Message, r.Hint = textfmt.StepsInline(r.Message), textfmt.StepsInline(r.Hint)
	r.Warnings = slices.Clone(r.Warnings)
	for i, warning := range r.Warnings {
		r.Warnings[i] = textfmt.StepsInline(warning)
	}
	return r
}

// Codes that several commands use.
const (
	CodeInterrupted = "interrupted"
	CodeDeadline    = "deadline"
)

// Of returns an error in the form for programs.
func Of(err error) Result {
	r := describe(err)
	if usage, ok := errors.AsType[*Usage](err); ok {
		r.suggested = textfmt.Steps("Show the usage: " + usage.helpCommand())
	}
	r.suggested = suggested(err, r.Code) + r.suggested
	return r
}

// describe is Of without the suggested steps.
func describe(err error) Result {
	var (
		usage   *Usage
		state   *State
		outage  *client.OutageError
		refusal *client.APIError
	)
	seconds := func(f float64) int64 { return int64(math.Ceil(f)) }
	switch {
	case errors.As(err, &usage):
		return Result{Code: "usage", Message: usage.Text, Hint: usage.hint()}
	case errors.As(err, &state):
		return Result{Code: state.Code, Message: state.Text, Hint: state.hint}
	case errors.As(err, &outage):
		return Result{Code: outage.Code(), Message: outage.Message(), Hint: outage.Hint(),
			RetryAfter: seconds(outage.RetryAfter().Seconds()), RequestID: outage.RequestID}
	case errors.As(err, &refusal):
		hint := Hints[CodeOf(err)]
		if refusal.Node == "" {
			hint = "" // created by the client, with a hint in the message
		}
		return Result{Code: refusal.Code, Message: refusal.Message, Hint: hint,
			RetryAfter: seconds(refusal.RetryAfter.Seconds()), RequestID: refusal.RequestID}
	case errors.Is(err, client.ErrNotFound):
		return Result{Code: wire.CodeNotFound, Message: err.Error()}
	}
	return Result{Code: "failed", Message: err.Error()}
}

// Hints are the next steps after a rejection by a controller, by exit code.
var Hints = map[int]string{
	ExitNotFound:  "list the jobs with rc jobs and the devices with rc devices",
	exitForbidden: "check your submitter name and the role of your token with rc whoami",
	exitBusy:      "try again later",
}

// Text returns an error as one line, "code: message" if it has a code. It
// omits the context that wraps a rejection or an outage.
func Text(err error) string {
	var refusal *client.APIError
	var outage *client.OutageError
	var output *client.OutputError
	switch {
	case errors.As(err, &output):
		return output.Err.Error()
	case errors.As(err, &outage):
		return outage.Code() + ": " + outage.Message() + ". " + outage.Hint()
	case errors.As(err, &refusal):
		return refusal.Error()
	}
	return err.Error()
}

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
