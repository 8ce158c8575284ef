package fsm

import (
	"math/rand/v2"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// stepWithServices applies an entry about services and their jobs, or any other entry.
func (s *stream) stepWithServices() {
	if s.one(2) {
		s.stepWithResults()
		return
	}
	s.l.advanceMS(pick[int64](s, 0, secondMS, 2*minuteMS))
	var bodies []any
	for range pick(s, 1, 1, 3) {
		bodies = append(bodies, s.serviceBody())
	}
	s.l.many(bodies...)
}

func (s *stream) serviceBody() any {
	v, who := s.l.m.View(), annsService(pick(s, "x", "y", "z"))
	var j *model.Job
	if service := v.Service(who.Name); service != nil {
		j = v.Job(service.Job)
	}
	switch n := s.c.upTo(20); {
	case n == 0 || j == nil:
		spec := model.JobSpec{Selector: "!zz", Command: []string{"serve"}, Submitter: "ann", Count: pick[uint32](s, 0, 0, 2), Priority: pick[int8](s, 0, 10)}
		if s.one(4) {
			spec.Selector, spec.Count, spec.Pinned = "", 0, s.device()
		}
		if s.one(3) {
			s.addResultOptions(&spec, 0)
			spec.Results, spec.Retries = nil, 0
		}
		b := serviceOf(who.Name, spec)
		if s.one(5) {
			b.Spec.Preemptible, b.Spec.Serves.YieldAfterMS = true, 0
		}
		return b
	case n == 1:
		return pick[any](s, &command.ServiceStop{ServiceRef: who}, &command.ServiceRemove{ServiceRef: who}, &command.JobKill{Job: j.Number, Admin: true})
	case n < 4:
		return &command.ServiceStart{ServiceRef: who}
	case n == 4 && v.FeatureLevel() >= command.LevelServed:
		return yieldingAfter(who.Name, pick[int64](s, 0, minuteMS, minuteMS))
	case n < 7:
		return &command.ServiceWake{Name: who.Name}
	case j.State == model.JobAssigned:
		return started(j, v.Agent(j.Host).Instance)
	case j.State == model.JobRunning && (n < 11 || j.KillRequested):
		b := endedAs(j, pick(s, model.EndExited, model.EndKilled, model.EndTimedOut))
		b.Instance, b.WasReady = v.Agent(j.Host).Instance, s.one(4)
		return b
	}
	b := unused(pick[int64](s, 0, hourMS), v.Active()...)
	for _, a := range v.Agents() {
		if s.one(10) {
			b.Silent = append(b.Silent, command.AgentSilence{Host: a.Host, Instance: a.Instance, SilenceMS: 2 * minuteMS})
		} else {
			b.Contacts = append(b.Contacts, command.AgentContact{Host: a.Host, Instance: a.Instance})
		}
	}
	return b
}

// TestLawsHoldWithServices applies random streams with services. A second machine often restores a snapshot, and
// must decide the same. Each stream ends with the restore of a backup.
func TestLawsHoldWithServices(t *testing.T) {
	const rounds, entries = 8, 400
	seed, seen := seedOf(t), map[string]int{}
	for round := range uint64(rounds) {
		s := drawStream(t, seeded{rand.New(rand.NewPCG(seed, 57+round))}, 2, command.LevelServed, entries)
		l := s.l
		l.ok(configured("preempt_after_ms", 0))
		s.adjust = s.addResults
		for range 6 {
			b := s.register()
			s.adjust(b)
			l.one(b)
		}
		other, backup, earlier := restored(t, l.m), contents(t, l.m), l.m.View()
		for i := range entries {
			l.entries = nil
			s.stepWithServices()
			for _, e := range l.events {
				if e.Kind == command.EventService {
					state, _, _ := strings.Cut(e.Reason, ":")
					seen[state]++
				}
			}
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
		s.l = l.elsewhere(backup, round%2 == 0)
		for _, a := range lost.Agents() {
			b := s.returns(lost, earlier, a)
			s.adjust(b)
			s.l.one(b)
		}
		for range 30 {
			s.stepWithServices()
		}
	}
	t.Log(seen)
	for _, state := range []string{"starting", "ready", "restarting", "sleeping", "stopped", "removed"} {
		if seen[state] == 0 {
			t.Errorf("no service was %s", state)
		}
	}
}
