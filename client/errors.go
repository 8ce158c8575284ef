package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"rcd/internal/net/pki"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/internal/version"
	"rcd/model"
	"rcd/wire"
)

// Sentinel errors, for use with errors.Is. An APIError matches the one for its code.
var (
	// ErrNoDevice: no device is free. Only Submit with NoWait returns it.
	ErrNoDevice = errors.New("no device available")

	// ErrNotCancellable: the job has already ended, or its state has changed since the caller read
	// it. It may still be running.
	ErrNotCancellable = errors.New("job not cancellable")

	// ErrJobEnded: a heartbeat was sent for a job or hold that has ended.
	ErrJobEnded = errors.New("job has ended")

	// ErrNotFound: no such job, device or controller.
	ErrNotFound = errors.New("not found")

	// ErrForbidden: the token is missing, unknown or has the wrong role, the job belongs to
	// another submitter, or a group or a hard limit forbids it.
	ErrForbidden = errors.New("not allowed")

	// ErrUnreachable means that no controller served the request. OutageError.Code gives the
	// reason, such as overloaded, and OutageError.Unknown reports whether a change may have taken
	// effect.
	ErrUnreachable = errors.New("no controller responds")

	// ErrOutputMissing: Logs has copied the output that exists, but part of it is missing.
	ErrOutputMissing = errors.New("part of the output is missing; see the lines that start with [rc:")

	// ErrHoldEnded: the hold for a job has ended or is ending. ErrHoldWaiting: it is still queued
	// and has no device.
	ErrHoldEnded   = errors.New("hold has ended")
	ErrHoldWaiting = errors.New("hold is still queued")
)

// APIError is a request that a controller rejected. It changed nothing.
type APIError struct {
	Status  int    // HTTP; 0 if it came inside a stream
	Code    string // for programs, never empty
	Message string // for people; it ends with Steps
	// Steps are the commands to run next, the recommended one first. Older controllers send none.
	Steps []wire.Step
	Node  string // controller that rejected the request
	// RetryAfter is the time to wait before a retry, if the controller sent one.
	RetryAfter time.Duration
	// RequestID is the ID of the rejected request, "" for reads.
	RequestID string
	// Replaying is true if the cause is a controller that is replaying its Raft log.
	Replaying bool
	// UserPaused is true if a no-wait job got no device because of its submitter's unfetched results.
	UserPaused bool
	// ShortJobsOnly is true if a no-wait job got no device because the free GPUs require a time limit.
	ShortJobsOnly bool
}

// Error returns "code: message".
func (e *APIError) Error() string {
	if e.Message == "" {
		return e.Code
	}
	return e.Code + ": " + e.Message
}

// NextSteps returns e.Steps.
func (e *APIError) NextSteps() []wire.Step { return e.Steps }

// newAPIError returns an error that this package has found itself.
func newAPIError(status int, code string, m suggest.Message) *APIError {
	return &APIError{Status: status, Code: code, Message: m.String(), Steps: m.Steps}
}

// Is reports whether the error matches a sentinel error of this package.
func (e *APIError) Is(target error) bool {
	switch target {
	case ErrNoDevice:
		return e.Code == wire.CodeNoDevice
	case ErrNotCancellable:
		return e.Code == codeNotCancellable
	case ErrJobEnded:
		return e.Code == wire.CodeJobEnded
	case ErrNotFound:
		return e.Status == http.StatusNotFound && e.Code != codeUnknownRoute || e.Code == wire.CodeNotFound
	case ErrForbidden:
		return e.Status == http.StatusUnauthorized || e.Status == http.StatusForbidden
	case ErrHoldEnded:
		return e.Code == codeHoldEnded
	case ErrHoldWaiting:
		return e.Code == codeHoldWaiting
	case ErrBundleNoRoom:
		return e.Code == wire.CodeBundleTooLarge || e.Code == wire.CodeBundleShareUsed || e.Code == wire.CodeDiskFull
	case ErrBundleMissing:
		return e.Code == wire.CodeBundleMissing
	case ErrBundleLost:
		return e.Code == wire.CodeBundleLost
	case ErrUploadNotWanted:
		return e.Code == wire.CodeUploadNotWanted
	case ErrResultsChanged:
		return e.Code == wire.CodeResultsChanged
	}
	return false
}

