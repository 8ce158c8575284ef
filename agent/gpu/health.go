package gpu

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"rcd/agent/probe"
	"rcd/internal/clock"
	"rcd/model"
)

const (
	// StateEvery is the interval at which the error counters of each GPU are read, for errors
	// without an event and GPUs without events. StateTimeout limits that; the timeout of the probe
	// is shorter.
	StateEvery   = 10 * time.Second
	StateTimeout = 8 * time.Second
	// maxBetween is the longest time between two reads that shows whether the GPU was used between
	// them. One read may fail.
	maxBetween = 3 * StateEvery
	// watchAgain is the pause before a failed watch is restarted. Reloading a driver takes seconds.
	watchAgain = 5 * time.Second
)

// Job is a job under a lease.
type Job struct{ Job, Lease uint64 }

// Health receives the errors of the host's GPUs, measures their use and finds leftovers of jobs on
// them. All methods may be called concurrently. The exported fields are set before Run.
type Health struct {
	devices *Devices
	lib     probe.Health // nil: there is none, and only simulated devices have a state
	names   []string     // of the devices, without their parts
	// simulated are the names of the simulated devices.
	simulated []string
	xids      func() map[uint64]probe.Meaning
	holders   func(device string) []Job
	// CleanWithin limits how long a GPU may take to be clean after a job. WatchAgain is the pause
	// after a failed watch. 0: the defaults.
	CleanWithin, WatchAgain time.Duration
	// StopAfter is how long a job may take to fail by itself when its GPU no longer works. 0: the default.
	StopAfter time.Duration
	// Stop is called each second for a job whose GPU no longer works, until the lease is over. It must
	// not block. nil: the job continues.
	Stop func(Job)
	// Kill is called once for a job whose lease has outgrown its part of a GPU. It must not block.
	// nil: the job continues.
	Kill func(Excess)
	// KillStray is called after each read for a job that computes on a GPU that is not its own. It must
	// not block. nil: the job continues.
	KillStray func(Stray)
	// Trees returns the processes of all jobs of the host that have no outcome. nil: none are known.
	Trees func() []Tree
	// HasCommand reports whether a job that is no hold runs on a simulated device. nil: none does.
	HasCommand func(device string) bool

	seesHostPIDs bool // probe.SeesHostPIDs, unless a test overrides it

	changed   chan struct{} // capacity 1; see saveSoon
	saving    sync.Mutex    // guards the file and saveFails; locked before mu
	saveFails bool

	mu         sync.Mutex        // guards what follows
	gpus       map[string]*state // by the name of the whole GPU
	meters     map[Job]*meter
	recordings map[Job]*recording
	file, boot string    // see Restore
	unsaved    bool      // the file lacks a change
	saved      time.Time // when it was written
	// scanned is closed and replaced after each scan of the GPUs.
	scanned chan struct{}
}

// state is the known state of one GPU.
type state struct {
	whole *tenancy
	// tenancies starts with whole, followed by the parts, including those of an earlier division.
	tenancies []*tenancy

	answered bool        // at least once, to this agent
	lost     bool        // as last reported by the driver
	last     probe.State // of the last read
	looked   bool        // last is valid
	read     time.Time   // when last was read
	use      model.GPUUse
	// idleFrom is the first of the latest reads, in all of which the GPU was idle; zero: the last one failed,
	// or the GPU was in use.
	idleFrom time.Time
	reported map[uint64]time.Time
	busy     int    // the number of the latest reads in which it computed without a lease
	coherent bool   // see SetModels
	unified  bool   // its memory is that of the host
	vram     uint64 // its label, in bytes; 0: not known
	// From the last read of its use.
	responds bool
	outside  outside
	// partsOutside is like outside, but with thresholds relative to the size of a part.
	partsOutside outside
	unexplained  lasting // see foreignUse
	// exited is when each process that the driver still lists was first seen to have exited, by PID.
	exited map[int]time.Time
	// straying is when each job of another GPU was first seen to compute on this one; see takeStrays.
	straying map[Job]time.Time
	// See sampleDue.
	sampling bool
	sampled  time.Time
	// The last memory that was reported, and when.
	memory     memory
	memoryRead time.Time
}

