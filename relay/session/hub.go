package session

import (
	"cmp"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"rcd/model"
	"rcd/wire"
)

// Errors of OpenStream.
var (
	// ErrNotAttached: the host has no control session with this controller, or this controller is
	// not the leader.
	ErrNotAttached = errors.New("the agent of the host is not attached to this controller")
	// ErrNoBytes: the agent did not open a bytes session in time.
	ErrNoBytes = errors.New("the agent of the host did not open a bytes session in time")
)

const (
	// maxSessions limits the control sessions of one controller: 10,000 hosts, and the old sessions
	// of hosts that reconnect.
	maxSessions = 16_384
	// maxContacts limits the stored hosts. Above it, the host without a session whose last contact
	// is oldest is dropped.
	maxContacts = 16_384
	// maxOrdered limits the leases in orderLog.
	maxOrdered = 65_536
)

// Hub is the controllers' side of all agent sessions of one controller. All methods may be called
// concurrently.
type Hub struct {
	self    string
	backend Backend
	log     *slog.Logger

	mu         sync.Mutex // guards the fields below
	hosts      map[string]*hostEntry
	epochStart time.Time
	ordered    orderLog
	sessions   int
	serial     uint64
	unopened   map[string][]wire.UnopenedJob // see Unopened; it is replaced, never changed
}

// hostEntry contains the state of one host.
type hostEntry struct {
	loads   map[string]wire.GPULoad // of the last heartbeat
	loadsAt time.Time
	outputs []wire.OutputLength  // of the last heartbeat
	starts  map[jobKey]time.Time // see noteStarts

	host          string
	instance      string
	control       *controlSession // nil while detached
	bulk          *bulkSession    // may be nil
	bulkArrived   chan struct{}   // closed at the next session of either kind; nil without waiters
	bulkRequested time.Time       // when the current control session was last asked for one
	calls         hostServices
	attachedSince time.Time
	detachedSince time.Time
	lastContact   time.Time
	reported      []wire.ReportedJob
	idle          []model.IdleJob // nil before the first heartbeat of a session
	services      []model.ServiceReport
	unready       []wire.UnreadyJob
	lowDisk       *wire.LowDisk
	storage       *wire.StorageReport
	clock         [3]time.Duration // see Contact.Clock: as measured by the last heartbeats, newest last
}

// Contact describes the contact of this controller with one host. Times have the monotonic reading
// of this process.
type Contact struct {
	Host     string
	Instance string
	// Attached: the host has a control session with this controller, which is the leader.
	Attached      bool
	AttachedSince time.Time // zero unless attached
	DetachedSince time.Time // zero while attached; not before the start of the epoch
	LastContact   time.Time // of this process, in any epoch; zero: never
	Reported      []wire.ReportedJob
	Idle          []model.IdleJob       // as in the last heartbeat of the session
	Services      []model.ServiceReport // as in the last heartbeat of the session
	Unready       []wire.UnreadyJob     // as in the last heartbeat of the session
	LowDisk       *wire.LowDisk         // as in the last heartbeat
	Storage       *wire.StorageReport   // the last report of this agent process, or nil
	// Clock is the clock of the host minus that of this machine, or 0 if it is not known yet. The time that a
	// heartbeat needs makes it smaller, so it is the highest of three.
	Clock time.Duration
	// Through is the follower that forwards the session, because the host cannot connect to this
	// controller; "" unless attached that way.
	Through string
}

// NewHub returns the hub of the controller with the ID self.
func NewHub(self string, backend Backend, logger *slog.Logger) *Hub {
	return &Hub{self: self, backend: backend, log: logger, hosts: map[string]*hostEntry{}, epochStart: time.Now()}
}

// Reset starts an epoch: earlier contacts do not count, and no orders have been sent. Call it
// before the Role of the epoch is published.
func (h *Hub) Reset() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.epochStart = time.Now()
	h.ordered = orderLog{}
}

