package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// withTurns returns a new cluster, whose host "box" has this many GPUs.
func withTurns(t *testing.T, devices int) *log {
	l := began(t)
	l.addGPUs("box", devices)
	return l
}

func (l *log) addGPUs(host string, n int) {
	l.tb.Helper()
	l.ok(withGPUs(host, n))
}

func withGPUs(host string, n int) *command.AgentRegister {
	r := register(host, "i1")
	for i := range n {
		r.Devices = append(r.Devices, spec(fmt.Sprint("g", i), 0, "vram", "80G"))
	}
	return r
}

func TestOnlyANewClusterBeginsWithFairTurns(t *testing.T) {
	upgraded := func(l *log) {
		l.raiseTo(2)
		l.raiseTo(featureLevel)
	}
	old := beganAt(t, firstLevel)
	upgraded(old)
	for name, c := range map[string]struct {
		history func(*log)
		want    bool
	}{
		"new":               {func(l *log) { l.raiseTo(featureLevel) }, true},
		"upgraded":          {upgraded, false},
		"migrated":          {func(l *log) { l.addGPUs("box", 1); l.raiseTo(featureLevel) }, false},
		"restored from off": {func(l *log) { l.raiseTo(featureLevel); l.restore(old.backup(), command.BackupRestore{Lost: "old"}) }, false},
		"restored from on":  {func(l *log) { upgraded(l); l.restore(withTurns(t, 1).backup(), command.BackupRestore{Lost: "old"}) }, true},
	} {
		l := beganAt(t, firstLevel)
		c.history(l)
		if l.m.View().Settings().FairTurns != c.want {
			t.Errorf("%s: fair_turns is not %v", name, c.want)
		}
	}
	beganAt(t, levelTurns-1).refused(command.UnknownSetting, configured("fair_turns", 1))
}

func TestARestoreWithoutTheQueueDeletesItsTurns(t *testing.T) {
	l := withTurns(t, 2)
	l.queued(gpus(1, 1, 60))
	large := l.queued(ofUser("bob", gpus(2, 1, 60)))
	for _, queue := range []bool{true, false} {
		next := began(t)
		next.restore(l.backup(), command.BackupRestore{Lost: "old", Queue: queue})
		_, ann := next.m.View().Standing("ann")
		if _, bob := next.m.View().Standing("bob"); !ann || bob != queue || (next.job(large.Number) != nil) != queue {
			t.Errorf("with the queue: %v; ann has a turn: %v, bob: %v", queue, ann, bob)
		}
	}
}

// randomQueue submits jobs of four users over some hours, of which some start and end, and some need a slot.
func randomQueue(l *log, r *rand.Rand, limitS int64) {
	l.ok(configured("aging_ms", []int64{0, 30 * minuteMS}[r.IntN(2)]))
	l.addSlots("cpu", 2)
	for range 40 {
		s := ofUser(fmt.Sprint("u", r.IntN(4)), gpus(uint32(1+r.IntN(8)/6), 1, limitS))
		if r.IntN(3) == 0 {
			s = inSlot(s.Submitter, limitS)
		}
		s.Priority = []int8{0, 0, 0, -1, 2}[r.IntN(5)]
		l.queued(s)
		l.advanceMS(r.Int64N(20 * minuteMS))
		active := l.m.View().Active()
		if r.IntN(4) == 0 {
			l.ok(exited(active[r.IntN(len(active))], "i1", 0))
		}
	}
}

