package api

import (
	"context"
	"log/slog"
	"net"

	"rcd/api/internal/audit"
	"rcd/api/internal/auth"
	"rcd/api/internal/eventlog"
	"rcd/api/internal/peer"
	"rcd/fsm"
)

// Decisions records whether the state machine accepted or rejected each recent command, for rc
// audit and rc raft log. Its zero value is ready for use, and its methods may be called
// concurrently.
type Decisions = audit.Decisions

// EventLog is the replicated event log. It holds the events from recent Raft log entries, with the
// same IDs on every controller. The state machine's goroutine calls Applied and Restored, which
// never block.
type EventLog = eventlog.Log

// NewEventLog returns an empty event log, for a controller that has not applied any Raft log entry.
func NewEventLog() *EventLog { return eventlog.New(eventDevice) }

// EventID returns the ID that clients see for an event. index is the Raft log entry that caused the
// event, and position is the event's place among that entry's events. generation is a counter that
// increases when the cluster is restored from a backup or recovered.
func EventID(generation, index uint64, position int) string {
	return eventlog.ID{Index: index, Position: position}.Text(generation)
}

type (
	// Access authenticates clients and agents, and ends their open requests and connections when
	// their token is revoked or expires. Its methods may be called concurrently.
	Access = auth.Access
	// Tokens contains the credentials of the HTTP API and of agents, with their roles. It is
	// immutable and safe for concurrent use.
	Tokens = auth.Tokens
	// Identity describes the authenticated sender of a request, including its name and role.
	Identity = auth.Identity
)

// ErrBadTokens means that the text passed to ParseTokens is invalid. The error message never
// contains a token.
var ErrBadTokens = auth.ErrBadTokens

// ParseTokens parses "token:role,token:role". Errors wrap ErrBadTokens.
func ParseTokens(text string) (Tokens, error) { return auth.ParseTokens(text) }

// NewAccess returns an Access that accepts the given static tokens (from RC_TOKENS) as well as the
// tokens stored in the cluster state. table returns this controller's copy of that state, and must
// not block.
func NewAccess(tokens Tokens, table func() *fsm.View, logger *slog.Logger) *Access {
	return auth.NewAccess(tokens, table, logger)
}

// Types used in requests between controllers. Package peer defines them.
type (
	// PeerClient sends requests to other controllers. Its methods may be called concurrently.
	PeerClient = peer.Client
	// Internal is what a controller must implement, in addition to Backend, to serve requests from
	// other controllers. See NewInternal.
	Internal = peer.Internal

	// ContactReport tells the leader which agents a follower has heard from. Each follower sends
	// one about once a second.
	ContactReport = peer.ContactReport
	// Contact identifies an agent that a follower has heard from.
	Contact = peer.Contact
	// ContactAnswer is the leader's response to a follower's periodic ContactReport.
	ContactAnswer = peer.ContactAnswer
	// PeerClock is the clock of one controller, as an offset from the clock of the leader.
	PeerClock = peer.PeerClock
	// DigestAt is a hash of a controller's replicated state at a given Raft log index. Controllers
	// compare these hashes to detect that their states have diverged.
	DigestAt = peer.DigestAt
	// SetCA asks a controller to perform one step in replacing the cluster's certificate authority.
	// It is idempotent.
	SetCA = peer.SetCA
	// CAStep identifies a step in replacing the cluster's certificate authority; see SetCA.
	CAStep = peer.CAStep
	// CopyLength is the length of a controller's copy of a job's logs.
	CopyLength = peer.CopyLength

	// CopyRequest asks a controller for its local copy of a job's logs.
	CopyRequest = peer.CopyRequest
	// CopySource streams a controller's copy of a job's logs. The stream's final record, a
	// relay.End, has Complete set if the copy contains all of the logs.
	CopySource = peer.CopySource
)

// The steps of a cluster CA rotation, in order.
const (
	AcceptCA = peer.AcceptCA
	UseCA    = peer.UseCA
	OnlyCA   = peer.OnlyCA
)

var (
	// ErrNotSent means that a request to another controller was not sent, so it had no effect
	// there. After any other error from a PeerClient's http.RoundTripper, the request may or may
	// not have taken effect.
	ErrNotSent = peer.ErrNotSent
	// ErrPeerFailed means that another controller responded with an error.
	ErrPeerFailed = peer.ErrPeerFailed
)

// NewPeerClient returns a client for requests to other controllers. dial opens an authenticated
// connection to a controller's internal handler, of the type used for forwarded requests. Close the
// client after use.
func NewPeerClient(dial func(ctx context.Context, nodeID string) (net.Conn, error)) *PeerClient {
	return peer.NewClient(dial)
}
