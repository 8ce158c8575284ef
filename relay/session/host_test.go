package session

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"

	"rcd/model"
	"rcd/wire"
)

// host is a Handler without processes.
type host struct {
	mu          sync.Mutex // guards the fields below
	jobs        map[jobKey]wire.ReportedJob
	outcomes    map[jobKey]model.Outcome
	fenced      []jobKey // have ended, and do not start again, as on a real host
	changed     chan struct{}
	events      []string
	controllers []wire.Controller
	orders      []wire.Order
	obey        func(o wire.Order) wire.OrderAck
	stall       func(o wire.Order) // called before an order is executed, to simulate a slow disk; nil for none
	idle        []model.IdleJob
	seenErr     error
	facts       wire.Facts
	faults      []model.Fault
	seenCalls   int // calls of Seen
	address     string
	serve       func(ctx context.Context, conn net.Conn)
}

func newHost() *host {
	return &host{jobs: map[jobKey]wire.ReportedJob{}, outcomes: map[jobKey]model.Outcome{}, changed: make(chan struct{}, 1)}
}

func (h *host) change() {
	select {
	case h.changed <- struct{}{}:
	default:
	}
}

func (h *host) Hello() wire.Hello {
	return wire.Hello{MachineID: "m", BootID: "b", Jobs: h.Jobs(), Address: h.address}
}

func (h *host) Jobs() []wire.ReportedJob {
	h.mu.Lock()
	defer h.mu.Unlock()
	var out []wire.ReportedJob
	for _, j := range h.jobs {
		out = append(out, j)
	}
	return out
}

func (h *host) Idle() []model.IdleJob { return h.idle }

func (h *host) Order(_ context.Context, o wire.Order) wire.OrderAck {
	if h.stall != nil {
		h.stall(o)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.orders = append(h.orders, o)
	h.events = append(h.events, fmt.Sprintf("order %d", o.Term))
	if h.obey != nil {
		return h.obey(o)
	}
	k := jobKey{o.Job, o.Lease}
	switch o.Kind {
	case wire.OrderStart:
		if _, ok := h.jobs[k]; !ok && !slices.Contains(h.fenced, k) {
			h.jobs[k] = wire.ReportedJob{Job: o.Job, Lease: o.Lease, Phase: wire.PhaseRunning}
		}
	case wire.OrderKill:
		if _, ok := h.jobs[k]; ok {
			h.endLocked(k, model.Outcome{JobRef: model.JobRef{Job: o.Job, Lease: o.Lease}, End: 1, Reason: o.Kill.Reason})
		}
	}
	h.change()
	j, ok := h.jobs[k]
	if !ok {
		return wire.OrderAck{Code: wire.OrderUnknownJob}
	}
	return wire.OrderAck{Job: &j}
}

func (h *host) end(o model.Outcome) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.endLocked(jobKey{o.Job, o.Lease}, o)
	h.change()
}

func (h *host) endLocked(k jobKey, o model.Outcome) {
	h.outcomes[k], h.fenced = o, append(h.fenced, k)
	h.jobs[k] = wire.ReportedJob{Job: o.Job, Lease: o.Lease, Phase: wire.PhaseEnded}
}

func (h *host) Outcomes() []model.Outcome {
	h.mu.Lock()
	defer h.mu.Unlock()
	var out []model.Outcome
	for _, o := range h.outcomes {
		out = append(out, o)
	}
	return out
}

func (h *host) Changed() <-chan struct{} { return h.changed }

func (h *host) Acked(a wire.OutcomeAck) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.jobs, jobKey{a.Job, a.Lease})
	delete(h.outcomes, jobKey{a.Job, a.Lease})
}

func (h *host) Controllers(list []wire.Controller) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.controllers = list
}

func (h *host) Welcomed(w wire.Welcome) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.events = append(h.events, "welcome "+w.Leader)
}

func (h *host) Seen(_, term, _ uint64) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.seenCalls++
	if e := fmt.Sprintf("seen %d", term); h.seenErr == nil && !slices.Contains(h.events, e) {
		h.events = append(h.events, e)
	}
	return h.seenErr
}

func (h *host) ServeStream(ctx context.Context, conn net.Conn) {
	if h.serve != nil {
		h.serve(ctx, conn)
	}
}

func (h *host) orderCount() int { h.mu.Lock(); defer h.mu.Unlock(); return len(h.orders) }
func (h *host) pending() int    { h.mu.Lock(); defer h.mu.Unlock(); return len(h.outcomes) }
func (h *host) trace() []string { h.mu.Lock(); defer h.mu.Unlock(); return slices.Clone(h.events) }

func (*host) Receipts([]wire.Receipt)            {}
func (*host) Directories(wire.Directories)       {}
func (*host) SetFeatureLevel(uint32)             {}
func (*host) SetUptime(int64)                    {}
func (*host) LowDisk() *wire.LowDisk             { return nil }
func (*host) Storage() *wire.StorageReport       { return nil }
func (*host) GPULoads() map[string]wire.GPULoad  { return nil }
func (*host) OutputLengths() []wire.OutputLength { return nil }
func (*host) Services() []model.ServiceReport    { return nil }
func (*host) Unopened() []wire.UnopenedJob       { return nil }
func (*host) Unready() []wire.UnreadyJob         { return nil }

func (*host) AdmitRequest(context.Context, model.JobRef, bool) (AdmittedRequest, error) {
	return nil, errors.New("this host runs no services")
}
