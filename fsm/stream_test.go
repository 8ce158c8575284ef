package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// chooser makes the random choices of a stream.
type chooser interface {
	// upTo returns a number in [0, n).
	upTo(n int) int
}

// stream creates random entries: agents, submits, reports, kills, sweeps, failovers, stale
// proposers and clock steps. stream_fleet_test.go contains the commands about hosts and devices. It
// uses the current state, so that most commands are valid, and adds invalid ones.
type stream struct {
	served bool // most hosts serve results

	c         chooser
	l         *log
	hosts     int
	instances map[string]int
	boots     map[string]int
	requests  int
	adjust    func(body any) // changes each command; may be nil

	upgradeEvery int // the mean number of steps before the feature level rises; 0: never
}

func newStream(c chooser, l *log, hosts int) *stream {
	return &stream{c: c, l: l, hosts: hosts, instances: map[string]int{}, boots: map[string]int{}}
}

// drawStream returns a stream in a new cluster whose feature level is lowest or higher. If that is
// not the highest level, the stream raises it after a quarter of the steps, on average.
func drawStream(tb testing.TB, c chooser, hosts int, lowest uint32, steps int) *stream {
	s := newStream(c, beganAt(tb, drawLevel(c, lowest)), hosts)
	s.upgradeEvery = max(steps/4, 1)
	return s
}

// drawLevel returns the highest feature level three times in four, and otherwise a lower one that
// is at least lowest.
func drawLevel(c chooser, lowest uint32) uint32 {
	if lowest == featureLevel || c.upTo(4) < 3 {
		return featureLevel
	}
	return lowest + uint32(c.upTo(int(featureLevel-lowest)))
}

// canUpgrade reports whether the stream may raise the feature level in its next entry.
func (s *stream) canUpgrade() bool {
	v := s.l.m.View()
	return s.upgradeEvery > 0 && v.FeatureLevel() < featureLevel && v.Term() == s.l.term
}

func (s *stream) one(of int) bool { return s.c.upTo(of) == 0 }

func pick[T any](s *stream, of ...T) T { return of[s.c.upTo(len(of))] }

// step applies one more entry.
func (s *stream) step() {
	switch {
	case s.l.term == 0 || s.one(80) || (s.l.term != s.l.m.View().Term() && s.one(4)):
		s.l.advanceMS(int64(s.c.upTo(2)) * pick(s, 0, 1, 5000, 3*hourMS, -hourMS))
		s.l.lead()
		return
	case s.canUpgrade() && s.one(s.upgradeEvery):
		s.l.raiseTo(drawLevel(s.c, s.l.m.View().FeatureLevel()+1))
		return
	case s.one(50):
		s.l.term++ // the leader has not begun its epoch, so its commands are stale
	}
	s.l.advanceMS(int64(s.c.upTo(20)) * pick[int64](s, 0, 1, 50, 1000, 1000, 60_000))
	believed := s.l.term
	if s.one(20) && believed > 1 {
		believed--
	}
	var raw [][]byte
	for range 1 + s.c.upTo(4) {
		request := command.Request{}
		if s.one(3) {
			s.requests++
			n := s.requests - s.c.upTo(min(s.requests, 6))
			request = command.Request{Scope: pick(s, "a", "b"), ID: fmt.Sprint("r", n), Digest: []byte{byte(s.c.upTo(2))}, Strict: s.one(2)}
		}
		body := s.body()
		if s.adjust != nil {
			s.adjust(body)
		}
		if h := s.holdOf(body); h != nil && h.Identity != request.Scope {
			request = command.Request{Scope: h.Identity, ID: fmt.Sprint("inside", s.l.index, len(raw))} // from its owner
		}
		if b, ok := body.(*command.JobEnqueue); ok && s.l.m.View().Job(b.Repeats) != nil {
			request = command.Request{Scope: s.l.m.View().Job(b.Repeats).Identity, ID: fmt.Sprint("again", s.l.index, len(raw))}
		}
		raw = append(raw, encode(s.l.tb, request, body))
	}
	s.l.applyAs(believed, raw...)
}

