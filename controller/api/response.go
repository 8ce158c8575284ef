package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"
	"time"

	"rcd/controller/api/peer"
	"rcd/fsm/command"
	"rcd/internal/net/progress"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/raftnode"
	"rcd/wire"
)

// trackedWriter records whether a part of the response was written.
type trackedWriter struct {
	http.ResponseWriter
	started bool
	// limited is the request's context while its handler runs. It is nil if the route is exempt
	// from the limits on concurrent reads.
	limited context.Context
}

// WriteHeader writes the header and records that the response has started, unless it only signals progress.
func (a *trackedWriter) WriteHeader(status int) {
	a.started = a.started || status != http.StatusProcessing
	a.ResponseWriter.WriteHeader(status)
}

// Write writes p and records that the response has started.
func (a *trackedWriter) Write(p []byte) (int, error) {
	a.started = true
	return a.ResponseWriter.Write(p)
}

// Unwrap gives an http.ResponseController access to flushing, hijacking and deadlines.
func (a *trackedWriter) Unwrap() http.ResponseWriter { return a.ResponseWriter }

func responseStarted(w http.ResponseWriter) bool {
	a, ok := w.(*trackedWriter)
	return ok && a.started
}

// reply is a complete response that was not written yet: the status, the value of its JSON body
// (nil for none), and the index and leader that it reflects.
type reply struct {
	status int
	body   any
	index  uint64
	leader string

	warnings []string // see wire.HeaderWarning

	contentType string // with raw: a response of the leader, forwarded unchanged
	raw         []byte

	deadline time.Duration // to write each answerPiece; 0: answerDeadline
}

// send writes a reply. If the route limits concurrent reads, send encodes the body while holding a
// limiter slot, and releases the slot before writing to the client. If send returns an error, it
// has written nothing.
func (s *server) send(w http.ResponseWriter, rep reply) error {
	ctx := limitedContext(w)
	if rep.body != nil {
		if err := takeSlot(ctx); err != nil {
			return err
		}
	}
	parts, contentType, err := rep.encode(ctx)
	if err != nil {
		return err
	}
	rep.body = nil // otherwise a slow reader would keep the body and its view in memory
	if rep.index > 0 {
		w.Header().Set(wire.HeaderIndex, strconv.FormatUint(rep.index, 10))
	}
	if rep.leader != "" {
		w.Header().Set(wire.HeaderLeader, rep.leader)
	}
	for _, warning := range rep.warnings {
		w.Header().Add(wire.HeaderWarning, warning)
	}
	if contentType != "" {
		w.Header().Set("Content-Type", contentType)
	}
	// Set here because a forwarded response of the leader does not have this header.
	if _, decided := w.Header()["Retry-After"]; !decided && (rep.status == http.StatusServiceUnavailable || rep.status == http.StatusTooManyRequests) {
		w.Header().Set("Retry-After", "1")
	}
	length := 0
	for _, part := range parts {
		length += len(part)
	}
	releaseSlot(ctx, length)
	w.Header().Set("Content-Length", strconv.Itoa(length))
	control := http.NewResponseController(w)
	out := progress.Writer{W: w, Piece: answerPiece, Renew: func() error {
		_ = control.SetWriteDeadline(time.Now().Add(cmp.Or(rep.deadline, answerDeadline))) // not supported by recorders in tests
		return nil
	}}
	_ = out.Renew() // there may be no body
	w.WriteHeader(rep.status)
	for _, part := range parts {
		if _, err = out.Write(part); err != nil {
			break
		}
	}
	_ = control.Flush()
	_ = control.SetWriteDeadline(time.Time{})
	if err != nil {
		s.Logger.Debug("response not delivered", "err", err)
	}
	return nil // the client is gone, so no response can report the error
}

