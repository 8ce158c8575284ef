package session

import (
	"context"
	"sync"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// Backend is the lease table and the leadership of one controller, as needed by a Hub. All methods
// may be called concurrently.
type Backend interface {
	// Role returns the role of this controller and a channel that is closed when the role changes.
	Role() (Role, <-chan struct{})

	// Admit admits an agent, on the leader. It registers a new instance of the agent, verifies the
	// leadership, waits for a sweep in progress, and waits until this controller has applied
	// hello.Index. ctx ends with the epoch. The agent receives a *Refusal; after any other error it
	// reconnects. hello.Address is the address from which the agent connects.
	Admit(ctx context.Context, hello wire.Hello) (Admission, error)

	// Desired returns the assigned and running jobs of a host, in any order, as of the epoch of a
	// term. known is false if the lease table of this controller belongs to another epoch: then a
	// newer leader may have placed jobs, and this one must not send orders for them: the newer
	// one would requeue such a job as never ordered, and it would run twice. The hub keeps the slice
	// and does not change it.
	Desired(host string, term uint64) (jobs []Desired, known bool)

	// Started proposes that the process of a job runs. It is called again until Desired returns the
	// job as running.
	Started(ctx context.Context, start *command.JobStart) error

	// Finish proposes the result of a job. If acked is true, the result is in the log at index, or
	// the lease table does not need it, and the agent may delete it. Otherwise the agent repeats
	// it.
	Finish(ctx context.Context, host, instance string, outcome model.Outcome) (index uint64, acked bool, err error)

	// Facts proposes labels and usage sheets that a host reports. Known facts need no entry. The
	// agent receives a *Refusal and does not repeat the same facts; after any other error it
	// repeats them.
	Facts(ctx context.Context, host, instance string, facts wire.Facts) (index uint64, err error)

	// Fault quarantines a device until an operator or its check clears it. The agent receives a *Refusal and
	// repeats the fault in its next session; after any other error it repeats it in this session.
	Fault(ctx context.Context, host, instance string, fault model.Fault) error

	// Drain starts or ends the drain of a host and returns its remaining jobs. The agent receives a
	// *Refusal; after any other error it repeats the request.
	Drain(ctx context.Context, host string, drain wire.HostDrain) (jobs []uint64, err error)

	// WantsProof reports whether a device of the host is in quarantine for a reason that a new
	// proof may end.
	WantsProof(hello wire.Hello) bool

	// Prove proposes the proof in a later hello of an attached host. It may return ErrPartsAdded.
	Prove(ctx context.Context, hello wire.Hello) error

	// Controllers returns all controllers with their --listen addresses. The hub does not change
	// the slice.
	Controllers() []wire.Controller

	// Index returns the last index that this controller has applied.
	Index() uint64

	// Attached is called after a host has attached to this leader. It must not block.
	Attached(host string)

	// Refused records why the agent of a host was refused. It must not block.
	Refused(host string, r Refusal)

	// Directories returns the job directories that a host must retain and the results that it must
	// upload. known is as for Desired.
	Directories(host string, term uint64) (list wire.Directories, known bool)

	// Receipts returns the result of ReceiptsOf for the current cluster state.
	Receipts(host string, after uint64) []wire.Receipt

	// FeatureLevel, UptimeMS and ReconnectSpread return what hosts receive in wire.HeartbeatAck. They
	// must not block.
	FeatureLevel() uint32
	UptimeMS() int64
	ReconnectSpread() time.Duration
}

// Role is the state of the leadership, as known by one controller.
type Role struct {
	// Leading: this controller is the leader and has begun its epoch. Epoch, Term and Generation
	// are set, and Epoch ends with the leadership.
	Leading    bool
	Epoch      context.Context
	Generation uint64
	Term       uint64
	// Leader and Addr identify the current leader, which may be this controller; empty if unknown.
	Leader string
	Addr   string
}

// RoleCell contains a Role and notifies waiters of changes. It implements Backend.Role. The zero
// value contains the zero Role.
type RoleCell struct {
	mu      sync.Mutex // guards the fields below
	role    Role
	changed chan struct{}
}

// Get returns the role and a channel that is closed at the next Set.
func (c *RoleCell) Get() (Role, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.changed == nil {
		c.changed = make(chan struct{})
	}
	return c.role, c.changed
}

// Set stores the role and wakes all waiters.
func (c *RoleCell) Set(role Role) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.role = role
	if c.changed != nil {
		close(c.changed)
	}
	c.changed = make(chan struct{})
}

// Admission is the information for an admitted agent.
type Admission struct {
	ClusterID string
	Index     uint64
	// Facts is the digest (wire.Facts.Digest) of the stored facts of the host. If it is nil, the
	// agent sends all facts.
	Facts []byte
}

// Refusal is the reason why an agent or its request is rejected, and the next step.
type Refusal struct {
	Code    string
	Message string
}

func (r *Refusal) Error() string { return r.Code + ": " + r.Message }

// Codes of the refusals of the hub itself.
const (
	RefusedProtocol = "protocol_mismatch"
	RefusedHost     = "host_mismatch"
	refusedHello    = "invalid_hello"
)

// RefusedInUse is the code for an agent whose host name another machine may still use.
const RefusedInUse = "host_in_use"