// Codes of package fsm, which this package must not import.
const (
	codeNotCancellable = "not_cancellable"
	codeHoldEnded      = "hold_ended"
	codeHoldWaiting    = "hold_waiting"
)

// codeUnknownRoute is the code for a request that the controller does not support. It does not mean
// that an object was not found.
const codeUnknownRoute = "http_404"

// UploadError means that a proxy forwards the output of a job, but rejects the input.
type UploadError struct {
	Address string
	Status  int // HTTP
}

// Error returns the error and what to do.
func (e *UploadError) Error() string {
	return fmt.Sprintf("the proxy at %s rejects input for the job with HTTP %d; check its log, or configure it to forward upgrades to %s",
		e.Address, e.Status, wire.StreamProtocol)
}

// Failure is the error of one node.
type Failure struct {
	Address string // as configured
	Err     error  // an *APIError if the node responded that it cannot serve the request
}

// describe returns the address and its failure. It omits the node's steps, because an outage has its own.
func (f Failure) describe() string {
	why := Why(f.Err)
	if refusal, ok := errors.AsType[*APIError](f.Err); ok {
		why = suggest.Detach(why, refusal.Steps).Text
	}
	return f.Address + ": " + why
}

// OutageError means that no controller served the request within the retry timeout. It matches
// ErrUnreachable.
type OutageError struct {
	Waited time.Duration
	// Failures contains the last failure of each node, in the order of the configuration.
	Failures []Failure
	// Unknown is true if a change may have taken effect: a node received the request but did not
	// respond.
	Unknown bool
	// RequestID is the ID for a retry, "" for reads.
	RequestID string
	// cause is the error of the caller's context if it ended the call.
	cause error
	// pinned: the client has a pin, as with a login.
	pinned bool
}

// codeUnreachable means that no node responded at all.
const codeUnreachable = "unreachable"

// Code returns outcome_unknown if the change may have taken effect. Otherwise it returns the error
// code of a controller that responded, or "unreachable" if none did. If the controllers returned
// different codes, overloaded takes precedence, and halted is used only if there is no other.
// It is controller_too_old if all controllers that responded are older than the previous release.
func (e *OutageError) Code() string {
	if e.Unknown {
		return wire.CodeOutcomeUnknown
	}
	if slices.ContainsFunc(e.Failures, func(f Failure) bool { return classify(f.Err) == overloaded }) {
		return wire.CodeOverloaded
	}
	code := codeUnreachable
	if slices.ContainsFunc(e.Failures, func(f Failure) bool { return isTooOld(f.Err) }) {
		code = codeTooOld
	}
	for _, f := range e.Failures {
		if refusal, ok := errors.AsType[*APIError](f.Err); ok {
			if code = refusal.Code; code != wire.CodeHalted {
				break
			}
		}
	}
	return code
}

// Error returns several lines: the error, each address with its failure, and what to do next.
func (e *OutageError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s\n", e.Code(), e.what())
	for _, f := range e.Failures {
		fmt.Fprintf(&b, "  %s\n", f.describe())
	}
	return b.String() + e.Hint()
}

// Message returns one line: the error, and each address with its failure.
func (e *OutageError) Message() string {
	if len(e.Failures) == 0 {
		return e.what()
	}
	return e.what() + " (" + listed(e.Failures) + ")"
}

// listed returns each address with its failure, in one line.
func listed(failures []Failure) string {
	var nodes []string
	for _, f := range failures {
		nodes = append(nodes, f.describe())
	}
	return strings.Join(nodes, "; ")
}

func (e *OutageError) what() string {
	if e.remedy() != "" {
		return "no controller can be used"
	}
	if e.Replaying() {
		return "a controller is still replaying its log; retried for " + short(e.Waited)
	}
	if host := absentHost(e.Failures); host != "" {
		return "host " + host + " is not connected; retried for " + short(e.Waited)
	}
	switch e.Code() {
	case codeTooOld:
		return "no controller can be used"
	case wire.CodeNotInCluster:
		return "no responding controller belongs to a cluster"
	case wire.CodeHalted:
		return "all responding controllers have halted"
	case wire.CodeNoLeader:
		return "the cluster has no leader; retried for " + short(e.Waited)
	case wire.CodeOverloaded:
		return "the cluster is overloaded; retried for " + short(e.Waited)
	}
	return "no controller responded within " + short(e.Waited)
}

