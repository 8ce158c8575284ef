package rig

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"rcd/agent/orders"
	"rcd/agent/state"
	"rcd/internal/net/mux"
	"rcd/internal/net/pki"
	"rcd/model"
	"rcd/relay"
	"rcd/relay/session"
	"rcd/wire"
)

// Host is a device host. Without a Command it has no processes: a started job runs until a test ends
// it or an order kills it.
type Host struct {
	Name     string
	Instance string
	Devices  []model.DeviceSpec
	Parts    []model.DeviceSpec // of the last GPU in Devices

	bootID    string
	noLengths bool
	link      *session.Link
	changed   chan struct{}
	cancel    context.CancelFunc
	done      chan struct{}

	command   Command
	processes sync.WaitGroup // the goroutines that serve processes

	mu       sync.Mutex
	jobs     map[uint64]*hostJob
	deleted  []uint64 // see Delete
	unopened []wire.UnopenedJob
	fence    state.Fence
	starts   map[uint64]int // lease → number of starts
	welcomes int
	streams  int
	// survivors: the host reports leftover processes of earlier jobs.
	survivors bool
	starting  bool // see WithholdStarts
	facts     wire.Facts
	faults    []model.Fault
	program   program
	tokenHash string // see SetTokenHash
}

type hostJob struct {
	start    wire.StartJob
	output   []byte
	times    []wire.Stamp // of output
	switches []int        // offsets of output at which it changes between stdout and stderr
	process  *process     // nil for a simulated job
	input    input
	grown    chan struct{} // closed and replaced when the output or the outcome changes
	outcome  *model.Outcome
	acked    bool
	withheld bool // readers get only the first given bytes of the output
	given    int
	hole     [2]int // offsets of lost output
}

// HostConfig configures StartHost.
type HostConfig struct {
	Name      string
	Instance  string
	BootID    string // "boot-1" if empty
	Devices   int
	Parts     int // of the last device; 0: it is whole
	Slots     int
	Rack      string // "" for none
	Addresses []string
	Token     string
	Dial      func(ctx context.Context, network, address string) (net.Conn, error)
	Logger    *slog.Logger
	// Index is the highest log index that the host reports to have seen.
	Index uint64
	// Pin identifies the CA of the cluster; the zero value is that of a cluster of this package.
	Pin pki.Pin
	// Command runs the jobs as processes; with nil, they are simulated.
	Command Command
	// NoWatches makes the host ignore other controllers while it has a session, like an older agent.
	NoWatches bool
	// NoOutputLengths omits the lengths of outputs from heartbeats, like an older agent.
	NoOutputLengths bool
}

// StartHost attaches a host to a cluster. Stop disconnects it.
func StartHost(config HostConfig) *Host {
	h := &Host{
		Name: config.Name, Instance: config.Instance, changed: make(chan struct{}, 1), done: make(chan struct{}),
		jobs: map[uint64]*hostJob{}, starts: map[uint64]int{}, command: config.Command, bootID: cmp.Or(config.BootID, "boot-1"),
		noLengths: config.NoOutputLengths,
	}
	for i := range config.Devices {
		labels := []model.KV{{Key: "vram", Value: "80G"}}
		if config.Rack != "" {
			labels = append(labels, model.KV{Key: model.RackLabel, Value: config.Rack})
		}
		h.Devices = append(h.Devices, model.DeviceSpec{Name: fmt.Sprintf("gpu%d", i), Declared: labels})
	}
	if config.Parts > 1 {
		card := h.Devices[config.Devices-1]
		labels := slices.Clone(card.Declared)
		labels[0].Value = model.PartVRAM(80<<30, config.Parts)
		for _, name := range model.PartNames(card.Name, config.Parts) {
			h.Parts = append(h.Parts, model.DeviceSpec{Name: name, Declared: labels})
		}
	}
	for i := range config.Slots {
		h.Devices = append(h.Devices, model.DeviceSpec{Name: model.SlotName(i)})
	}
	if config.Pin == (pki.Pin{}) {
		config.Pin = Pin()
	}
	dialer := &mux.Dialer{
		Self:        func() mux.Identity { return mux.Identity{NodeID: h.Name, Incarnation: h.Instance} },
		TLS:         config.Pin.Config(),
		Token:       config.Token,
		DialContext: config.Dial,
	}
	link := session.LinkConfig{
		Host: h.Name, Instance: h.Instance, Addresses: config.Addresses, Logger: config.Logger, Index: config.Index,
		Watch: func(ctx context.Context, addr string) (net.Conn, error) { return session.DialWatch(ctx, dialer, addr) },
		Dial: func(ctx context.Context, to session.Route, bulk bool) (net.Conn, error) {
			return session.Dial(ctx, dialer, to, bulk)
		},
		DialServices: func(ctx context.Context, to session.Route) (net.Conn, error) {
			return session.DialServices(ctx, dialer, to)
		},
	}
	if config.NoWatches {
		link.Watch = nil
	}
	h.link = session.NewLink(link, h)
	ctx, cancel := context.WithCancel(context.Background())
	h.cancel = cancel
	go func() {
		defer close(h.done)
		h.link.Run(ctx)
	}()
	return h
}