// fail sends an error response. An error that is not a refusal is reported as a failure of this
// controller.
func (s *server) fail(w http.ResponseWriter, r *http.Request, err error) {
	if responseStarted(w) {
		s.Logger.Debug("response aborted", "method", r.Method, "path", r.URL.Path, "err", err)
		panic(http.ErrAbortHandler) // so that the client does not take it for complete
	}
	// Always respond, because net/http sends status 200 for a handler that returns without a
	// response.
	var refused *refusal
	switch {
	case errors.As(err, &refused):
	case errors.Is(err, raftnode.ErrOverloaded):
		refused = errOverloaded
	case errors.Is(err, raftnode.ErrNotReady), errors.Is(err, raftnode.ErrNoLeader):
		refused = errNoLeader // a restarted controller has no state until a leader commits its log
	default:
		level := slog.LevelError
		if errors.Is(err, context.Canceled) && r.Context().Err() != nil { // the client has left
			level = slog.LevelDebug
		}
		s.Logger.Log(r.Context(), level, "request failed", "method", r.Method, "path", r.URL.Path, "err", err)
		refused = refuse(wire.CodeStoreError,
			"controller %s failed to process the request (%v); retry on another controller", s.NodeID, err)
	}
	if refused == errNoLeader {
		err = cmp.Or(s.ifReplaying(wire.CodeNoLeader), err)
	}
	replay, replaying := errors.AsType[replayError](err)
	if replaying {
		refused = replay.refusal
	}
	if refused.status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", "Bearer")
		w.Header().Set("Connection", "close") // so that each guess costs a connection
	}
	body := refused.body()
	body.Replaying = replaying
	if s.isCall(r) {
		_ = s.sendCallError(w, r, refused.status, body)
		return
	}
	_ = s.send(w, reply{status: refused.status, body: body})
}

// Messages that several routes use.
const (
	msgNoLeader = "the cluster has no leader, so nothing was changed; try again in a few seconds, " +
		"and if this continues, check that a quorum of the controllers is running and connected"
	msgOutcomeUnknown = "the leader failed during the request, so the change may have happened; " +
		"retry with the same Idempotency-Key, so that it is applied only once"
	msgOverloaded = "the controller is overloaded and changed nothing; try again in a few seconds"
)

// refusal is an error response: a status, a code for programs, and a message for people with the
// next steps.
type refusal struct {
	status        int
	code          string
	message       string // without the steps
	steps         []suggest.Step
	userPaused    bool // see wire.Error
	shortJobsOnly bool // see wire.Error
}

func (r *refusal) Error() string { return r.code + ": " + r.explanation().String() }

func (r *refusal) explanation() suggest.Message { return suggest.Text(r.message).With(r.steps...) }

// with returns a copy of r with the commands that the caller can run next. Each must run unchanged,
// so a command with a placeholder belongs in the message.
func (r *refusal) with(next ...suggest.Step) *refusal {
	extended := *r
	extended.steps = r.explanation().With(next...).Steps
	return &extended
}

// body returns r as it is sent. The message ends with the steps, for clients that show only the message.
func (r *refusal) body() wire.Error {
	return wire.Error{Code: r.code, Message: r.explanation().String(), Steps: r.steps, UserPaused: r.userPaused, ShortJobsOnly: r.shortJobsOnly}
}

// forwardedRefusal reverses body, for an error from another controller.
func forwardedRefusal(status int, code, message string, next []wire.Step) *refusal {
	m := suggest.Detach(message, next)
	return &refusal{status: status, code: code, message: m.Text, steps: m.Steps}
}

// refuseWith is like refuse, for a message that has its steps.
func refuseWith(code string, m suggest.Message) *refusal {
	return refuse(code, "%s", m.Text).with(m.Steps...)
}

func refuse(code, format string, args ...any) *refusal {
	return &refusal{status: statusOf(code), code: code, message: fmt.Sprintf(format, args...)}
}

func badRequest(format string, args ...any) *refusal {
	return refuse(wire.CodeBadRequest, format, args...)
}

var (
	errNoLeader       = refuse(wire.CodeNoLeader, msgNoLeader).with(steps.ShowPeers)
	errOutcomeUnknown = refuse(wire.CodeOutcomeUnknown, msgOutcomeUnknown).with(steps.CheckOwnJobs)
	errOverloaded     = refuse(wire.CodeOverloaded, msgOverloaded).with(steps.ShowLoad)
	errClientGone     = refuse(wire.CodeOverloaded,
		"the client closed the connection before this controller read the request, so nothing was changed; send it again").with(steps.ShowLoad)
)