// TestTheQueueIsListedInTheOrderOfItsStarts: positions and jobs ahead agree with the list, and the
// scheduler starts the jobs in that order when it has devices for all.
func TestTheQueueIsListedInTheOrderOfItsStarts(t *testing.T) {
	for seed := range uint64(30) {
		l := withTurns(t, 3)
		l.check = false
		randomQueue(l, rand.New(rand.NewPCG(seed, 0)), 0)
		l.ok(configured("flap_limit", 3)) // advances the clock
		v := l.m.View()
		var listed, placed []uint64
		rivals := map[bool]int{} // listed jobs, by whether they need a slot
		for j := range v.Queued() {
			reasons := v.WaitingAt(j.Number, v.NowMS())
			if position, ahead := v.QueuePosition(j.Number), reasons[len(reasons)-1].Ahead; position != len(listed)+1 || ahead != rivals[j.NoGPU] {
				t.Fatalf("seed %d: job %d has position %d and %d jobs ahead, and is listed after %d", seed, j.Number, position, ahead, len(listed))
			}
			listed = append(listed, j.Number)
			rivals[j.NoGPU]++
		}
		l.many(withGPUs("large", 64), withSlots("many", 64))
		for _, e := range l.events {
			if e.Kind == command.EventJobPlaced {
				placed = append(placed, e.Job)
			}
		}
		if len(listed) < 10 || !slices.Equal(listed, placed) {
			t.Fatalf("seed %d: listed %v\nstarted %v", seed, listed, placed)
		}
	}
}

// TestEstimatesFollowTheTurns lets each job run until its limit.
func TestEstimatesFollowTheTurns(t *testing.T) {
	for seed := range uint64(10) {
		l := withTurns(t, 3)
		l.check = false
		randomQueue(l, rand.New(rand.NewPCG(seed, 1)), 86400)
		l.ok(configured("flap_limit", 3))
		v := l.m.View()
		forecast := v.Forecast(v.NowMS(), nil)
		for l.m.View().Counts().Queued > 0 {
			next := slices.MinFunc(l.m.View().Active(), func(a, b *model.Job) int {
				if by := l.device(a.Devices[0]).FreeByMS - l.device(b.Devices[0]).FreeByMS; by != 0 {
					return int(by)
				}
				return int(a.Number) - int(b.Number)
			})
			l.advanceMS(l.device(next.Devices[0]).FreeByMS - l.m.View().UptimeMS())
			l.ok(exited(next, "i1", 0))
			for _, e := range l.events {
				if e.Kind == command.EventJobPlaced && forecast.StartOf(v.Job(e.Job)).AtMS != l.m.View().NowMS() {
					t.Fatalf("seed %d: job %d starts at %d, expected %+v", seed, e.Job, l.m.View().NowMS(), forecast.StartOf(v.Job(e.Job)))
				}
			}
		}
	}
}

func TestAJobBehindALongQueueOfAnotherUserHasAnEstimate(t *testing.T) {
	l := withTurns(t, 1)
	l.check = false
	fill(l, MaxForecast+10, func(int) model.JobSpec { return gpus(1, 1, 60) })
	l.advanceMS(1000)
	v, bob := l.m.View(), ofUser("bob", gpus(1, 1, 60))
	e, err := v.Explain(bob, v.NowMS()+1000)
	j := l.queued(bob)
	if start := l.m.View().Forecast(l.m.View().NowMS(), nil).StartOf(j); err != nil || start.AtMS == 0 || e.Start.AtMS != start.AtMS {
		t.Errorf("expected at %+v, and before the submit at %+v, %v", start, e.Start, err)
	}
}

func TestThePositionOfAPinnedJobCountsTheTurnsOfItsDevice(t *testing.T) {
	l := withTurns(t, 2)
	for _, device := range []string{"box:g0", "box:g1", "box:g0", "box:g0"} {
		l.queued(pinned(device))
	}
	l.queued(ofUser("cid", pinned("box:g1")))
	bob := l.queued(ofUser("bob", pinned("box:g0")))
	if v := l.m.View(); v.QueuePosition(bob.Number) != 1 || v.QueuePosition(3) != 2 || v.QueuePosition(4) != 3 {
		t.Errorf("positions %d, %d, %d", v.QueuePosition(bob.Number), v.QueuePosition(3), v.QueuePosition(4))
	}
}

