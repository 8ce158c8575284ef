package fsm

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// addResults gives most jobs a directory and some a source, and lets hosts report as agents with results do.
func (s *stream) addResults(body any) {
	v := s.l.m.View()
	prepared := func(number uint64) *model.Prepared {
		j := v.Job(number)
		if j == nil || j.Work == nil || !v.storesResults(j.Host) {
			return nil
		}
		return &model.Prepared{Reused: j.Work.Reuses && !s.one(8), Lost: s.one(16)}
	}
	switch b := body.(type) {
	case *command.AgentRegister:
		b.Protocol = pick[uint32](s, model.ProtocolRequeue, model.ProtocolResults, model.ProtocolResults, model.ProtocolResults, model.ProtocolResults, model.ProtocolResults)
		if s.served && !s.one(12) {
			b.Protocol = model.ProtocolServed
		}
	case *command.JobStart:
		b.TokenHash, b.Prepared = strings.Repeat("ab", 32), prepared(b.Job)
	case *command.JobFinish:
		if !s.one(4) {
			b.Prepared = prepared(b.Job)
		}
	case *command.JobChange:
		b.NoResults, b.StopWaiting = s.one(4), s.served && s.one(4)
	case *command.JobEnqueue:
		for i := range b.Jobs {
			if spec := &b.Jobs[i]; spec.Kind == model.KindJob && !s.one(8) {
				s.addResultOptions(spec, b.Repeats)
			}
		}
		if s.one(8) {
			b.Evicted = []string{strings.Repeat("1", 64)}
		}
	}
}

func (s *stream) addResultOptions(spec *model.JobSpec, repeats uint64) {
	v := s.l.m.View()
	*spec = withBundle(*spec, "0")
	if s.one(3) {
		spec.Results = []string{"."}
	}
	if s.served && s.one(2) {
		spec.Results = []string{"out"}
	}
	if spec.Hold != 0 {
		return
	}
	spec.Retries, spec.Resume = uint32(s.c.upTo(3)), repeats
	for range s.c.upTo(3) * s.c.upTo(2) {
		source := v.Job(v.LastJob() - uint64(s.c.upTo(12)))
		switch {
		case source == nil:
			continue
		case s.one(4):
			spec.Resume = source.Number
		default:
			spec.From = append(spec.From, pick(s, asParents(source)...))
			spec.From[len(spec.From)-1].Any = !s.one(4)
		}
		spec.Submitter, spec.NoWait = source.Submitter, false
	}
}

// stepWithResults applies a command that lets jobs run, return and store results, or any other entry.
func (s *stream) stepWithResults() {
	v := s.l.m.View()
	active, uploads := v.Active(), v.UploadsOn(s.host())
	var body any
	switch n := s.c.upTo(20); {
	case n < 3 && len(uploads) > 0:
		j := pick(s, uploads...)
		b := pick(s, stored(j, "1"), stored(j, "2"), unsaved(j, 0), unsaved(j, model.UnsavedNoRoom), unsaved(j, model.UnsavedNoRoom), unsaved(j, model.UnsavedDeleted))
		if j.WantsSave() {
			b.Request = j.Work.Requested
		} else if j.WantsRest() {
			b.Part = model.PartRest
		}
		body = b
	case n < 10 && len(active) > 0:
		j := pick(s, active...)
		instance := v.Agent(j.Host).Instance
		body = pick[any](s, requeueOf(j), &command.ResultsSave{JobRef: ref(j)}, exited(j, instance, int32(s.c.upTo(2))))
		if step := j.Phase().Step; step == model.StepStarting {
			body = started(j, instance)
			if parts := servedParts(v, j); len(parts) > 0 && s.one(3) {
				cause := pick(s, model.UnsavedHostAway, model.UnsavedDeleted, model.UnsavedUnreadable, model.UnsavedOldHost)
				s.l.one(unfetched(j, instance, pick(s, parts...), cause))
				return
			}
		} else if step == model.StepStopping {
			body = exited(j, instance, 0)
		}
	case n < 13 && v.queueLen() < 6:
		spec := model.JobSpec{Selector: "!zz", Command: []string{"true"}, Submitter: "ann", Hosts: pick[uint32](s, 0, 0, 0, 2)}
		s.addEndOptions(&spec)
		b := submit(spec)
		if s.one(5) {
			b.Each = seeds(3).Each
		}
		body = b
	case n < 15:
		body = pick[any](s, &command.DeviceClear{Device: s.device()}, &command.HostDrain{Host: s.host(), Off: true}, s.repeat(), s.change())
	default:
		s.stepWithIdleDevices()
		return
	}
	s.addResults(body)
	s.l.one(body)
}