// noLeader returns the refusal for a request that found no leader in time. Nothing was changed. A
// controller that is not in a cluster reports that instead.
func (s *server) noLeader(ctx context.Context) error {
	status := s.backend.RaftStatus(ctx)
	if status.Waiting != "" {
		return refuse(wire.CodeNotInCluster,
			"%s is not in a cluster yet and changed nothing: %s; use another controller, or start the missing controllers", s.NodeID, status.Waiting).
			with(steps.ShowStatus)
	}
	for _, a := range status.Alarms {
		if a.Code == wire.AlarmDisk {
			return refuse(wire.CodeNotReady, "nothing was changed, because %s Use another controller until then", a.Message).with(steps.ShowStatus)
		}
	}
	return errNoLeader
}

// ifHalted returns a refusal if this controller has halted. Its state must not be used, and waiting
// for a leader would not help.
func (s *server) ifHalted() error {
	why := s.backend.Halted()
	if why == "" {
		return nil
	}
	return refuse(wire.CodeHalted,
		"controller %s has halted and changed nothing; use another controller. It serves only rc raft status. Reason: %s", s.NodeID, why).
		with(steps.ShowPeers)
}

// statusOf returns the HTTP status of an error code. The other codes of the lease table are internal
// errors.
func statusOf(code string) int {
	return cmp.Or(statuses[command.Code(code)], http.StatusInternalServerError)
}