func (s *stream) body() any {
	if s.canRequeue() && s.one(10) {
		return s.returnsBody()
	}
	switch s.c.upTo(26) {
	case 0:
		return s.register()
	case 1, 2, 3, 4, 5:
		return s.enqueue()
	case 6, 7, 8, 16:
		return s.start()
	case 9, 10:
		return s.finish()
	case 11, 17:
		return &command.JobKill{Job: s.jobNumber(), By: pick(s, "ann", "bob", ""), Admin: s.one(3), Detached: s.one(2)}
	case 12:
		return &command.DeviceClear{Device: s.device()}
	case 13:
		return s.sweep()
	case 14:
		if s.one(2) {
			return s.sweep()
		}
		return &command.JobPrune{Limit: uint32(s.c.upTo(30))}
	case 15, 18:
		return s.config()
	}
	return s.fleetBody()
}

func (s *stream) host() string { return fmt.Sprint("h", s.c.upTo(s.hosts)) }

func (s *stream) device() string { return fmt.Sprintf("%s:g%d", s.host(), s.c.upTo(3)) }

func (s *stream) instance(host string) string {
	if s.one(12) {
		return "nobody"
	}
	return fmt.Sprint("i", s.instances[host])
}

func (s *stream) jobNumber() uint64 {
	v := s.l.m.View()
	if active := v.Active(); len(active) > 0 && !s.one(4) {
		return active[s.c.upTo(len(active))].Number
	}
	return uint64(s.c.upTo(int(v.meta.LastJob) + 2))
}

func (s *stream) register() any {
	host := s.host()
	if !s.one(4) {
		s.instances[host]++
		if s.one(5) {
			s.boots[host]++
		}
	}
	b := &command.AgentRegister{
		Host: host, MachineID: "m" + host, BootID: fmt.Sprint("b", s.boots[host]), Instance: fmt.Sprint("i", s.instances[host]),
		Proof:              model.Proof{Isolated: s.one(4), SurvivorsChecked: s.one(2), SurvivorsFound: s.one(4)},
		RequireManualClear: s.one(10),
	}
	if s.one(30) {
		b.MachineID = "another"
	}
	v := s.l.m.View()
	for i := range 3 {
		if s.one(8) {
			continue
		}
		d := model.DeviceSpec{Name: fmt.Sprint("g", i), MaxRuntimeS: pick[int64](s, 0, 0, 60, 3600), KeepDetected: s.one(4)}
		d.Declared = append(d.Declared, model.KV{Key: "n", Value: fmt.Sprint(s.c.upTo(4))})
		if s.one(2) {
			d.Declared = append(d.Declared, model.KV{Key: "fast", Value: "yes"})
		}
		if s.canRequeue() && s.instances[host]%8 != 7 { // otherwise the agent is of an older build
			d.Declared = append(d.Declared, model.KV{Key: model.ProtocolLabel, Value: fmt.Sprint(model.ProtocolRequeue)})
		}
		d.Detected = append(d.Detected, model.KV{Key: "vram", Value: pick(s, "40G", "80G")}, model.KV{Key: "vram_free", Value: pick(s, "1G", "39G", "80G")})
		if row := v.Device(host + ":" + d.Name); row != nil && !s.one(3) {
			d.Begun = row.HighestLease
		}
		b.Devices = append(b.Devices, d)
	}
	for _, j := range v.LiveJobsOn(host) {
		if !s.one(3) {
			b.Jobs = append(b.Jobs, ref(j))
		}
	}
	if s.one(4) {
		if j := v.Job(s.jobNumber()); j != nil {
			b.Jobs = append(b.Jobs, ref(j))
		}
	}
	return b
}