// checkStarts fails if a job has started without its last results and without a note. It counts in seen what has
// happened between two states.
func checkStarts(t *testing.T, before, after *View, seen map[string]int) {
	for _, j := range after.jobs.scan {
		was := before.Job(j.Number)
		if was == nil || j.Work == nil {
			continue
		}
		old, now := was.WorkState(), j.Work
		moved := !old.Run.IsZero() && now.Run.Host != old.Run.Host
		noted := slices.ContainsFunc(now.Notes, func(n model.WorkNote) bool { return n.Attempt == now.Run.Attempt })
		hasAll := now.Stored != nil && now.Stored.Final && now.Stored.Lease >= old.Run.Lease
		fetched := now.Fallback != nil && now.Fallback.Lease >= old.Run.Lease
		if moved && !fetched && j.Rank == 0 && !j.NoResults && !hasAll && !noted {
			t.Fatalf("index %d: job %d has moved from %+v to %+v without a note", after.Index(), j.Number, old, now)
		}
		for what, happened := range map[string]bool{
			"moved": moved && hasAll, "noted": moved && noted, "bound": j.BoundTo() != old.BoundTo && j.WantsUpload(),
			"bound by a source": j.BoundTo() != "" && !j.WantsUpload(), "gate": j.Gates&^was.Gates&model.GateResults != 0,
			"fetched": moved && fetched && !hasAll, "away": awaitsHost(j), "unfetched": j.Unfetched > was.Unfetched,
			"saved": now.Answered > old.Answered, "source read": j.HasSources() && now.Run.Lease != old.Run.Lease,
		} {
			if happened {
				seen[what]++
			}
		}
	}
}

// TestLawsHoldWithResults applies random streams with uploads and sources. A second machine often restores a
// snapshot, and must decide the same. Each stream ends with the restore of a backup.
func TestLawsHoldWithResults(t *testing.T) {
	const rounds, entries = 36, 400
	seed, seen := seedOf(t), map[string]int{}
	for round := range uint64(rounds) {
		s := drawStream(t, seeded{rand.New(rand.NewPCG(seed, 52+round))}, 3, command.LevelServed, entries)
		l := s.l
		l.ok(configured("preempt_after_ms", 0))
		s.adjust, s.served = s.addResults, round >= 12
		for range 6 {
			b := s.register()
			s.adjust(b)
			l.one(b)
		}
		other, backup, earlier := restored(t, l.m), contents(t, l.m), l.m.View()
		for i := range entries {
			before := l.m.View()
			l.entries = nil
			s.stepWithResults()
			checkStarts(t, before, l.m.View(), seen)
			for _, e := range l.entries {
				if _, _, err := other.Apply(e.index, e.term, e.data); err != nil {
					t.Fatal(err)
				}
			}
			if other.Digest() != l.m.Digest() {
				t.Fatalf("round %d, index %d: the digest is %s, and %s after a snapshot", round, l.index, l.m.Digest(), other.Digest())
			}
			if i%50 == 0 {
				other, backup, earlier = restored(t, l.m), contents(t, l.m), l.m.View()
			}
		}
		lost := l.m.View()
		l.lead()
		if r := l.restore(backup, command.BackupRestore{}); r.Code != command.OK {
			t.Fatal(r.Message)
		}
		s.l = l.elsewhere(backup, round%2 == 0)
		for _, a := range lost.Agents() {
			b := s.returns(lost, earlier, a)
			s.adjust(b)
			s.l.one(b)
		}
		for range 30 {
			s.stepWithResults()
		}
	}
	t.Log(seen)
	for _, what := range []string{"moved", "noted", "bound", "bound by a source", "gate", "saved", "source read", "fetched", "away", "unfetched"} {
		if seen[what] == 0 {
			t.Errorf("never happened: %s", what)
		}
	}
}