// statuses contains the codes of this package and those with which the lease table rejects a
// command.
var statuses = map[command.Code]int{
	wire.CodeBadRequest:        http.StatusBadRequest,
	wire.CodeAmbiguous:         http.StatusBadRequest,
	wire.CodeLogsNotStored:     http.StatusBadRequest,
	wire.CodeTimesUnknown:      http.StatusBadRequest,
	wire.CodeNotAttachable:     http.StatusBadRequest,
	command.BadSelector:        http.StatusBadRequest,
	command.PriorityOutOfRange: http.StatusBadRequest,
	command.UnknownDevice:      http.StatusBadRequest,
	command.NoMatchingDevice:   http.StatusBadRequest,
	command.RuntimeAboveLimit:  http.StatusBadRequest,
	command.ArrayTooLarge:      http.StatusBadRequest,
	command.LimitExceeded:      http.StatusBadRequest,
	command.UnknownSetting:     http.StatusBadRequest,
	command.SettingRefused:     http.StatusBadRequest,

	wire.CodeUnauthorized:      http.StatusUnauthorized,
	command.InvalidJoinCode:    http.StatusUnauthorized,
	wire.CodeAccessTokenNeeded: http.StatusUnauthorized,
	command.SignInBlocked:      http.StatusForbidden,
	command.NameRevoked:        http.StatusConflict,
	command.NameTaken:          http.StatusConflict,
	wire.CodeIssuerUnavailable: http.StatusFailedDependency, // clients would repeat a 502
	wire.CodeForbidden:         http.StatusForbidden,
	command.NotJobOwner:        http.StatusForbidden,
	command.AboveMax:           http.StatusForbidden,
	command.HostOfGroup:        http.StatusForbidden,
	wire.CodeNotFound:          http.StatusNotFound,
	command.DeviceNotFound:     http.StatusNotFound,

	wire.CodeNoDevice:        http.StatusConflict,
	wire.CodeNotQueued:       http.StatusConflict,
	wire.CodeJobEnded:        http.StatusConflict,
	wire.CodeNotPlaced:       http.StatusConflict,
	wire.CodeQuorumLost:      http.StatusConflict,
	wire.CodeLogsNotCopied:   http.StatusConflict,
	wire.CodeMemberSilent:    http.StatusConflict,
	wire.CodeSnapshotFailed:  http.StatusConflict,
	wire.CodeCannotLead:      http.StatusConflict,
	command.NotCancellable:   http.StatusConflict,
	command.DeviceNotCleared: http.StatusConflict,
	command.DeviceBusy:       http.StatusConflict,
	command.NotExtendable:    http.StatusConflict,
	command.NotRequeueable:   http.StatusConflict,
	command.NotChangeable:    http.StatusConflict,
	command.NotReleasable:    http.StatusConflict,
	command.FeatureRefused:   http.StatusConflict,
	command.StaleCheckpoint:  http.StatusConflict,
	command.HoldEnded:        http.StatusConflict,
	command.HoldWaiting:      http.StatusConflict,
	command.HoldFull:         http.StatusConflict,
	command.HostSilent:       http.StatusConflict,
	command.NoHost:           http.StatusConflict,
	command.NoFiles:          http.StatusConflict,

	command.NoResults:       http.StatusConflict,
	command.SourceGone:      http.StatusConflict,
	command.UploadNotWanted: http.StatusConflict,
	wire.CodeResultsChanged: http.StatusConflict,
	wire.CodeResultsInUse:   http.StatusConflict,
	wire.CodeVolumeInUse:    http.StatusConflict,
	wire.CodeSaveFailed:     http.StatusConflict,
	command.RestoreRefused:  http.StatusConflict,

	wire.CodeBundleUnsupported: http.StatusConflict,
	wire.CodeBundleShareUsed:   http.StatusConflict,
	wire.CodeBundleMissing:     http.StatusConflict,
	wire.CodeBundleLost:        http.StatusGone,
	wire.CodeBundleTooLarge:    http.StatusRequestEntityTooLarge,
	wire.CodeDiskFull:          http.StatusInsufficientStorage,

	wire.CodeBodyTooLarge:    http.StatusRequestEntityTooLarge,
	command.EnvTooLarge:      http.StatusRequestEntityTooLarge,
	command.SheetTooLarge:    http.StatusRequestEntityTooLarge,
	command.KeyReused:        http.StatusUnprocessableEntity,
	command.QueueFull:        http.StatusTooManyRequests,
	command.TooManySelectors: http.StatusTooManyRequests,
	command.CopiesFull:       http.StatusTooManyRequests,

	wire.CodeStoreError:     http.StatusInternalServerError,
	wire.CodeNoLeader:       http.StatusServiceUnavailable,
	wire.CodeNotInCluster:   http.StatusServiceUnavailable,
	wire.CodeNotReady:       http.StatusServiceUnavailable,
	wire.CodeHalted:         http.StatusServiceUnavailable,
	wire.CodeOverloaded:     http.StatusServiceUnavailable,
	wire.CodeOutcomeUnknown: http.StatusGatewayTimeout,
}

// rejected converts a rejection to a refusal. It returns nil if the command was accepted.
func rejected(result command.Result) *refusal {
	if result.Code == command.OK {
		return nil
	}
	code := string(result.Code)
	if result.Code == command.NotPlaced {
		code = wire.CodeNoDevice // the ancestor's name for it
	}
	refused := refuse(code, "%s", cmp.Or(result.Message, "the request was rejected ("+code+")")).with(result.Steps...)
	refused.userPaused, refused.shortJobsOnly = result.UserPaused, result.ShortJobsOnly
	return refused
}

// retryable reports whether to retry after an error of the backend, and whether the command may
// have had its effect.
func retryable(err error) (again, unknown bool) {
	var refused *refusal
	switch {
	case errors.As(err, &refused), errors.Is(err, raftnode.ErrOverloaded):
		return false, false
	case errors.Is(err, raftnode.ErrNotLeader), errors.Is(err, raftnode.ErrNoLeader), errors.Is(err, raftnode.ErrNotReady),
		errors.Is(err, errStaleEpoch), errors.Is(err, peer.ErrNotSent):
		return true, false
	}
	return true, true
}

// errStaleEpoch replaces a result with the code stale_epoch. Nothing was changed, because the
// leadership had ended.
var errStaleEpoch = errors.New("proposed in an earlier epoch")