// Stop closes the connections of the host, kills its processes, and waits. Simulated jobs do not change.
func (h *Host) Stop() {
	h.cancel()
	<-h.done
	h.mu.Lock()
	for _, j := range h.jobs {
		if j.process != nil && j.outcome == nil {
			j.process.kill()
		}
	}
	h.mu.Unlock()
	h.processes.Wait()
}

// Print appends to the output of a running job.
func (h *Host) Print(job uint64, text string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if j := h.jobs[job]; j != nil {
		j.times = append(j.times, wire.Stamp{Offset: int64(len(j.output)), MS: time.Now().UnixMilli()})
		j.output = append(j.output, text...)
		j.wake()
	}
}

// Exit ends a running job with an exit code.
func (h *Host) Exit(job uint64, code int32) {
	h.End(job, model.Outcome{End: model.EndExited, ExitCode: &code})
}

// End ends a running job with an outcome, to which it adds the lease and the output.
func (h *Host) End(job uint64, o model.Outcome) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if j := h.jobs[job]; j != nil && j.outcome == nil {
		j.end(o)
		h.notify()
	}
}

// Running lists the numbers of the running jobs.
func (h *Host) Running() []uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	var all []uint64
	for n, j := range h.jobs {
		if j.outcome == nil {
			all = append(all, n)
		}
	}
	slices.Sort(all)
	return all
}

// Starts returns the number of starts of each lease. More than 1 breaks law 1.
func (h *Host) Starts() map[uint64]int {
	h.mu.Lock()
	defer h.mu.Unlock()
	out := map[uint64]int{}
	for lease, n := range h.starts {
		out[lease] = n
	}
	return out
}

// Welcomes returns how often a leader has admitted the host.
func (h *Host) Welcomes() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.welcomes
}

// Streams returns how many streams of output controllers have opened.
func (h *Host) Streams() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.streams
}

// SetSurvivors sets whether the host reports leftover processes of earlier jobs.
func (h *Host) SetSurvivors(found bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.survivors = found
}

func (j *hostJob) wake() {
	close(j.grown)
	j.grown = make(chan struct{})
}

func (j *hostJob) end(o model.Outcome) {
	sum := sha256.Sum256(j.output)
	o.JobRef, o.OutputLength, o.OutputDigest, o.OutputKnown = j.start.JobRef, uint64(len(j.output)), sum[:], true
	j.outcome = &o
	j.wake()
}

func (h *Host) notify() {
	select {
	case h.changed <- struct{}{}:
	default:
	}
}

// Hello implements session.Handler.
func (h *Host) Hello() wire.Hello {
	h.mu.Lock()
	defer h.mu.Unlock()
	hello := wire.Hello{MachineID: "machine-" + h.Name, BootID: h.bootID, Jobs: h.reported(), Version: "rig",
		Proof: model.Proof{SurvivorsChecked: true, SurvivorsFound: h.survivors}}
	for _, d := range h.Devices {
		d.Begun = h.fence.Begun[d.Name]
		if model.IsSlot(d.Name) {
			hello.Slots = append(hello.Slots, d)
		} else {
			hello.Devices = append(hello.Devices, d)
		}
	}
	for _, d := range h.Parts {
		d.Begun = h.fence.Begun[d.Name]
		hello.Parts = append(hello.Parts, d)
	}
	return hello
}

// Jobs implements session.Handler.
func (h *Host) Jobs() []wire.ReportedJob {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.reported()
}

