package serving

import (
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"rcd/agent/record"
	"rcd/agent/tunnel"
	"rcd/model"
)

const (
	recordFile = "service.cbor" // in the directory of the job
	recordKind = 450
)

// stored is what the next agent needs to serve the job.
type stored struct {
	Serves model.Serves `cbor:"1,keyasint"`
	Port   uint16       `cbor:"2,keyasint"`
	// Listener and Socket are the address and the ID of the last socket that was ready; "": none was.
	Listener string `cbor:"3,keyasint,omitempty"`
	Socket   string `cbor:"4,keyasint,omitempty"`
}

// Program is the program of one job of a service. Its methods may be called concurrently.
type Program struct {
	path         string
	created      time.Time    // the origin of clock
	lastUse      atomic.Int64 // by clock
	lastResponse atomic.Int64 // by clock: the last bytes for a caller; 0: none

	mu      sync.Mutex // guards the fields below
	stored  stored     // Serves and Port never change
	socket  *tunnel.Socket
	loading error // why socket is nil
	closed  bool
	health  health
	open    map[*Request]struct{}
	changed chan struct{} // closed and replaced when socket or closed changes, and after Close when open does
}

// New returns the program of a job that has not started. dir is the directory of the job's records.
func New(dir string, serves model.Serves, port uint16) *Program {
	return &Program{
		path: filepath.Join(dir, recordFile), created: time.Now(), stored: stored{Serves: serves, Port: port},
		loading: errNotStarted, open: map[*Request]struct{}{}, changed: make(chan struct{}),
	}
}

// Load returns the program that an earlier agent has saved. Its idle time begins anew. The error wraps
// os.ErrNotExist if the job belongs to no service.
func Load(dir string) (*Program, error) {
	p := New(dir, model.Serves{}, 0)
	if err := record.Read(p.path, recordKind, &p.stored); err != nil {
		return nil, err
	}
	return p, nil
}

// Save writes the record for Load. It must be called before the job starts.
func (p *Program) Save() error {
	p.mu.Lock()
	s := p.stored
	p.mu.Unlock()
	return record.Write(p.path, recordKind, s)
}

// Port returns the port on which the program must listen.
func (p *Program) Port() uint16 { return p.stored.Port }

// YieldAfter returns model.Serves.YieldAfterMS.
func (p *Program) YieldAfter() time.Duration {
	return time.Duration(p.stored.Serves.YieldAfterMS) * time.Millisecond
}

// Listener returns the address at which the program was last ready, or "" if it never was.
func (p *Program) Listener() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stored.Listener
}

// clock returns the monotonic time in nanoseconds.
func (p *Program) clock() int64 { return int64(time.Since(p.created)) }

// notify wakes the goroutines that wait for a change. The caller holds mu.
func (p *Program) notify() {
	close(p.changed)
	p.changed = make(chan struct{})
}