func (s *stream) enqueue() any {
	v := s.l.m.View()
	b := &command.JobEnqueue{}
	n := 1
	if s.one(6) {
		n = 1 + s.c.upTo(5)
	}
	for range n {
		spec := model.JobSpec{
			Command: []string{"run", fmt.Sprint(s.c.upTo(100))}, Submitter: pick(s, "ann", "bob"),
			Priority: int8(s.c.upTo(21) - 10), MaxRuntimeS: pick[int64](s, 0, 0, 30, 60, 61, 3600, 7200, -1), NoWait: s.one(8),
		}
		if s.one(2) {
			spec.Priority = 0
		}
		if s.one(2) {
			spec.Pinned = s.device()
		} else {
			spec.Selector = pick(s, "vram>=40G", "vram>=80G", "n=1", "n>=2", "fast", "!fast", "n in (0,3)", "vram_free>=30G", "vram>=40G,fast", "n=9", "zz", "n>>1")
		}
		if s.one(8) {
			spec.Kind, spec.Command, spec.MaxRuntimeS = model.KindHold, nil, 60
			if s.one(2) {
				spec.SessionS = pick[int64](s, model.MinSessionS, 60, 600, 0, 5)
			}
		} else if s.one(5) {
			s.inside(&spec)
		} else if s.one(8) {
			spec = model.JobSpec{Kind: model.KindCopy, Pinned: s.device(), Submitter: spec.Submitter, Stdio: model.StdioPipe}
			if j := v.Job(s.jobNumber()); j != nil && s.one(2) {
				spec.Pinned, spec.Of, spec.Submitter = "", j.Number, j.Submitter
			}
		}
		if spec.Priority > 0 || spec.Kind == model.KindHold {
			spec.Notify = []string{"ann"}
		}
		if s.one(25) {
			spec.Submitter = ""
		}
		if s.one(25) {
			spec.Priority = 11
		}
		if v.FeatureLevel() >= command.LevelAfter {
			s.addParents(&spec)
		}
		if s.canRequeue() && (n == 1 || s.one(4)) {
			s.addEndOptions(&spec)
		}
		b.Jobs = append(b.Jobs, spec)
		if spec.Hold != 0 && s.one(30) {
			b.Jobs = slices.Repeat([]model.JobSpec{spec}, maxInside+1)
		}
	}
	return b
}

func (s *stream) reported() (model.JobRef, string, string) {
	n := s.jobNumber()
	r, host := model.JobRef{Job: n}, s.host()
	if j := s.l.m.View().Job(n); j != nil {
		r, host = ref(j), j.Host
	}
	if s.one(15) {
		r.Lease++
	}
	return r, host, s.instance(host)
}

func (s *stream) start() any {
	r, host, instance := s.reported()
	return &command.JobStart{JobRef: r, Host: host, Instance: instance}
}

func (s *stream) finish() any {
	r, host, instance := s.reported()
	b := &command.JobFinish{
		Host: host, Instance: instance, Outcome: model.Outcome{
			JobRef: r, End: model.EndKind(s.c.upTo(4)), Reason: pick(s, "", "cancelled"),
			Origin: model.Origin(s.c.upTo(7)), OutputKnown: !s.one(4), OutputLength: uint64(s.c.upTo(100)), OutputGap: s.one(5),
		},
	}
	if !s.one(5) {
		code := int32(s.c.upTo(3))
		b.ExitCode = &code
	}
	if s.one(8) {
		b.Faults = []model.Fault{{Detail: "pid 77 will not end"}}
	}
	if s.canRequeue() {
		s.addStop(b)
	}
	return b
}

func (s *stream) sweep() any {
	v := s.l.m.View()
	ms := func() int64 { return pick[int64](s, 0, 3000, 30_000, 10*minuteMS, hourMS) }
	b := &command.Sweep{EpochMS: pick[int64](s, 0, 5000, hourMS, hourMS, hourMS)}
	for range s.c.upTo(3) {
		h := s.host()
		b.Silent = append(b.Silent, command.AgentSilence{Host: h, Instance: s.instance(h), SilenceMS: ms(), DetachedMS: ms()})
	}
	if s.one(6) { // a network failure
		long := ms()
		for i := range s.hosts {
			h := fmt.Sprint("h", i)
			b.Silent = append(b.Silent, command.AgentSilence{Host: h, Instance: s.instance(h), SilenceMS: long, DetachedMS: long})
		}
	}
	for range s.c.upTo(3) {
		h := s.host()
		b.Contacts = append(b.Contacts, command.AgentContact{Host: h, Instance: s.instance(h)})
	}
	leases := v.Leases()
	for range s.c.upTo(2) {
		n := uint64(s.c.upTo(int(v.meta.LastLease) + 2))
		if len(leases) > 0 {
			n = leases[s.c.upTo(len(leases))].Number
		}
		b.Missing = append(b.Missing, command.MissingLease{Lease: n, MissingMS: ms()})
	}
	for _, h := range v.Sessions() {
		if s.one(2) {
			b.Sessions = append(b.Sessions, command.SessionSilence{Job: h.Number, SilenceMS: pick[int64](s, 0, 0, 10_000, 40_000, hourMS)})
		}
	}
	if v.Settings().IdleAfterMS != 0 {
		for _, j := range v.Active() {
			if !s.one(4) {
				b.Idle = append(b.Idle, model.IdleJob{JobRef: ref(j), IdleMS: ms()})
			}
		}
	}
	for range s.c.upTo(4) {
		n := s.jobNumber()
		b.Unordered = append(b.Unordered, n)
		for _, in := range v.LiveInside(n) {
			if !s.one(4) {
				b.Unordered = append(b.Unordered, in.Number)
			}
		}
		if j := v.Job(n); j != nil && j.State == model.JobAssigned { // the host died
			b.Silent = append(b.Silent, command.AgentSilence{Host: j.Host, Instance: s.instance(j.Host), SilenceMS: 3000, DetachedMS: 3000})
		}
	}
	return b
}