// OutputLengths implements session.Handler.
func (h *Host) OutputLengths() (all []wire.OutputLength) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, j := range h.jobs {
		if j.outcome == nil && !h.noLengths {
			all = append(all, wire.OutputLength{JobRef: j.start.JobRef, Length: int64(len(j.output))})
		}
	}
	return all
}

// Idle implements session.Handler. No GPU is measured.
func (h *Host) Idle() []model.IdleJob { return nil }

func (h *Host) reported() []wire.ReportedJob {
	all := []wire.ReportedJob{}
	for n, j := range h.jobs {
		if j.acked {
			continue
		}
		r := wire.ReportedJob{Job: n, Lease: j.start.Lease, Phase: wire.PhaseRunning, MaxRuntimeS: j.start.MaxRuntimeS, MasterPort: 20000, TokenHash: h.tokenHash}
		if j.outcome != nil {
			r.Phase, r.MaxRuntimeS = wire.PhaseEnded, 0
		} else if h.starting {
			r.Phase, r.MaxRuntimeS, r.MasterPort = wire.PhaseStarting, 0, 0
		}
		all = append(all, r)
	}
	return all
}

// Order implements session.Handler. It decides like a real host.
func (h *Host) Order(_ context.Context, o wire.Order) wire.OrderAck {
	h.mu.Lock()
	defer h.mu.Unlock()
	defer h.notify()
	j := h.jobs[o.Job]
	if j != nil && j.start.Lease != o.Lease {
		j = nil
	}
	d := h.decide(o, j)
	if d.Action == orders.Reject {
		return wire.OrderAck{Code: d.Code, Message: d.Message}
	}
	if j == nil {
		j = &hostJob{start: *o.Start, grown: make(chan struct{})}
		h.jobs[o.Job] = j
	}
	switch d.Action {
	case orders.Report:
		j.acked = false
	case orders.Kill:
		if j.outcome == nil {
			killed := d.Kill.Outcome()
			killed.ExitCode = new(int32(143))
			if j.process == nil {
				j.end(killed)
			} else {
				j.process.killed = &killed
				j.process.kill()
			}
		}
	case orders.Extend:
		j.start.MaxRuntimeS = o.MaxRuntimeS
	case orders.Start, orders.RecordKilled:
		h.fence = h.fence.Raised(orders.Claim(o.Start.JobRef, o.Start.Hold, orders.NamesOf(o.Start.Devices)))
		if d.Action == orders.RecordKilled {
			j.end(d.Kill.Outcome())
			break
		}
		if o.Start.Hold == 0 {
			h.starts[o.Lease]++
		}
		if h.command == nil {
			break
		}
		if err := h.startProcess(j); err != nil {
			j.end(model.Outcome{End: model.EndStartFailed, Origin: model.OriginHost, ExitCode: new(int32(-1)), Reason: err.Error()})
		}
	case orders.RecordLost:
		j.end(model.Outcome{End: model.EndSupervisorDied, Origin: model.OriginAgent, Reason: "record lost"})
	case orders.RecordNoDevice:
		j.end(model.Outcome{End: model.EndStartFailed, Origin: model.OriginDevice, ExitCode: new(int32(-1)), Reason: "device " + d.Device + " is not declared"})
	}
	return wire.OrderAck{Job: h.one(o.Job)}
}

func (h *Host) decide(o wire.Order, j *hostJob) orders.Decision {
	host := orders.Host{Name: h.Name, Fence: h.fence}
	for _, d := range slices.Concat(h.Devices, h.Parts) {
		host.Devices = append(host.Devices, d.Name)
	}
	for _, each := range h.jobs {
		ended := each.outcome != nil
		view := orders.Job{JobRef: each.start.JobRef, Devices: orders.NamesOf(each.start.Devices), LimitS: each.start.MaxRuntimeS, Ended: ended, Ending: ended}
		if each == j {
			host.Job = &view
		} else {
			host.Others = append(host.Others, view)
		}
	}
	return orders.Decide(o, host)
}

func (h *Host) one(job uint64) *wire.ReportedJob {
	for _, r := range h.reported() {
		if r.Job == job {
			return &r
		}
	}
	return nil
}

// Outcomes implements session.Handler.
func (h *Host) Outcomes() []model.Outcome {
	h.mu.Lock()
	defer h.mu.Unlock()
	var all []model.Outcome
	for _, j := range h.jobs {
		if j.outcome != nil && !j.acked {
			all = append(all, *j.outcome)
		}
	}
	return all
}

