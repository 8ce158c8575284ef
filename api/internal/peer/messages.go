package peer

import (
	"context"

	"rcd/wire"
)

// Internal is the interface through which the handlers call the local controller to serve another
// controller's Client.
type Internal interface {
	// Contacts processes a follower's report of which agents it has heard from. Errors wrap
	// raftnode.ErrNotLeader.
	Contacts(ctx context.Context, report ContactReport) (ContactAnswer, error)

	// Peer describes this controller, as in /v1/raft/peers.
	Peer() wire.RaftPeer

	// DigestAt returns the hash of this controller's cluster state at a Raft log index. Controllers
	// record these hashes periodically, and compare them to detect divergence.
	DigestAt(index uint64) DigestAt

	// SetCA performs one step of replacing the cluster's certificate authority; see
	// api.Backend.RotateCA.
	SetCA(ctx context.Context, step SetCA) error

	// Copy opens the local copy of a job's logs. It returns an error if there is none.
	Copy(ctx context.Context, r CopyRequest) (CopySource, error)
}

// SetCA asks a controller to perform one step of a cluster CA rotation. It is idempotent.
type SetCA struct {
	Step   CAStep `json:"step"`
	Secret string `json:"secret,omitempty"` // the secret from which the new CA is derived
	// Links are cross-signed certificates, in DER. They let clients that trust the CA of a lost
	// cluster trust the new CA; see pki.Keyring.Links.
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
	// Digest is the hash of the cluster state at the requested Raft log index, in 32 hexadecimal
	// digits. It is "" if this controller has no hash for that index.
	Digest string `json:"digest,omitempty"`
	// Applied is the last applied index. If it is at or above the requested index, a missing digest
	// will never become available.
	Applied uint64 `json:"applied"`
}

// ContactReport tells the leader which agents a follower has heard from. Each follower sends one
// about once a second.
type ContactReport struct {
	Node   string    `json:"node"`
	WallMS int64     `json:"wall_ms"` // the follower's wall clock, Unix milliseconds
	Agents []Contact `json:"agents"`  // connected to the follower, or heard from since the last report
	// The random ID of the follower's data directory, the highest feature level (version of the
	// state machine's rules) that its build supports or 0 if unreported, and the build's version.
	Incarnation string `json:"incarnation,omitempty"`
	Supports    uint32 `json:"supports,omitempty"`
	Build       string `json:"build,omitempty"`
	// WantContacts asks for the time since each host was last heard from (ContactAnswer.ContactMS).
	WantContacts bool `json:"ask_heard,omitempty"`
	// LoadsOf asks for the GPU utilization of these hosts (ContactAnswer.Loads).
	LoadsOf []string `json:"loads_of,omitempty"`
	// StorageOf asks for the disk usage of these hosts (ContactAnswer.Storage).
	StorageOf []string `json:"storage_of,omitempty"`
	// WantCopies asks how much of each running job's logs the leader has (ContactAnswer.Copies).
	WantCopies bool `json:"want_copies,omitempty"`
}

// Contact is one agent that a follower has contact with.
type Contact struct {
	Host     string `json:"host"`
	Instance string `json:"instance"`
	AgoMS    int64  `json:"ago_ms"` // since the last contact
}

// ContactAnswer is the leader's response to a ContactReport. It contains the controllers' clock
// readings, so that whichever follower leads next immediately knows the clocks of a quorum. It also
// carries the data that a follower needs to answer reads without asking the leader.
type ContactAnswer struct {
	Clocks []PeerClock `json:"clocks"`
	NowMS  int64       `json:"now_ms,omitempty"` // cluster time, Unix milliseconds; 0 from a build that does not report it
	// ContactMS is the time since the last contact with each host; nil unless requested.
	ContactMS map[string]int64 `json:"heard_ms,omitempty"`
	// Through maps each host that cannot connect to the leader to the follower that relays its
	// connections. It is set only if WantContacts was.
	Through map[string]string `json:"through,omitempty"`
	// HostClocksMS is how far each host's clock is ahead of the controllers' median, for hosts that
	// differ by 0.1 s or more. It is set only if WantContacts was.
	HostClocksMS map[string]int64 `json:"host_clocks_ms,omitempty"`
	// Services is the readiness and last request of each service, by name. It is set only if
	// WantContacts was.
	Services map[string]ServiceActivity `json:"services,omitempty"`
	// Refusals says, by host, why an agent's connection was refused in the last minute. It is set
	// only if WantContacts was.
	Refusals map[string]HostRefusal `json:"refusals,omitempty"`
	// Loads is the GPU utilization and memory use of the hosts in LoadsOf, by host and device.
	Loads map[string]map[string]wire.GPULoad `json:"loads,omitempty"`
	// Storage is the disk usage of the hosts in StorageOf, by host.
	Storage map[string]*wire.StorageReport `json:"storage,omitempty"`
	// NonVoters says, for each non-voter, what it is waiting for before it can vote.
	NonVoters map[string]string `json:"non_voters,omitempty"`
	// Copies lists how many bytes of each running job's logs the leader has, if requested, omitting
	// jobs with none. It is nil rather than empty if the leader streams every job's logs
	// continuously instead of taking the jobs in turn.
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
	// Cause is why that job is not ready for requests, if its host has reported a reason. FailingMS
	// is how long it has failed its readiness checks after being ready, or 0 if it is still
	// starting.
	Cause     string `json:"cause,omitempty"`
	FailingMS int64  `json:"failing_ms,omitempty"`
	// LastRequest is the last request that counted as use of the service.
	LastRequest *wire.ServiceUse `json:"last_request,omitempty"`
}

// PeerClock is the clock of one controller, as the offset in milliseconds from the clock of the
// leader at the time of the response.
type PeerClock struct {
	Node     string `json:"node"`
	OffsetMS int64  `json:"offset_ms"`
	AgoMS    int64  `json:"ago_ms"` // since its report
}