// tenancy is the state of one device: a whole GPU or one of its parts.
type tenancy struct {
	name   string
	parts  int                // the N in a part's name, such as 4 in gpu3-1of4; 1 for a whole GPU
	lease  *lease             // nil: none runs, and the last one has left nothing
	errors map[Job][]jobError // of each job of the lease
	killed map[uint64]bool    // the jobs of the lease that were passed to Health.Kill
	// From the last read of the GPU's use.
	begun time.Time         // when the newest read began
	byJob map[uint64]uint64 // bytes of the processes of each job of the lease
	bytes uint64            // their sum
	loose uint64            // bytes that may be those of the lease, but of no known job
}

// NewHealth returns the health of the GPUs of devices, after Declare. xids returns the configured
// meanings of error numbers, holders the jobs that currently use a device, all of one lease.
func NewHealth(devices *Devices, xids func() map[uint64]probe.Meaning, holders func(device string) []Job) *Health {
	h := &Health{devices: devices, xids: xids, holders: holders, gpus: map[string]*state{}, meters: map[Job]*meter{}, changed: make(chan struct{}, 1)}
	h.recordings = map[Job]*recording{}
	h.scanned = make(chan struct{})
	h.seesHostPIDs = probe.SeesHostPIDs()
	h.lib, _ = devices.Library.(probe.Health)
	for _, d := range devices.declared {
		h.names = append(h.names, d.Name)
		if d.Simulated {
			h.simulated = append(h.simulated, d.Name)
		}
	}
	return h
}

// Watches reports whether one of the devices is a GPU that can be examined.
func (h *Health) Watches(devices ...string) bool {
	for _, device := range devices {
		if h.lib != nil && h.devices.UUID(device) != "" {
			return true
		}
	}
	return false
}

// of returns the state of a device's GPU. The caller holds mu.
func (h *Health) of(device string) *state {
	card := h.devices.cardName(device)
	s := h.gpus[card]
	if s == nil {
		s = &state{reported: map[uint64]time.Time{}}
		h.gpus[card] = s
		for _, name := range h.devices.Names(card) {
			h.on(name)
		}
		s.whole = s.tenancies[0]
	}
	return s
}

// on returns the tenancy of a device. The caller holds mu.
func (h *Health) on(device string) *tenancy {
	s := h.of(device)
	if i := slices.IndexFunc(s.tenancies, func(t *tenancy) bool { return t.name == device }); i >= 0 {
		return s.tenancies[i]
	}
	_, parts := h.devices.Card(device)
	t := &tenancy{name: device, parts: parts, errors: map[Job][]jobError{}, killed: map[uint64]bool{}}
	s.tenancies = append(s.tenancies, t)
	return t
}

// tenants are the lease and the jobs on a device at one moment.
type tenants struct {
	*tenancy
	was     *lease // tenancy.lease at that moment
	holders []Job
}

// tenantsOf returns the tenants of each device on a device's GPU. The caller does not hold mu.
func (h *Health) tenantsOf(device string) (all []tenants) {
	h.mu.Lock()
	h.on(device) // it may be a part of an earlier division
	for _, t := range h.of(device).tenancies {
		all = append(all, tenants{tenancy: t, was: t.lease})
	}
	h.mu.Unlock()
	for i := range all {
		all[i].holders = h.holders(all[i].name)
	}
	return all
}

// isHeld reports whether a job uses one of the devices.
func isHeld(all []tenants) bool {
	return slices.ContainsFunc(all, func(t tenants) bool { return len(t.holders) > 0 })
}