// SetFacts changes the facts that the host reports about its devices.
func (h *Host) SetFacts(f wire.Facts) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.facts = f
	h.notify()
}

// Facts implements session.Handler.
func (h *Host) Facts() wire.Facts {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.facts
}

// Fault makes the host report a faulty device.
func (h *Host) Fault(f model.Fault) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.faults = append(h.faults, f)
	h.notify()
}

// Faults implements session.Handler.
func (h *Host) Faults() []model.Fault {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.faults)
}

// FaultAcked implements session.Handler.
func (h *Host) FaultAcked(a wire.FaultAck) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if a.Code == "" {
		h.faults = slices.DeleteFunc(h.faults, func(f model.Fault) bool { return f == a.Fault })
	}
}

// Changed implements session.Handler.
func (h *Host) Changed() <-chan struct{} { return h.changed }

// Acked implements session.Handler.
func (h *Host) Acked(a wire.OutcomeAck) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if j := h.jobs[a.Job]; j != nil && j.start.Lease == a.Lease {
		j.acked = true
	}
}

// Controllers implements session.Handler.
func (h *Host) Controllers([]wire.Controller) {}

// Welcomed implements session.Handler.
func (h *Host) Welcomed(wire.Welcome) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.welcomes++
}

// Seen implements session.Handler.
func (h *Host) Seen(uint64, uint64, uint64) error { return nil }

// ServeStream implements session.Handler.
func (h *Host) ServeStream(ctx context.Context, conn net.Conn) {
	offset, open, err := relay.ReadOpen(conn)
	if err != nil {
		conn.Close()
		return
	}
	number, _ := model.ParseJobID(open.Job)
	h.mu.Lock()
	h.streams++
	j, deleted := h.jobs[number], slices.Contains(h.deleted, number)
	h.mu.Unlock()
	if j == nil {
		if deleted {
			_ = relay.Send(ctx, conn, offset, deletedSource{offset, open.Follow}, relay.SendOptions{})
			return
		}
		_ = relay.Refuse(conn, wire.StreamError{Code: wire.CodeNotFound, Message: "no such job on this host", Retry: true})
		return
	}
	if open.Attach {
		h.serveAttached(ctx, conn, offset, open, j)
		return
	}
	_ = relay.Send(ctx, conn, offset, &hostSource{host: h, job: j, next: offset, follow: open.Follow}, relay.SendOptions{})
}

// hostSource reads the output of one simulated job.
type hostSource struct {
	host   *Host
	job    *hostJob
	next   int64
	follow bool
}

// Next implements relay.Source.
func (s *hostSource) Next(ctx context.Context) (relay.Record, error) {
	for {
		s.host.mu.Lock()
		output, times, outcome, grown := s.job.output, s.job.times, s.job.outcome, s.job.grown
		if s.job.withheld {
			output, outcome = output[:s.job.given], nil
		}
		hole := s.job.hole
		stream, end := s.job.streamAt(int(s.next))
		s.host.mu.Unlock()
		if from, to := int64(hole[0]), int64(hole[1]); from <= s.next && s.next < to {
			gap := relay.Gap{From: s.next, To: to, Cause: "spool corrupt"}
			s.next = to
			return gap, nil
		} else if s.next < from {
			output = output[:from]
		}
		if int64(len(output)) > s.next {
			data := relay.Data{Offset: s.next, Stream: stream, Bytes: output[s.next:min(end, len(output))], Times: times}
			s.next += int64(len(data.Bytes))
			return data, nil
		}
		if outcome != nil || !s.follow {
			return relay.End{Length: s.next, StreamEnd: wire.StreamEnd{Complete: outcome != nil}}, nil
		}
		select {
		case <-grown:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// The next methods of session.Handler concern files and GPUs, which a Host does not have.

func (h *Host) Receipts([]wire.Receipt)           {}
func (h *Host) Directories(wire.Directories)      {}
func (h *Host) SetUptime(int64)                   {}
func (h *Host) LowDisk() *wire.LowDisk            { return nil }
func (h *Host) Storage() *wire.StorageReport      { return nil }
func (h *Host) GPULoads() map[string]wire.GPULoad { return nil }

// Unopened implements session.Handler.
func (h *Host) Unopened() []wire.UnopenedJob {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.unopened
}

// SetUnopened sets the result of Unopened.
func (h *Host) SetUnopened(reports ...wire.UnopenedJob) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.unopened = reports
}