// hostNotConnected matches the error for attaching to a job whose host is disconnected. The message
// must be parsed, because its code is the generic not_ready.
var hostNotConnected = regexp.MustCompile(`^host (\S+) of \S+ is not connected to the leader`)

// absentHost returns the name of the disconnected host that made a request fail although the
// controllers are working, or "" if there is none.
func absentHost(failures []Failure) string {
	for _, f := range failures {
		if refusal, ok := errors.AsType[*APIError](f.Err); ok && refusal.Code == wire.CodeNotReady {
			if match := hostNotConnected.FindStringSubmatch(refusal.Message); match != nil {
				return match[1]
			}
		}
	}
	return ""
}

// Hint returns what to do next, in one line.
func (e *OutageError) Hint() string {
	if absentHost(e.Failures) != "" && !e.Unknown {
		return "Try again when the host is back. Show its state: rc hosts"
	}
	if e.Replaying() {
		return "Running jobs continue. Try again later. Show the progress: rc status"
	}
	switch e.Code() {
	case wire.CodeOutcomeUnknown:
		again := ""
		if e.RequestID != "" {
			again = ", or retry with the same request ID " + e.RequestID
		}
		return "The request may have taken effect. Check before you retry" + again + "."
	case codeTooOld:
		return upgradeHint
	case codeUnreachable:
		if remedy := e.remedy(); remedy != "" {
			return remedy
		}
		return e.unreachableHint()
	case wire.CodeOverloaded:
		return "Try again later. Show the cause: rc status"
	case wire.CodeNotInCluster:
		return "If the cluster has other controllers, add them to RC_CONTROLLER. Show why this one has not joined: rc raft status --node ID"
	case wire.CodeHalted:
		return "Add the other controllers to RC_CONTROLLER. Show their state: rc raft peers"
	}
	return "A quorum of the controllers must be running and connected. Show their state: rc raft peers"
}

// NextSteps returns the command that helps after the outage. If no controller responds, no rc command
// would work, so the only step is the advice of Hint.
func (e *OutageError) NextSteps() []wire.Step { return []wire.Step{e.nextStep()} }

func (e *OutageError) nextStep() wire.Step {
	if absentHost(e.Failures) != "" && !e.Unknown {
		return steps.ListHosts
	}
	if e.Replaying() {
		return steps.ShowReplay
	}
	switch e.Code() {
	case wire.CodeOutcomeUnknown:
		return steps.CheckOwnJobs
	case wire.CodeOverloaded:
		return steps.ShowLoad
	case wire.CodeNotReady, wire.CodeNotInCluster, wire.CodeDiskFull:
		return steps.ShowStatus
	case wire.CodeNoLeader, wire.CodeHalted:
		return steps.ShowPeers
	}
	return suggest.Advice(e.Hint())
}

// upgradeHint says what to do about a controller that is too old.
const upgradeHint = "Use an rc of the cluster's version, or ask an administrator to " + version.UpgradeStep + ". Show the versions: rc version"

// unreachableHint returns what to do if no node has responded. A controller that cannot start logs its repair.
func (e *OutageError) unreachableHint() string {
	const showLog = "sudo journalctl -u rcd-serve -n 40 -o cat"
	isSocket := func(f Failure) bool { return strings.HasPrefix(f.Address, "unix:") }
	switch {
	case slices.ContainsFunc(e.Failures, isSocket):
		return "Check that the controller on this machine is running (rcd serve). If it does not start, its log explains the cause and the fix: " + showLog
	case e.pinned:
		return "Check that the controllers are running. If one does not start, the log on its machine explains the cause and the fix: " + showLog +
			"; if its address has changed, rc status there shows the new one for RC_CONTROLLER or for: rc login HOST:PORT"
	}
	return "Check that the controllers are running (rcd serve) and that RC_CONTROLLER contains their addresses."
}

