package streams

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"rcd/agent/shim"
	"rcd/model"
	"rcd/wire"
)

// Host is what a Server needs from the agent. No method may call the Server.
type Host interface {
	// Latest returns the attempt of a job with the highest lease, and a channel that is closed by any
	// later change of jobs.
	Latest(job uint64) (Attempt, <-chan struct{}, error)
	// Leases returns the leases under which a job has a record on disk, in any order.
	Leases(job uint64) []uint64
	// OpenEnded opens the record of an attempt that has ended, and keeps it until release is called.
	// Both results are nil if there is none.
	OpenEnded(job, lease uint64) (h *shim.Handle, release func())
	// Supervises reports whether a job is on this host and has not ended.
	Supervises(job uint64) bool
	// Disturbed returns model.Resources.Disturbed of an attempt whose processes have ended.
	Disturbed(*shim.Handle) bool
	// LeaderSilence returns the time since the last message of a leader.
	LeaderSilence() time.Duration
}

// Attempt describes a job on this host: unknown, waiting, ended without a process, or with a handle.
type Attempt struct {
	Known   bool
	Lease   uint64
	Outcome *model.Outcome // nil until it has ended
	Handle  *shim.Handle   // nil without a shim
	Release func()         // ends the use of Handle, so that the record can be deleted; nil without Handle
}

// Process is the part of shim.Handle that the timeouts of a job use.
type Process interface {
	Spec() shim.Spec
	Done() <-chan struct{}
	EndInput(ctx context.Context) error
}

// Server serves the streams of all jobs. It is safe for concurrent use, but not under a lock that
// its Host takes. Change its exported fields only before the first call.
type Server struct {
	StdinTimeout  time.Duration // see EndStdin
	TakeOverPause time.Duration // how long a stream waits before it takes the input from another one

	ctx  context.Context // ends when the agent stops
	host Host
	log  *slog.Logger

	mu          sync.Mutex              // guards attachments and its values; locked before the lock of host
	attachments map[uint64]*attachments // by job number
}

// New returns a Server for an agent that stops when ctx ends.
func New(ctx context.Context, host Host, log *slog.Logger) *Server {
	return &Server{
		StdinTimeout: wire.StdinTimeout, TakeOverPause: 500 * time.Millisecond,
		ctx: ctx, host: host, log: log, attachments: map[uint64]*attachments{},
	}
}
