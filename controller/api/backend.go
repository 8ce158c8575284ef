package api

import (
	"context"
	"errors"
	"net"
	"net/http"
	"time"

	"rcd/controller/api/audit"
	"rcd/controller/api/eventlog"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/raftnode/inspect"
	"rcd/relay"
	"rcd/wire"
)

// ErrHostAway means that the host of a job has no session with the leader.
var ErrHostAway = errors.New("host not connected to the leader")

// Backend is what the API needs from its controller. Every method may be called concurrently and
// returns soon after its context ends.
type Backend interface {
	BundleBackend

	// Leader returns the leader that this controller knows. It never blocks.
	Leader() Leader

	// Halted returns why this controller has left the cluster permanently, as a sentence for an
	// operator, or "" if it has not. It never blocks.
	Halted() string

	// Propose appends one command (command.Encode) to the log and returns its result and the index
	// of its entry. Only on the leader.
	//
	// After an error that wraps raftnode.ErrNotLeader or raftnode.ErrOverloaded, the command had no
	// effect. After any other error, such as raftnode.ErrOutcomeUnknown or an error of the context,
	// it may have had its effect. A result with the code stale_epoch changed nothing; the caller
	// retries.
	Propose(ctx context.Context, cmd []byte) (command.Result, uint64, error)

	// Read returns a view of the lease table on this controller. The view contains every write
	// acknowledged before the call: a follower requests the index of the leader and waits until it
	// has applied it. With Stale, it returns the current local state at once. After an error, the
	// caller retries until the deadline of the request.
	Read(ctx context.Context, o ReadOptions) (*fsm.View, ReadInfo, error)

	// Events returns the event log of this controller, always the same value. It never contains
	// events that Read does not reflect yet.
	Events() *eventlog.Log

	// Decisions returns the decisions of this controller, always the same value.
	Decisions() *audit.Decisions

	// Attached reports whether a host has a control session with this controller.
	Attached(host string) bool

	// RecordHeartbeat records a heartbeat from the client of a hold with a session. Only on the
	// leader. It never blocks and writes nothing to the log.
	RecordHeartbeat(hold uint64)

	// Output returns the output of a job from offset on. A follower can serve it only from a
	// complete copy and returns raftnode.ErrNotLeader without one. The caller may keep job; the
	// backend follows later changes of the job and reconnects to the host when a connection is
	// lost.
	// With follow, the source waits for a job that has not started, and ends (relay.End) at the
	// length that job.finish contains, or with a gap up to it. Without follow, it ends at the
	// output that the host has at the time of the call, or at the length in job.finish if the job
	// has ended. While the host is disconnected, Next blocks unless a controller has a copy; the
	// context of the caller limits that. Lost output is a relay.Gap if the length of the output is
	// known; otherwise the End is not Complete. The context covers the lifetime of the source: when
	// it ends, all resources are released. The caller ends it when this controller loses
	// leadership.
	Output(ctx context.Context, job *model.Job, offset int64, follow bool) (relay.Source, error)

	// Copied returns how much of the output of a job this controller has copied, in bytes. There may
	// be more. It never blocks.
	Copied(job *model.Job) int64

	// Attach opens a stream from the agent that runs the job and sends the opening frame. Only on
	// the leader. After that, the connection carries the frames of an attached stream in both
	// directions. The caller closes it, which ends every call on it. ctx limits only the opening.
	//
	// Errors wrap raftnode.ErrNotLeader or ErrHostAway, after which a retry may succeed, or are a
	// *wire.StreamError.
	Attach(ctx context.Context, job *model.Job, offset int64, open wire.StreamOpen) (net.Conn, error)

	// CA returns the certificate authority of the cluster. RotateCA replaces it on all controllers,
	// and returns an error if one does not respond. It is called on the leader. Before a controller
	// uses the new authority, RotateCA calls record with its pin, and ends if that fails.
	CA() wire.CA
	RotateCA(ctx context.Context, record func(pin string) error) (wire.CA, error)

	// RotateCATo is RotateCA with a given secret. With the present one, it completes a replacement
	// that has failed.
	RotateCATo(ctx context.Context, secret string, record func(pin string) error) (wire.CA, error)

	// Cluster describes the cluster for new members. It never blocks.
	Cluster() Cluster

	// BackupHeader returns the header of a backup that is written now. It never blocks.
	BackupHeader() fsm.BackupHeader

	// AdoptSecret makes all controllers use the secret of a lost cluster, so that its agents and clients
	// recognize them. It is as RotateCA in all other respects.
	AdoptSecret(ctx context.Context, secret string, links [][]byte, record func(pin string) error) error

	// Forward returns the round tripper to the internal handler of a controller, usually
	// PeerClient.To. It never blocks and never returns nil. Requests to an unknown controller fail
	// with ErrNotSent.
	Forward(nodeID string) http.RoundTripper

	// CheckDisk writes to the disk of this controller and returns why that fails, or nil. A disk that does
	// not respond within 3 s has failed.
	CheckDisk(ctx context.Context) error

	// Metrics returns the handler for the metrics of this controller. ready is the result of /readyz.
	Metrics(ready bool) http.Handler

	// RaftStatus returns the view of this controller, also without a leader. It sets Node and Now.
	RaftStatus(ctx context.Context) wire.RaftStatus

	// RaftPeers lists the members by ID. Each is queried directly (PeerClient.Peer) within the
	// context. A member that does not respond is not Reachable.
	RaftPeers(ctx context.Context) []wire.RaftPeer

	// RemoveMember removes a controller from the cluster, unless the others would have no quorum.
	// Only on the leader. If the leader itself is to be removed, it transfers leadership and returns
	// raftnode.ErrNotLeader. The errors are those of Propose. The row of the controller stays.
	RemoveMember(ctx context.Context, id string) (MemberRemoval, error)

	// TransferLeadership makes another controller the leader. It returns why that controller cannot
	// lead, or after the transfer raftnode.ErrNotLeader. The other errors are those of Propose.
	TransferLeadership(ctx context.Context, id string) (refusal string, err error)

	// RaftLog returns up to n entries of the local log from index since on, oldest first; since 0
	// returns the last n.
	RaftLog(since uint64, n int) (LogPage, error)

	// Removed reports whether this controller has halted because it was removed from the cluster.
	Removed() bool

	// BundleWarnings returns warnings about how removing controller id would affect stored job
	// files. It changes nothing and works without a leader.
	BundleWarnings(ctx context.Context, id string) []string

	// Snapshot writes a Raft snapshot on this controller, and also a backup if a backup directory
	// is configured. The text of any error is a complete message for the user.
	Snapshot(ctx context.Context) (wire.Snapshot, error)

	// RecordBackup records that a client has received a complete backup.
	RecordBackup()

	// GPULoads returns the latest GPU utilization and memory use that the given hosts reported to
	// the leader, keyed by host and then by device name. It omits readings that it cannot get
	// quickly. The caller must not modify the result.
	GPULoads(ctx context.Context, hosts []string) map[string]map[string]wire.GPULoad

	// Storage returns the latest disk usage report that each of the given hosts sent to the leader,
	// keyed by host. It omits disconnected hosts, and any report that is not available quickly. The
	// caller must not modify the reports.
	Storage(ctx context.Context, hosts []string) map[string]*wire.StorageReport

	// DiskWarning returns a warning for a user who is the largest consumer of a nearly full disk,
	// or "". It works only on the leader, and never blocks.
	DiskWarning(user string) string

	// SilentMembers returns the sorted IDs of the unreachable controllers, and how long to wait
	// before calling it again, which is always positive. It never blocks.
	SilentMembers() (ids []string, next time.Duration)

	// Replaying returns the leader's ID and progress if the leader is replaying its log, and
	// otherwise this controller's. progress is nil if neither is replaying. It never blocks.
	Replaying() (id string, progress *wire.Replay)
}