// Contacts returns all hosts that this controller had contact with, sorted by host. The caller owns
// the slice, but not the Reported lists in it.
func (h *Hub) Contacts() []Contact {
	h.mu.Lock()
	defer h.mu.Unlock()
	contacts := make([]Contact, 0, len(h.hosts))
	for _, e := range h.hosts {
		c := Contact{Host: e.host, Instance: e.instance, Reported: e.reported, Idle: e.idle, Services: e.services, Unready: e.unready, LowDisk: e.lowDisk, Storage: e.storage, Clock: slices.Max(e.clock[:]), LastContact: e.lastContact}
		if e.control != nil {
			c.Attached, c.AttachedSince, c.Through = true, e.attachedSince, e.control.through
		} else {
			c.DetachedSince = later(e.detachedSince, h.epochStart)
		}
		contacts = append(contacts, c)
	}
	slices.SortFunc(contacts, func(a, b Contact) int { return cmp.Compare(a.Host, b.Host) })
	return contacts
}

// loadsValidFor is the time of three heartbeats, so that a late one leaves no gap.
const loadsValidFor = 6 * time.Second

// GPULoads returns wire.Heartbeat.Loads of those of the hosts that have just sent one, by host. The caller
// must not change the inner maps.
func (h *Hub) GPULoads(hosts []string) map[string]map[string]wire.GPULoad {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := map[string]map[string]wire.GPULoad{}
	for _, host := range hosts {
		if e := h.hosts[host]; e != nil && len(e.loads) > 0 && time.Since(e.loadsAt) < loadsValidFor {
			all[host] = e.loads
		}
	}
	return all
}

// Unopened returns the last wire.Heartbeat.Unopened of each host, by host. The caller must not change it.
func (h *Hub) Unopened() map[string][]wire.UnopenedJob {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.unopened
}

// setUnopened replaces the reports of a host. The caller holds mu.
func (h *Hub) setUnopened(host string, reports []wire.UnopenedJob) {
	if slices.Equal(h.unopened[host], reports) {
		return
	}
	all := map[string][]wire.UnopenedJob{}
	maps.Copy(all, h.unopened)
	all[host] = reports
	if len(reports) == 0 {
		delete(all, host)
	}
	h.unopened = all
}

// Storage returns the latest storage report of each attached host among hosts, keyed by host. The
// caller must not modify the reports.
func (h *Hub) Storage(hosts []string) map[string]*wire.StorageReport {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := map[string]*wire.StorageReport{}
	for _, host := range hosts {
		if e := h.hosts[host]; e != nil && e.control != nil && e.storage != nil {
			all[host] = e.storage
		}
	}
	return all
}

// OutputLength returns the length of the output of a job according to the last heartbeat of its host, if that had one.
func (h *Hub) OutputLength(host string, job model.JobRef) (length int64, reported bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if e := h.hosts[host]; e != nil {
		for _, o := range e.outputs {
			if o.JobRef == job {
				return o.Length, true
			}
		}
	}
	return 0, false
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// Attached reports whether a host has a control session with this controller as the leader.
func (h *Hub) Attached(host string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	e := h.hosts[host]
	return e != nil && e.control != nil
}

// Ordered reports whether the start of a job under a lease may have been sent in any session since
// Reset. It may return true for an unsent order, but never false for a sent one. Before acting on
// false, block Backend.Admit and check again, because an attached host may receive the order at any
// time.
func (h *Hub) Ordered(job, lease uint64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.ordered.has(job, lease)
}

// Nudge makes the session of a host reconcile after a change of its jobs. It never blocks.
func (h *Hub) Nudge(host string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if e := h.hosts[host]; e != nil && e.control != nil {
		e.control.wake()
	}
}

// NudgeAll is Nudge for every attached host.
func (h *Hub) NudgeAll() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, e := range h.hosts {
		if e.control != nil {
			e.control.wake()
		}
	}
}

// Drop ends the session of an agent process that is no longer in the lease table. The agent then
// reconnects and registers again. It never blocks.
func (h *Hub) Drop(host, instance string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if e := h.hosts[host]; e != nil && e.control != nil && e.instance == instance {
		e.control.cancel(errUnregistered)
	}
}

// begin counts a new control session and returns its serial number, which determines the newer of
// two sessions.
func (h *Hub) begin() (uint64, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.sessions >= maxSessions {
		return 0, false
	}
	h.sessions++
	h.serial++
	return h.serial, true
}

func (h *Hub) end() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sessions--
}