// TestOnlyNewDevicesAreATurn: a hold is one, but not a job inside it, or a copy. A job in a slot
// is none for the other jobs of its owner.
func TestOnlyNewDevicesAreATurn(t *testing.T) {
	l := withTurns(t, 1)
	l.addSlots("cpu", 1)
	l.advanceMS(1000)
	hold := l.queued(model.JobSpec{Kind: model.KindHold, Pinned: "box:g0", Submitter: "ann", MaxRuntimeS: 3600})
	l.ok(started(hold, "i1"))
	want, _ := l.m.View().Standing("ann")
	if want.Devices != 1 || want.SinceMS != l.m.View().UptimeMS() {
		t.Fatalf("after a hold: %+v", want)
	}
	for name, s := range map[string]model.JobSpec{
		"inside": {Hold: hold.Number, Command: []string{"true"}, Submitter: "ann"},
		"copy":   copying("box:g0"),
		"slot":   {NoGPU: true, Command: []string{"true"}, Submitter: "ann"},
	} {
		l.advanceMS(1000)
		l.wantJob(l.queued(s).Number, model.JobAssigned)
		if got, _ := l.m.View().Standing("ann"); got != want {
			t.Errorf("%s: %+v, want %+v", name, got, want)
		}
	}
}

// TestLawsHoldWithTurns is TestLawsHoldAtEveryIndex with more users and quotas, while fair_turns goes on and
// off. A second machine often restores a snapshot, and must decide the same.
func TestLawsHoldWithTurns(t *testing.T) {
	const entries = 2500
	s := drawStream(t, seeded{rand.New(rand.NewPCG(seedOf(t), 6))}, 3, levelTurns, entries)
	l := s.l
	other, kept, gated := restored(t, l.m), 0, 0
	for i := range entries {
		l.check, l.entries = i%10 == 0, nil
		user := pick(s, "ann", "bob", "cid")
		switch s.c.upTo(40) {
		case 0:
			l.one(configured("fair_turns", pick[int64](s, 0, 1, 1, 1)))
		case 1:
			l.one(&command.QuotaSet{User: pick(s, model.EveryUser, user), Devices: int64(s.c.upTo(3)), Off: s.one(2)})
		case 2, 3:
			l.one(submit(ofUser(user, model.JobSpec{Selector: "!zz", Count: 2, Command: []string{"true"}})))
		case 4:
			array := submit(ofUser(user, selecting("!zz")))
			array.Each, array.AtOnce = []model.Axis{{Name: "n", Values: []string{"1", "2", "3"}}}, 1
			l.one(array)
		default:
			s.step()
		}
		for _, e := range l.entries {
			if _, _, err := other.Apply(e.index, e.term, e.data); err != nil {
				t.Fatal(err)
			}
		}
		if err := l.m.CheckEntry(); err != nil || other.Digest() != l.m.Digest() {
			t.Fatalf("index %d: %v; the digest is %s, and %s after a snapshot", l.index, err, l.m.Digest(), other.Digest())
		}
		if i%100 == 0 {
			other = restored(t, l.m)
		}
		if v := l.m.View(); v.meta.KeptJob != 0 {
			kept, gated = kept+1, gated+min(v.gated.len(), 1)
		}
	}
	if kept < 50 || gated == 0 {
		t.Errorf("a job kept the reservation in %d entries, of which %d had jobs at gates", kept, gated)
	}
}

// BenchmarkFinishPlacesWithUsers is BenchmarkFinishPlaces for the jobs of 200 users. In "one pool" all jobs
// match all devices and have 14 different limits, so each end of a job concerns all users.
func BenchmarkFinishPlacesWithUsers(b *testing.B) {
	const devices, users = 1000, 200
	for _, shape := range []struct {
		name string
		job  func(i int) model.JobSpec
	}{
		{"mixed", func(i int) model.JobSpec { return benchJob(i, devices) }},
		{"one pool", func(i int) model.JobSpec { return gpus(1, 1, int64(60)<<(i%14)) }},
	} {
		for turns := range int64(2) {
			load := func(b *testing.B, devices, jobs int) *log {
				l, r := loaded(b, devices, 0), rand.New(rand.NewPCG(1, 1))
				l.ok(configured("fair_turns", turns))
				for part := 0; part < jobs; part += 500 {
					var bodies []any
					for i := range 500 {
						bodies = append(bodies, submit(ofUser(fmt.Sprint("user", r.IntN(users)), shape.job(part+i))))
					}
					l.many(bodies...)
				}
				return l
			}
			b.Run(fmt.Sprintf("%s/fair_turns=%d", shape.name, turns), func(b *testing.B) {
				eachQueue(b, devices, load, finishes(), submitAgain)
			})
		}
	}
}