func (s *stream) config() any {
	if s.one(2) { // remove the limits of the queue
		return &command.ConfigSet{Settings: []command.Setting{{Name: "max_selectors", Value: 100}, {Name: "max_requests", Value: 10_000}, {Name: "max_finished", Value: 1000}}}
	}
	names := slices.DeleteFunc(SettingNames(), func(n string) bool {
		return n == "max_queued" || n == "max_hosts" || n == "max_array" || n == "max_devices_in_host" || n == "max_labels" ||
			n == "fair_turns" || // see TestLawsHoldWithTurns
			n == "max_bundle_bytes" || n == "max_bundle_share_bytes" // the lease table only stores these
	})
	name := pick(s, pick(s, names...), "retain_disconnected_jobs", "mass_permit", "flap_limit", "aging_ms", "max_requests", "max_finished")
	value := pick[int64](s, 0, 1, 50, 10_000, 600_000, 1_000_000, 30*minuteMS)
	return &command.ConfigSet{Settings: []command.Setting{{Name: name, Value: value}}}
}

// TestTheStreamContainsEveryCommand: a stream that never reaches a rule does not test it. The seed
// is fixed.
func TestTheStreamContainsEveryCommand(t *testing.T) {
	l := began(t)
	l.check = false
	l.ok(configured("max_sheet_bytes", 50)) // below the longest sheet of the stream
	s := newStream(seeded{rand.New(rand.NewPCG(3, 3))}, l, 8)
	for range 8000 {
		s.step()
	}
	kinds := map[command.Kind]int{}
	for _, e := range l.entries {
		entry, commands, err := decode(e.data)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range commands {
			if entry.Term == e.term {
				kinds[c.Kind]++
			}
		}
	}
	for _, state := range []model.JobState{model.JobFailed, model.JobKilled, model.JobLost} {
		if l.load.inside[state] < 5 {
			t.Errorf("%d jobs inside holds ended as %s", l.load.inside[state], state)
		}
	}
	t.Logf("inside %v; kinds %v; codes %v; events %v", l.load.inside, kinds, l.load.codes, l.load.events)
	for k := command.KindEpochBegin; k <= command.KindHostDrain; k++ {
		if kinds[k] < 5 && k != 22 && k != 23 { // kinds that no longer exist
			t.Errorf("%s occurred %d times", k, kinds[k])
		}
	}
	for e := command.EventEpoch; e <= command.EventHostUndrained; e++ {
		if e != command.EventInvariant && l.load.events[e] == 0 {
			t.Errorf("event %d never happened", e)
		}
	}
	for _, code := range []command.Code{
		command.StaleEpoch, command.BadRequest, command.BadSelector, command.PriorityOutOfRange, command.UnknownDevice,
		command.NoMatchingDevice, command.RuntimeAboveLimit, command.NotPlaced, command.KeyReused, command.NotFound,
		command.NotJobOwner, command.NotCancellable, command.DeviceNotCleared, command.StaleInstance, command.WrongMachine,
		command.StaleLease, command.AlreadyEnded, command.SettingRefused, command.DeviceNotFound, command.DeviceBusy,
		command.SheetTooLarge, command.NotExtendable, command.NotReleasable,
		command.FeatureRefused, command.StaleCheckpoint, command.UnknownAgent,
		command.HoldEnded, command.HoldWaiting,
	} {
		if l.load.codes[code] == 0 {
			t.Errorf("code %s never occurred", code)
		}
	}
	if text := fmt.Sprint(l.m.View().Counts()); l.load.mostQueue < 100 {
		t.Errorf("%d jobs were queued at most; at the end %s", l.load.mostQueue, text)
	}
}