// remedy returns what to do if a retry cannot help, else "".
func (e *OutageError) remedy() (remedy string) {
	for _, f := range e.Failures {
		if remedy = remedyFor(f.Err); remedy == "" {
			return ""
		}
	}
	return remedy
}

// remedyFor returns what to do about a failure that a retry cannot change, or "" for others.
func remedyFor(err error) string {
	var unknown *tls.CertificateVerificationError
	switch {
	case isTooOld(err):
		return upgradeHint
	case errors.Is(err, pki.ErrNotMember):
		return "Check the addresses in RC_CONTROLLER, or ask an administrator for a join code and run rc login with it."
	case errors.As(err, &unknown):
		return "Ask an administrator for a join code and run rc login with it, or set RC_CA_PIN to the output of rc ca --pin."
	case errors.Is(err, fs.ErrPermission):
		return "Only root and the user of the controller can use its socket. Use sudo, or run rc login with a join code."
	}
	return ""
}

// Replaying reports whether Code is no_leader because a controller is replaying its Raft log. Such
// an outage ends without an operator's help.
func (e *OutageError) Replaying() bool {
	return e.Code() == wire.CodeNoLeader && slices.ContainsFunc(e.Failures, func(f Failure) bool {
		refusal, ok := errors.AsType[*APIError](f.Err)
		return ok && refusal.Replaying
	})
}

// StaleHelps reports whether the call was a read that could succeed with Options.Stale.
func (e *OutageError) StaleHelps() bool { return e.RequestID == "" && staleHelps(e.Failures) }

// RetryAfter returns the longest APIError.RetryAfter of the failures.
func (e *OutageError) RetryAfter() time.Duration {
	var longest time.Duration
	for _, f := range e.Failures {
		if refusal, ok := errors.AsType[*APIError](f.Err); ok {
			longest = max(longest, refusal.RetryAfter)
		}
	}
	return longest
}

// Is reports whether target is ErrUnreachable.
func (e *OutageError) Is(target error) bool { return target == ErrUnreachable }

// Unwrap returns the error of the caller's context if it ended the call.
func (e *OutageError) Unwrap() error { return e.cause }

// timeoutError means that a node did not respond in time.
type timeoutError struct{ after time.Duration }

func (e *timeoutError) Error() string { return "no response within " + short(e.after) }

// invalidResponseError is an incomplete response, or one that is not from a controller.
type invalidResponseError struct {
	status int // HTTP
	what   string
}

func (e *invalidResponseError) Error() string { return e.what }

// Why returns a short description of a network error, without the addresses and prefixes of Go's
// error messages.
func Why(err error) string {
	var (
		dns     *net.DNSError
		network net.Error
	)
	if request, ok := errors.AsType[*url.Error](err); ok {
		err = request.Err // the text contains the URL
	}
	switch {
	case err == nil:
		return "not asked"
	case errors.Is(err, errnoRefused):
		return "connection refused"
	case errors.Is(err, errnoReset), errors.Is(err, errnoBroken):
		return "connection reset"
	case errors.Is(err, fs.ErrPermission):
		return "permission denied"
	case errors.Is(err, fs.ErrNotExist):
		return "the socket does not exist"
	case errors.Is(err, errnoNoHost), errors.Is(err, errnoNoNetwork):
		return "no route to the host"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return "connection closed without a response"
	case errors.As(err, &dns):
		return "cannot resolve host name " + dns.Name
	case errors.Is(err, context.Canceled):
		return "cancelled"
	case errors.As(err, &network) && network.Timeout():
		return "no connection within " + short(connectTimeout)
	}
	text := err.Error()
	line, _, _ := strings.Cut(text, "\n")
	return line
}

// short prints a duration with two or three digits: 300ms, 1.2s, 5m.
func short(d time.Duration) string {
	switch {
	case d < time.Second:
		return d.Round(10 * time.Millisecond).String()
	case d < time.Minute:
		return d.Round(100 * time.Millisecond).String()
	}
	return model.FormatDuration(d.Round(time.Second))
}