// Cluster is what a new member needs to connect.
type Cluster struct {
	ID        string
	Addresses []string // of the controllers, HOST:PORT
	Secret    string   // of the controllers; only for a new controller
	Links     [][]byte // see pki.Keyring.Links
}

// Leader identifies the leader. ID is empty if no leader is known.
type Leader struct {
	ID   string
	Term uint64
	// Self: this controller is the leader and has begun its epoch.
	Self bool
	// Changed is closed as soon as any of the fields above is out of date, also if the same
	// controller becomes leader again. It is never nil.
	Changed <-chan struct{}
}

// ReadOptions select the consistency and the content of a read.
type ReadOptions struct {
	Stale bool
	// Contacts requests ReadInfo.Contacts.
	Contacts bool
}

// ReadInfo describes the state that a view reflects.
type ReadInfo struct {
	Leader string // the leader that confirmed the view; "" if stale and no leader is known
	// Now is the cluster time of the read. The time of the view does not advance while the log is
	// idle, so the leader adds the time since the last entry. If Now is zero, callers use the time
	// of the view.
	Now time.Time
	// Age is the maximum age of the view: the time since this controller last received a message
	// from a leader, or since the last entry if it has not since its start. 0 unless Stale.
	Age time.Duration
	// Contacts contains, for each host that a controller had contact with, the time since the last
	// contact. These are durations because the clocks of controllers may differ. It is nil unless
	// requested. The row of a host may contain a later contact, and is the only source for a host
	// that is missing here.
	Contacts map[string]time.Duration
	// Through contains the follower that forwards the connections of each host that cannot connect to the
	// leader. It is as old as Contacts.
	Through map[string]string
	// Clocks contains the clocks of hosts minus the median of those of the controllers, if they differ by 0.1 s
	// or more. It is as old as Contacts.
	Clocks map[string]time.Duration
	// Services contains the activity of services by their names. It is as old as Contacts.
	Services map[string]ServiceActivity
	// Refusals contains the hosts whose agents were refused in the last minute. It is as old as Contacts.
	Refusals map[string]HostRefusal
	// Unopened contains the jobs that have not opened their GPUs, by host. It is nil if Stale, and must
	// not be modified.
	Unopened map[string][]wire.UnopenedJob
	// ContactsAge is the age of the leader's report in Contacts: 0 unless Stale, negative if this
	// process has received no report from a leader.
	ContactsAge time.Duration
}

// LogPage is a part of the Raft log of one controller.
type LogPage struct {
	First, Last uint64 // the range that the controller has
	Commit      uint64
	Entries     []inspect.Entry // ascending by index
}

// MemberRemoval is the result of Backend.RemoveMember.
type MemberRemoval struct {
	// Member is whether the controller was a member. Otherwise nothing was changed.
	Member        bool
	Before, After wire.Quorum // unless After.Kept(), nothing was changed
	// UncopiedLogs is the result of wire.UncopiedLogs. Unless it is 0, nothing was changed.
	UncopiedLogs int
	// Warning describes what the removal means for the files of jobs, in lines; "": nothing.
	Warning string
}
