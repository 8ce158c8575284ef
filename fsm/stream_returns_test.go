package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// canRequeue reports whether the stream has the commands and options of this file. Streams at lower levels must
// not change, because the frozen log is one of them.
func (s *stream) canRequeue() bool { return s.l.m.View().FeatureLevel() >= command.LevelRequeue }

// returnsBody returns a random command that requeues, changes or repeats a job, or sets the times for that.
func (s *stream) returnsBody() any {
	v := s.l.m.View()
	switch s.c.upTo(8) {
	case 0, 1, 2:
		b := &command.JobRequeue{Job: s.jobNumber(), By: pick(s, "ann", "bob", ""), Admin: s.one(2)}
		if j := v.Job(b.Job); j != nil && s.one(2) {
			b.By, b.Identity = j.Submitter, j.Identity
		}
		return b
	case 3, 4:
		return s.change()
	case 5:
		if v.FeatureLevel() >= levelQueue && s.one(3) {
			return configured("max_priority", pick[int64](s, 0, 1, model.MaxPriority))
		}
		return configured(pick(s, "preempt_after_ms", "max_keep_ms"), pick[int64](s, 0, 1000, minuteMS, 10*minuteMS, 10*minuteMS, hourMS, -1))
	}
	return s.repeat()
}

// change changes a queued job or its array. It prefers jobs with a claim.
func (s *stream) change() any {
	v := s.l.m.View()
	b := &command.JobChange{Job: s.jobNumber(), By: pick(s, "ann", "bob"), Admin: !s.one(4)}
	if queued := slices.Collect(pick(s, v.AllQueued(), v.claimants)); len(queued) > 0 && !s.one(8) {
		j := pick(s, queued...)
		b.Job = j.Number
		if j.InArray() && s.one(2) {
			b.Job, b.Array = j.Array, true
		}
	}
	if !s.one(3) {
		b.MaxRuntimeS = new(pick[int64](s, 0, 30, 60, 61, 3600, 7200, -1))
	}
	if s.one(2) {
		b.Priority = new(int8(s.c.upTo(22) - 10))
	}
	if s.one(4) {
		b.Name = new(pick(s, "", "search", "a\nb"))
	}
	if b.Array && v.FeatureLevel() >= command.LevelResults && s.one(2) {
		b.SetAtOnce, b.AtOnce = true, pick[uint32](s, 0, 1, 1, 2, 3)
	}
	return b
}

// repeat submits a job again, usually one whose devices are kept, and sometimes with other options.
func (s *stream) repeat() any {
	v := s.l.m.View()
	j := v.Job(s.jobNumber())
	for _, hold := range slices.AppendSeq(v.Active(), v.claimants) {
		if failed := v.Job(hold.HeldAfter); failed != nil && !s.one(4) {
			j = failed
		}
	}
	if j == nil {
		return s.enqueue()
	}
	spec := model.JobSpec{
		Command: []string{"again"}, Submitter: j.Submitter, Pinned: j.Pinned, Selector: j.Selector, Count: j.Count, NoGPU: j.NoGPU,
		MaxRuntimeS: pick(s, j.MaxRuntimeS, j.MaxRuntimeS, 0, 30, 7200), NoWait: s.one(8), Retries: j.Retries,
	}
	if s.one(6) {
		spec.Pinned, spec.Selector, spec.Count, spec.NoGPU = "", pick(s, "fast", "!zz"), 0, false
	}
	s.addEndOptions(&spec)
	return &command.JobEnqueue{Jobs: []model.JobSpec{spec}, Repeats: j.Number}
}

// addEndOptions lets some jobs be preemptible, return at their time limit or keep their devices. Few get options
// that their kind refuses.
func (s *stream) addEndOptions(spec *model.JobSpec) {
	if (spec.Kind != model.KindJob || spec.Hold != 0) && !s.one(20) {
		return
	}
	spec.Preemptible, spec.Requeue = s.one(4), s.one(6)
	if (!spec.Preemptible && s.one(3)) || s.one(50) {
		spec.KeepS = pick[int64](s, 1, 60, 600, 600, 600, 7200)
	}
	if spec.Kind == model.KindJob && s.one(4) {
		spec.Env = map[string]string{model.GraceSignalEnv: pick(s, "USR1@10s", "TERM@10m")}
	}
}

// addStop lets some reports be about a stop or a grace signal, also false ones, and most programs with KeepS fail.
func (s *stream) addStop(b *command.JobFinish) {
	j := s.l.m.View().Job(b.Job)
	b.Warned = s.one(4)
	switch {
	case j != nil && j.KeepS != 0 && !s.one(4):
		b.End, b.Origin, b.ExitCode, b.Warned = model.EndExited, model.OriginJob, new(int32(1)), false
	case (j != nil && stopping(j) && s.one(2)) || s.one(20):
		b.End = pick(s, model.EndPreempted, model.EndRequeued)
	}
}