// Run receives the errors of every device, samples the use of jobs and stops those whose GPU no longer
// works, until ctx ends.
func (h *Health) Run(ctx context.Context) {
	if h.lib == nil && len(h.simulated) == 0 {
		return
	}
	h.mu.Lock()
	maps.DeleteFunc(h.meters, func(_ Job, m *meter) bool { return !m.claimed })
	h.mu.Unlock()
	var wait sync.WaitGroup
	defer wait.Wait()
	wait.Go(func() { h.keepSaved(ctx) })
	if h.lib != nil {
		for _, device := range h.names {
			wait.Go(func() { h.watch(ctx, device) })
		}
	}
	for clock.Sleep(ctx, sampleEvery) == nil {
		h.sampleDue(ctx, &wait)
		h.stopDoomed()
	}
}

// watch receives the errors of one device as they happen. It restarts when the driver returns, and
// when the device becomes a GPU.
func (h *Health) watch(ctx context.Context, device string) {
	failing := false
	var scanned <-chan struct{}
	for ; ctx.Err() == nil; h.awaitScan(ctx, scanned) {
		h.mu.Lock()
		scanned = h.scanned
		h.mu.Unlock()
		uuid := h.devices.UUID(device)
		if uuid == "" {
			continue
		}
		err := h.lib.Watch(ctx, uuid, func(e probe.Event) {
			failing = false
			h.report(device, e)
		})
		switch {
		case ctx.Err() != nil:
		case errors.Is(err, probe.ErrNoEvents):
			h.devices.Log.Info("the GPU reports no error events; reading its counters instead", "device", device, "every", StateEvery, "reason", err)
			return
		case errors.Is(err, probe.ErrLost):
			// A wait for events may fail because another GPU is lost.
			h.readStates(ctx, []string{device})
		case !failing && !errors.Is(err, probe.ErrAbsent):
			failing = true
			h.devices.Log.Warn("errors of the GPU are not received until its driver responds", "device", device, "err", err)
		}
	}
}

// awaitScan waits before a watch restarts. A scan ends the wait, because it can put the GPU into
// service, and the errors of the first job must not be lost.
func (h *Health) awaitScan(ctx context.Context, scanned <-chan struct{}) {
	select {
	case <-ctx.Done():
	case <-scanned:
	case <-time.After(cmp.Or(h.WatchAgain, watchAgain)):
	}
}

// Labels reads the error counters of all GPUs and returns the labels of their state. Labels that do
// not apply are missing.
func (h *Health) Labels(ctx context.Context) (map[string]map[string]string, error) {
	h.readStates(ctx, h.names)
	h.mu.Lock()
	defer h.mu.Unlock()
	all := map[string]map[string]string{}
	for device, s := range h.gpus {
		all[device] = map[string]string{}
		if s.last.RemapPending {
			all[device]["remap_pending"] = strconv.FormatBool(true)
		}
		if s.last.RemapFailed {
			all[device]["remap_failed"] = strconv.FormatBool(true)
		}
	}
	return all, nil
}

// readStates reads the error counters of devices concurrently. If a GPU does not respond, its last
// state stays.
func (h *Health) readStates(ctx context.Context, devices []string) {
	var wait sync.WaitGroup
	for _, device := range devices {
		if !h.Watches(device) {
			continue
		}
		wait.Go(func() {
			now, err := h.lib.State(ctx, h.devices.UUID(device))
			switch {
			case errors.Is(err, probe.ErrLost):
				h.lost(device, err)
			case err != nil:
				if errors.Is(err, probe.ErrUnknown) {
					h.reportGone(device)
				}
				h.mu.Lock()
				h.of(device).idleFrom = time.Time{}
				h.mu.Unlock()
				h.devices.Log.Debug("state of the GPU not read; the last one stays", "device", device, "err", err)
			default:
				h.compare(device, now)
			}
		})
	}
	wait.Wait()
}

// lost reports a GPU that no longer works: once for each job, and without a job once until it works
// again.
func (h *Health) lost(device string, err error) {
	all := h.tenantsOf(device)
	h.mu.Lock()
	s := h.of(device)
	isNew := !isHeld(all) && !s.lost
	for _, t := range all {
		isNew = isNew || slices.ContainsFunc(t.holders, func(j Job) bool { return t.find(j, probe.XIDOffTheBus) < 0 })
	}
	s.answered, s.lost, s.idleFrom = true, true, time.Time{}
	h.mu.Unlock()
	if isNew {
		h.report(device, probe.Event{XID: probe.XIDOffTheBus, Detail: err.Error()})
	}
}

