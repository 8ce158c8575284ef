package peer

import (
	"context"

	"rcd/wire"
)

// Internal is implemented by the local controller. The HTTP handlers of this package call it to
// answer requests from other controllers.
type Internal interface {
	// Contacts processes a follower's report of which agents it has heard from. Errors wrap
	// raftnode.ErrNotLeader.
	Contacts(ctx context.Context, report ContactReport) (ContactAnswer, error)

	// Peer describes this controller, as in /v1/raft/peers.
	Peer() wire.RaftPeer

	// LinkedPeers returns the members as this controller reaches them now, without the help of others.
	LinkedPeers(ctx context.Context) []wire.RaftPeer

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
	// Links are cross-signed certificates, in DER. They let a client that trusts only an earlier
	// CA, such as that of a lost cluster, trust the new CA; see pki.Keyring.Links.
	Links [][]byte `json:"links,omitempty"`
}

// CAStep is a step of the replacement of the cluster CA.
type CAStep string

// The steps of a CA rotation, in the order in which they are performed.
const (
	AcceptCA CAStep = "accept" // also trust certificates signed by the new CA
	UseCA    CAStep = "use"    // sign certificates with the new CA
	OnlyCA   CAStep = "only"   // stop trusting every CA except the one that now signs
)

// DigestAt is the response of GET /internal/digest.
type DigestAt struct {
	// Digest is the hash of the cluster state at the requested Raft log index, in 32 hexadecimal
	// digits. It is "" if this controller has no hash for that index.
	Digest string `json:"digest,omitempty"`
	// Applied is the last Raft log index that the controller has applied. If Digest is empty
	// although Applied has reached the requested index, retrying is pointless.
	Applied uint64 `json:"applied"`
}

// ContactReport tells the leader which agents a follower has heard from. Each follower sends one
// about once a second.
type ContactReport struct {
	Node   string    `json:"node"`
	WallMS int64     `json:"wall_ms"` // the follower's wall clock, Unix milliseconds
	Agents []Contact `json:"agents"`  // connected to the follower, or heard from since the last report
	// Incarnation is the random ID of the follower's data directory. Supports is the highest
	// feature level (version of the state machine's rules) that the follower's build implements, or
	// 0 if unreported. Build is the version of that build.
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

// Contact says when a follower last heard from one agent. Instance is the random ID of the agent's
// process.
type Contact struct {
	Host     string `json:"host"`
	Instance string `json:"instance"`
	AgoMS    int64  `json:"ago_ms"` // since the last contact
}

// ContactAnswer is the leader's response to a ContactReport. It contains the controllers' clock
// readings, so that a follower that becomes leader already knows the clocks of a majority. It also
// carries the data that a follower needs to answer reads without asking the leader.
type ContactAnswer struct {
	Clocks []PeerClock `json:"clocks"`
	NowMS  int64       `json:"now_ms,omitempty"` // the cluster's clock, Unix milliseconds
	// ContactMS is the time since the last contact with each host; nil unless requested.
	ContactMS map[string]int64 `json:"heard_ms,omitempty"`
	// Through maps each host that cannot connect to the leader to the follower that relays its
	// connections. It is set only if the report had WantContacts.
	Through map[string]string `json:"through,omitempty"`
	// HostClocksMS is how far each host's clock is ahead of the median of the controllers' clocks,
	// for hosts that differ by 0.1 s or more. It is set only if the report had WantContacts.
	HostClocksMS map[string]int64 `json:"host_clocks_ms,omitempty"`
	// Services maps each service's name to its readiness and last request. It is set only if the
	// report had WantContacts.
	Services map[string]ServiceActivity `json:"services,omitempty"`
	// Refusals says, by host, why an agent's connection was refused in the last minute. It is set
	// only if the report had WantContacts.
	Refusals map[string]HostRefusal `json:"refusals,omitempty"`
	// Loads is the GPU utilization and memory use of the hosts in LoadsOf, by host and device.
	Loads map[string]map[string]wire.GPULoad `json:"loads,omitempty"`
	// Unopened contains the jobs that have not opened their GPUs, by host.
	Unopened map[string][]wire.UnopenedJob `json:"unopened,omitempty"`
	// Storage is the disk usage of the hosts in StorageOf, by host.
	Storage map[string]*wire.StorageReport `json:"storage,omitempty"`
	// NonVoters says, for each controller that has no vote in Raft yet, what it is waiting for.
	NonVoters map[string]string `json:"non_voters,omitempty"`
	// Copies lists how many bytes of each running job's logs the leader has stored, omitting jobs
	// with none. It is set only if the report had WantCopies. Nil and empty differ: the leader
	// sends nil when it streams the logs of all jobs continuously, and a list, possibly empty, when
	// it polls the jobs in rotation.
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

// ServiceActivity is the part of a service's status that exists only in the leader's memory, and is
// not in the replicated state.
type ServiceActivity struct {
	Job uint64 `json:"job"` // the service's newest job, to which Cause and FailingMS refer
	// Cause is why the service's job is not ready for requests, if its host has reported a reason.
	// FailingMS is how long the job has been failing its readiness checks after being ready, or 0
	// if it is still starting.
	Cause     string `json:"cause,omitempty"`
	FailingMS int64  `json:"failing_ms,omitempty"`
	// LastRequest is the last request that counted as activity, and so kept the service from being
	// idle.
	LastRequest *wire.ServiceUse `json:"last_request,omitempty"`
}

// PeerClock says how far one controller's wall clock was from the leader's when the leader built
// its response.
type PeerClock struct {
	Node     string `json:"node"`
	OffsetMS int64  `json:"offset_ms"`
	AgoMS    int64  `json:"ago_ms"` // since that controller last reported its clock
}