// withStops adds a host with a victim, its claimant, and the hold of a failed job.
func withStops(l *log) *log {
	newest := func(name string) model.DeviceSpec {
		return spec(name, 0, model.ProtocolLabel, fmt.Sprint(model.ProtocolRequeue))
	}
	l.ok(register("stops", "i1", newest("a"), newest("b")))
	victim, failing := pinned("stops:a"), pinned("stops:b")
	victim.Preemptible, failing.KeepS, failing.MaxRuntimeS = true, 1800, 7200
	l.ok(started(l.queued(victim), "i1"))
	l.queued(pinned("stops:a"))
	l.ok(exited(l.queued(failing), "i1", 1))
	if v := l.m.View(); v.Device("stops:a").ClaimedBy == 0 || v.Device("stops:b").Lease == 0 {
		l.tb.Fatal("no device is claimed, or none is kept")
	}
	return l
}

// TestLawsHoldWithStopsAndKeptDevices applies random streams with short queues, so that preemptible jobs start. A
// second machine often restores a snapshot, and must decide the same. Each stream ends with the restore of a backup.
func TestLawsHoldWithStopsAndKeptDevices(t *testing.T) {
	const rounds, entries = 12, 250
	seed, seen := seedOf(t), map[string]int{}
	for round := range uint64(rounds) {
		s := drawStream(t, seeded{rand.New(rand.NewPCG(seed, 42+round))}, 3, command.LevelRequeue, entries)
		l := s.l
		l.ok(configured("preempt_after_ms", int64(round%3)*20_000))
		l.ok(configured("fair_turns", int64(round%2)))
		if round%4 == 3 {
			l.ok(configured("max_priority", 0))
		}
		other, backup, earlier := restored(t, l.m), contents(t, l.m), l.m.View()
		for i := range entries {
			before := l.m.View()
			l.entries = nil
			s.stepWithIdleDevices()
			if i%20 == 0 {
				other, l.entries = restored(t, l.m), nil
			}
			for _, e := range l.entries {
				if _, _, err := other.Apply(e.index, e.term, e.data); err != nil {
					t.Fatal(err)
				}
			}
			if other.Digest() != l.m.Digest() {
				t.Fatalf("round %d, index %d: the digest is %s, and %s after a snapshot", round, l.index, l.m.Digest(), other.Digest())
			}
			countReturns(before, l.m.View(), seen)
			if l.m.View().claims.len() > 0 {
				backup, earlier = contents(t, l.m), l.m.View()
			}
		}
		seen["changed"] += l.load.events[command.EventJobChanged]
		lost := l.m.View()
		l.lead()
		if r := l.restore(backup, command.BackupRestore{}); r.Code != command.OK {
			t.Fatal(r.Message)
		}
		s.l = l.elsewhere(backup, round%2 == 0)
		for _, a := range lost.Agents() {
			s.l.one(s.returns(lost, earlier, a))
		}
		for range 20 {
			s.step()
		}
	}
	t.Log(seen)
	for _, what := range []string{"requeued", "preempted", "claimed", "claim failed", "kept", "taken over", "changed"} {
		if seen[what] == 0 {
			t.Errorf("never happened: %s", what)
		}
	}
}

// stepWithIdleDevices is step, or a command that lets jobs start and end.
func (s *stream) stepWithIdleDevices() {
	v := s.l.m.View()
	queued := slices.Collect(v.Queued())
	// Otherwise many seeds have no takeover, or no victim that returns.
	ending := slices.DeleteFunc(v.Active(), func(j *model.Job) bool { return j.KeepS == 0 && !j.KillRequested })
	kept := slices.ContainsFunc(v.Active(), func(j *model.Job) bool { return j.HeldAfter != 0 && !j.KillRequested })
	switch n := s.c.upTo(16); {
	case n >= 14 && kept:
		s.l.one(s.repeat())
	case n >= 12 && len(ending) > 0:
		j := pick(s, ending...)
		b := exited(j, v.agents.get(j.Host).Instance, 1)
		b.Warned = stopping(j)
		s.l.one(b)
	case n < 2 && len(queued) > 3:
		s.l.one(&command.JobKill{Job: pick(s, queued...).Number, By: "root", Admin: true})
	case n == 2:
		s.l.one(s.finish())
	case n == 3:
		s.l.one(s.returnsBody())
	case n == 4:
		spec := model.JobSpec{
			Selector: "!zz", Command: []string{"true"}, Submitter: pick(s, "ann", "bob"),
			Count: pick[uint32](s, 0, 0, 2), Hosts: pick[uint32](s, 0, 0, 0, 2), MaxRuntimeS: pick[int64](s, 0, 60, 3600),
		}
		s.addEndOptions(&spec)
		s.l.one(submit(spec))
	case n == 5:
		s.l.one(pick[any](s, &command.DeviceClear{Device: s.device()}, &command.HostDrain{Host: s.host(), Off: true}, s.register()))
	default:
		s.step()
	}
}

// countReturns counts in seen what has happened to the live jobs between two states.
func countReturns(before, after *View, seen map[string]int) {
	for _, j := range slices.AppendSeq(after.Active(), after.AllQueued()) {
		was := before.Job(j.Number)
		if was == nil {
			was = new(model.Job)
		}
		for what, happened := range map[string]bool{
			"requeued": j.Requeues > was.Requeues, "preempted": j.Preemptions > was.Preemptions,
			"claimed": j.Preempts != nil && was.Preempts == nil, "claim failed": j.InQueue() && was.Preempts != nil,
			"kept": j.HeldAfter != was.HeldAfter, "taken over": j.Takeover != nil && was.Takeover == nil,
		} {
			if happened {
				seen[what]++
			}
		}
	}
}