// recordContact records a contact. hb is nil for a hello.
func (h *Hub) recordContact(s *controlSession, hb *wire.Heartbeat) {
	h.mu.Lock()
	defer h.mu.Unlock()
	e := h.entry(s.hello.Host)
	// Ignore late messages of a replaced agent process.
	if e.control != nil && e.control != s && e.instance != s.hello.Instance {
		return
	}
	if e.instance != s.hello.Instance {
		e.storage = nil
	}
	e.instance = s.hello.Instance
	e.lastContact = time.Now()
	if hb != nil {
		e.storage = cmp.Or(hb.Storage, e.storage)
		e.reported, e.idle, e.lowDisk = hb.Jobs, hb.Idle, hb.LowDisk
		e.services, e.unready = hb.Services, hb.Unready
		e.loads, e.loadsAt = hb.Loads, e.lastContact
		e.outputs = hb.Outputs
		h.setUnopened(e.host, hb.Unopened)
		e.clock = [3]time.Duration{e.clock[1], e.clock[2], time.UnixMilli(hb.WallMS).Sub(e.lastContact)}
	} else {
		e.reported, e.idle = s.hello.Jobs, nil
		e.services, e.unready = nil, nil
		e.outputs = nil
		h.setUnopened(e.host, nil)
	}
	clear(e.starts)
	e.noteStarts(e.reported...)
}

// entry returns the entry of a host and creates it if necessary. The caller holds mu.
func (h *Hub) entry(host string) *hostEntry {
	if e := h.hosts[host]; e != nil {
		return e
	}
	if len(h.hosts) >= maxContacts {
		h.forgetOne()
	}
	e := &hostEntry{host: host, detachedSince: time.Now()}
	h.hosts[host] = e
	return e
}

func (h *Hub) forgetOne() {
	var oldest *hostEntry
	for _, e := range h.hosts {
		if e.control == nil && e.bulk == nil && (oldest == nil || e.lastContact.Before(oldest.lastContact)) {
			oldest = e
		}
	}
	if oldest != nil {
		delete(h.hosts, oldest.host)
	}
}

// attach makes s the session of its host and ends the previous one. It returns false if a newer one
// is already attached.
func (h *Hub) attach(s *controlSession) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	e := h.entry(s.hello.Host)
	if e.control != nil && e.control.serial > s.serial {
		return false
	}
	if e.control != nil {
		e.control.cancel(errReplaced)
	}
	if e.bulk != nil && e.bulk.instance != s.hello.Instance {
		e.bulk.cancel(errReplaced)
	}
	e.control, e.instance, e.attachedSince, e.lastContact = s, s.hello.Instance, time.Now(), time.Now()
	e.bulkRequested = time.Time{}
	e.wakeReaders() // their request may have ended with the previous session
	return true
}

func (h *Hub) detach(s *controlSession) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if e := h.hosts[s.hello.Host]; e != nil && e.control == s {
		e.control, e.detachedSince = nil, time.Now()
	}
}

func (h *Hub) markOrdered(job, lease uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ordered.add(job, lease)
}

func (h *Hub) forgetOrdered(job, lease uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.ordered.leases, jobKey{job, lease})
}

// jobKey identifies a job under a lease.
type jobKey struct{ job, lease uint64 }

// orderLog records the starts that were sent in this epoch. When it is full, it forgets them and
// treats all leases up to the highest as sent. This is safe: a job that is wrongly treated as sent
// waits for a sweep, but one wrongly treated as unsent could run twice.
type orderLog struct {
	leases map[jobKey]struct{}
	floor  uint64
}

func (o *orderLog) has(job, lease uint64) bool {
	_, ok := o.leases[jobKey{job, lease}]
	return ok || lease <= o.floor
}

func (o *orderLog) add(job, lease uint64) {
	if len(o.leases) >= maxOrdered {
		for k := range o.leases {
			o.floor = max(o.floor, k.lease)
		}
		o.leases = nil
	}
	if o.leases == nil {
		o.leases = map[jobKey]struct{}{}
	}
	o.leases[jobKey{job, lease}] = struct{}{}
}

// hostAllowed reports whether a connection that was authenticated for peerHost ("" for any host)
// may represent host.
func hostAllowed(peerHost, host string) bool {
	return host != "" && (peerHost == "" || peerHost == host)
}

// errUnregistered ends a session whose agent is not in the lease table.
var errUnregistered = errors.New("the agent process is no longer registered")

// errReplaced ends a session that was replaced by a newer one of the same host.
var errReplaced = errors.New("replaced by a newer session of the host")