// Used returns how much the GPUs of devices have been used since the start of the agent, summed over
// the GPUs. A GPU counts as idle between two reads in which its utilisation was zero.
func (h *Health) Used(devices []string) (sum model.GPUUse) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, device := range devices {
		if s := h.gpus[h.devices.cardName(device)]; s != nil {
			sum.MeasuredMS += s.use.MeasuredMS
			sum.IdleMS += s.use.IdleMS
		}
	}
	return sum
}

// Idle returns the time between the first and the last of the latest reads, in all of which all GPUs of
// devices were idle; 0: one was in use, or could not be read. It returns false if the use of one is not
// measured. A part is idle only if its whole GPU is.
func (h *Health) Idle(devices []string) (idle time.Duration, measured bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, device := range devices {
		s := h.gpus[h.devices.cardName(device)]
		if s == nil || !s.looked || !s.last.Measured || time.Since(s.read) >= maxBetween {
			return 0, false
		}
		between := time.Duration(0)
		if !s.idleFrom.IsZero() {
			between = s.read.Sub(s.idleFrom)
		}
		if i == 0 || between < idle {
			idle = between
		}
	}
	return idle, len(devices) > 0
}

// compare reports the errors between the last state of a GPU and the current one. In the first read
// of this agent, a counter shows no new error, but a condition still needs an operator.
func (h *Health) compare(device string, now probe.State) {
	leased := isHeld(h.tenantsOf(device))
	h.mu.Lock()
	s := h.of(device)
	if s.busy++; leased || now.Utilization < busyUtilization {
		s.busy = 0
	}
	was, looked := s.last, s.looked
	if between := time.Since(s.read); looked && was.Measured && now.Measured && between < maxBetween {
		s.use.MeasuredMS += between.Milliseconds()
		if was.Idle && now.Idle {
			s.use.IdleMS += between.Milliseconds()
		}
	}
	switch {
	case !now.Measured || !now.Idle:
		s.idleFrom = time.Time{}
	case s.idleFrom.IsZero() || time.Since(s.read) >= maxBetween:
		s.idleFrom = time.Now()
	}
	s.answered, s.lost, s.last, s.looked, s.read = true, false, now, true, time.Now()
	h.mu.Unlock()
	if looked && now.Uncorrected > was.Uncorrected {
		h.report(device, probe.Event{XID: probe.XIDDoubleBit, Detail: fmt.Sprintf("%d more in the counter of the GPU", now.Uncorrected-was.Uncorrected)})
	}
	if now.RemapPending && !was.RemapPending {
		h.report(device, probe.Event{XID: probe.XIDRemapped, Detail: "requires a reset of the GPU"})
	}
	if now.RemapFailed && !was.RemapFailed {
		h.report(device, probe.Event{XID: probe.XIDRemapFailed})
	}
	if now.Recovery != "" && now.Recovery != was.Recovery {
		check := model.CheckNone
		if now.Transient {
			check = model.CheckRecovery
		}
		h.reportChecked(device, probe.Event{XID: probe.XIDRecoveryRequest, Detail: now.Recovery}, check)
	}
}

// Recovered returns model.CheckRecovery for each device for whose GPU the driver requested no action in
// a recent read.
func (h *Health) Recovered() (passed []model.PassedCheck) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, device := range h.names {
		s := h.gpus[device]
		if s == nil || s.lost || time.Since(s.read) >= maxBetween {
			continue
		}
		if s.last.Recovery == "" && h.Watches(device) {
			for _, name := range h.devices.Names(device) {
				passed = append(passed, model.PassedCheck{Device: name, Check: model.CheckRecovery})
			}
		}
	}
	return passed
}
