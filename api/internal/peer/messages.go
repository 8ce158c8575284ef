package peer

import (
	"context"

	"rcd/wire"
)

// Internal is the interface through which the handlers call the local controller to serve another
// controller's Client.
type Internal interface {
	// Contacts processes the report of a follower about its agents. Errors wrap
	// raftnode.ErrNotLeader.
	Contacts(ctx context.Context, report ContactReport) (ContactAnswer, error)

	// Peer describes this controller, as in /v1/raft/peers.
	Peer() wire.RaftPeer

	// DigestAt returns the digest of the local lease table at the index of a checkpoint.
	DigestAt(index uint64) DigestAt

	// SetCA executes a step of api.Backend.RotateCA.
	SetCA(ctx context.Context, step SetCA) error

	// Copy opens the local copy of a job's logs. It returns an error if there is none.
	Copy(ctx context.Context, r CopyRequest) (CopySource, error)
}

// SetCA asks a controller to perform one step of a cluster CA rotation. It is idempotent.
type SetCA struct {
	Step   CAStep `json:"step"`
	Secret string `json:"secret,omitempty"` // of the new CA
	// Links let clients that trust the CA of a lost cluster trust the new CA; see
	// pki.Keyring.Links.
	Links [][]byte `json:"links,omitempty"`
}

// CAStep is a step of the replacement of the cluster CA.
type CAStep string

// The steps, in this order.
const (
	AcceptCA CAStep = "accept" // accept certificates of the new CA
	UseCA    CAStep = "use"    // issue certificates of the new CA
	OnlyCA   CAStep = "only"   // accept only the CA in use
)

// DigestAt is the response of GET /internal/digest.
type DigestAt struct {
	// Digest has 32 hexadecimal digits; "" if this controller has no digest for the index.
	Digest string `json:"digest,omitempty"`
	// Applied is the last applied index. If it is at or above the requested index, a missing digest
	// will never become available.
	Applied uint64 `json:"applied"`
}

// ContactReport is a report that a follower sends to the leader about once a second.
type ContactReport struct {
	Node   string    `json:"node"`
	WallMS int64     `json:"wall_ms"` // the follower's wall clock, Unix milliseconds
	Agents []Contact `json:"agents"`  // connected to the follower, or heard from since the last report
	// The incarnation of the follower's data directory, the highest feature level that its build
	// supports (0 if the build does not report it) and the version of the build.
	Incarnation string `json:"incarnation,omitempty"`
	Supports    uint32 `json:"supports,omitempty"`
	Build       string `json:"build,omitempty"`
	// WantContacts requests ContactAnswer.ContactMS.
	WantContacts bool `json:"ask_heard,omitempty"`
	// LoadsOf requests ContactAnswer.Loads for these hosts.
	LoadsOf []string `json:"loads_of,omitempty"`
	// StorageOf requests ContactAnswer.Storage for these hosts.
	StorageOf []string `json:"storage_of,omitempty"`
	// WantCopies requests ContactAnswer.Copies.
	WantCopies bool `json:"want_copies,omitempty"`
}

// Contact is one agent that a follower has contact with.
type Contact struct {
	Host     string `json:"host"`
	Instance string `json:"instance"`
	AgoMS    int64  `json:"ago_ms"` // since the last contact
}

// ContactAnswer is the response to a ContactReport. It contains the controller clocks that the
// leader knows, so that the next leader immediately has clocks for a quorum. It also carries the
// data that a follower needs for stale reads.
type ContactAnswer struct {
	Clocks []PeerClock `json:"clocks"`
	NowMS  int64       `json:"now_ms,omitempty"` // cluster time, Unix milliseconds; 0 from a build that does not report it
	// ContactMS is the time since the last contact with each host; nil unless requested.
	ContactMS map[string]int64 `json:"heard_ms,omitempty"`
	// Through is api.ReadInfo.Through, if ContactMS is requested.
	Through map[string]string `json:"through,omitempty"`
	// HostClocksMS is api.ReadInfo.Clocks, if ContactMS is requested.
	HostClocksMS map[string]int64 `json:"host_clocks_ms,omitempty"`
	// Services is api.ReadInfo.Services, if ContactMS is requested.
	Services map[string]ServiceActivity `json:"services,omitempty"`
	// Refusals is api.ReadInfo.Refusals, if ContactMS is requested.
	Refusals map[string]HostRefusal `json:"refusals,omitempty"`
	// Loads is the result of api.LoadBackend on the leader, if it is requested.
	Loads map[string]map[string]wire.GPULoad `json:"loads,omitempty"`
	// Storage is the result of api.StorageBackend on the leader, if it is requested.
	Storage map[string]*wire.StorageReport `json:"storage,omitempty"`
	// NonVoters says, for each non-voter, what it is waiting for before it can vote.
	NonVoters map[string]string `json:"non_voters,omitempty"`
	// Copies lists the lengths of the leader's non-empty copies of running jobs' logs, if
	// requested. It is nil rather than empty if the leader streams every job's logs continuously
	// instead of copying them in turns.
	Copies []CopyLength `json:"copies,omitzero"`
}

// CopyLength is the length in bytes of a controller's copy of a job's logs.
type CopyLength struct {
	Job    uint64 `json:"job"`
	Length int64  `json:"length"`
}

// HostRefusal is the reason why a controller most recently refused a host's agent.
type HostRefusal struct {
	Code    string `json:"code"` // api.RefusedToken, or the code of a session.Refusal
	Message string `json:"message"`
}

// ServiceActivity is the information about a service that the leader has but the lease table does
// not store.
type ServiceActivity struct {
	Job uint64 `json:"job"` // the newest job of the service at that time
	// Cause and FailingMS are as in wire.UnreadyJob, if the host has reported that job.
	Cause     string `json:"cause,omitempty"`
	FailingMS int64  `json:"failing_ms,omitempty"`
	// LastRequest is as in wire.Service.
	LastRequest *wire.ServiceUse `json:"last_request,omitempty"`
}

// PeerClock is the clock of one controller, as the offset in milliseconds from the clock of the
// leader at the time of the response.
type PeerClock struct {
	Node     string `json:"node"`
	OffsetMS int64  `json:"offset_ms"`
	AgoMS    int64  `json:"ago_ms"` // since its report
}
