package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

const hourS = 3600

// adviceLog returns a log with hosts of current agents, whose devices are in pool a.
func adviceLog(tb testing.TB, hosts, devices int, ceilingS func(host int) int64) *log {
	l := arrayLog(tb, 0)
	for h := range hosts {
		r := register(fmt.Sprint("h", h), "i1")
		for i := range devices {
			r.Devices = append(r.Devices, spec(fmt.Sprint("gpu", i), ceilingS(h), "pool", "a", model.ProtocolLabel, fmt.Sprint(model.ProtocolRequeue)))
		}
		l.ok(r)
	}
	return l
}

func noCeilings(int) int64 { return 0 }

func jobOf(user string, count uint32, limitS int64) model.JobSpec {
	s := limitedTo(count, limitS)
	s.Submitter = user
	return s
}

func (l *log) nowMS() int64 { return l.stamp / nsPerMS }

func (l *log) wantAdvice(s model.JobSpec, limits AdviceLimits, want ...Advice) {
	l.tb.Helper()
	if got := l.m.View().Advise(s, limits, l.nowMS()); !slices.Equal(got, want) {
		l.tb.Errorf("advice for %d devices and %d s: %+v, want %+v", s.Count, s.MaxRuntimeS, got, want)
	}
}

func TestAdviceIsTheSmallestSacrificeThatIsClearlyBetter(t *testing.T) {
	ordinary := AdviceLimits{NeverPreemptible: true}
	l := adviceLog(t, 1, 8, noCeilings)
	l.wantAdvice(jobOf("eve", 8, 0), AdviceLimits{}) // it starts at once
	l.queued(jobOf("ann", 2, 150*60))
	l.queued(jobOf("ann", 4, 20*60))
	l.wantAdvice(jobOf("eve", 8, 0), AdviceLimits{}, Advice{Count: 6, WaitMS: 20*minuteMS + 20_000})
	l.wantAdvice(jobOf("eve", 6, 0), AdviceLimits{}, Advice{Count: 2})

	l.queued(jobOf("bob", 8, hourS)) // it reserves all
	l.wantAdvice(jobOf("eve", 1, 8*hourS), AdviceLimits{}, Advice{MaxRuntimeS: 2 * hourS}, Advice{Preemptible: true})
	l.wantAdvice(jobOf("eve", 1, 0), ordinary, Advice{MaxRuntimeS: 2 * hourS})
	l.wantAdvice(jobOf("eve", 1, 0), AdviceLimits{NeverPreemptible: true, MinRuntimeS: 2*hourS + 1})
	gated := jobOf("eve", 1, 0)
	gated.After = []model.Dependency{{Job: 1}}
	l.wantAdvice(gated, AdviceLimits{})

	l.advanceMS(29*minuteMS + 30_000) // two hours fit for only 30 s more
	l.wantAdvice(jobOf("eve", 1, 0), ordinary, Advice{MaxRuntimeS: hourS})
}

func TestAdviceNamesTheCeilingOfFreeDevicesAndFewerHosts(t *testing.T) {
	l := adviceLog(t, 3, 1, func(host int) int64 { return []int64{0, 100 * 60, 100 * 60}[host] })
	l.queued(jobOf("ann", 1, 10*hourS))
	l.wantAdvice(jobOf("eve", 1, 4*hourS), AdviceLimits{}, Advice{MaxRuntimeS: 100 * 60})
	wide := jobOf("eve", 1, hourS)
	wide.Hosts = 3
	l.wantAdvice(wide, AdviceLimits{}, Advice{Hosts: 2})
}

func TestAdviceNamesTheLargestFreePart(t *testing.T) {
	l := began(t)
	r := register("box", "i1")
	for i, parts := range []int{1, 2, 4, 8} {
		gpu := spec(fmt.Sprint("gpu", i), 0, model.ProtocolLabel, fmt.Sprint(model.ProtocolParts), "vram", "80G")
		r.Protocol, r.Devices, r.Parts = model.ProtocolParts, append(r.Devices, gpu), append(r.Parts, partSpecs(gpu, parts)...)
	}
	l.ok(r)
	l.wantOn(l.queued(selecting("vram")), "box:gpu0")
	l.wantOn(l.queued(needing(30)), "box:gpu1-1of2")
	l.wantOn(l.queued(needing(30)), "box:gpu1-2of2")
	l.wantAdvice(selecting("vram>=40G"), AdviceLimits{})
	l.wantAdvice(needing(30), AdviceLimits{}) // a smaller part would get it killed

	hold := selecting("vram")
	hold.Kind, hold.Command, hold.MaxRuntimeS = model.KindHold, nil, hourS
	for i, s := range []model.JobSpec{selecting("vram"), hold} {
		j := l.queued(s)
		advice := l.m.View().AdviseJob(j, AdviceLimits{}, l.nowMS())
		if want := []Advice{{VRAMBytes: 19 << 30, Again: s.Kind == model.KindJob}}; !slices.Equal(advice, want) {
			t.Fatalf("%+v, want %+v", advice, want)
		}
		l.wantOn(l.follow(advice[0], s, j.Number), fmt.Sprintf("box:gpu2-%dof4", i+1))
	}
}

func TestAdviceFitsTheOtherOptionsOfAQueuedJob(t *testing.T) {
	l := adviceLog(t, 1, 2, noCeilings)
	l.queued(jobOf("ann", 1, 20*60))
	l.queued(jobOf("bob", 2, hourS))
	shorter := Advice{MaxRuntimeS: 15 * 60, InPlace: true}
	for name, c := range map[string]struct {
		set  func(*model.JobSpec)
		want []Advice
	}{
		"plain":    {func(*model.JobSpec) {}, []Advice{shorter, {Preemptible: true}}},
		"keep":     {func(s *model.JobSpec) { s.KeepS = 60 }, []Advice{shorter}},
		"terminal": {func(s *model.JobSpec) { s.Stdio = model.StdioTTY }, []Advice{shorter}},
		"hold":     {func(s *model.JobSpec) { s.Kind, s.Command = model.KindHold, nil }, []Advice{shorter}},
		"grace":    {func(s *model.JobSpec) { s.Env = map[string]string{model.GraceSignalEnv: "USR1@15m"} }, []Advice{{Preemptible: true}}},
	} {
		s := jobOf("eve", 1, 4*hourS)
		c.set(&s)
		j := l.queued(s)
		if got := l.m.View().AdviseJob(j, AdviceLimits{}, l.nowMS()); !slices.Equal(got, c.want) {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
		l.ok(&command.JobKill{Job: j.Number})
	}
}

func TestNoAdviceCancelsAJobThatHasRunOrThatOthersWaitFor(t *testing.T) {
	for name, prepare := range map[string]func(l *log, first *model.Job) *model.Job{
		"requeued": func(l *log, first *model.Job) *model.Job {
			l.queued(jobOf("bob", 2, hourS))
			l.advanceMS(secondMS)
			l.ok(requeueOf(first))
			l.ok(endedAs(first, model.EndRequeued))
			return l.wantJob(first.Number, model.JobQueued)
		},
		"a parent": func(l *log, first *model.Job) *model.Job {
			l.queued(jobOf("bob", 2, hourS))
			l.ok(exited(first, "i1", 0))
			parent, child := l.queued(jobOf("eve", 1, 4*hourS)), jobOf("eve", 1, 0)
			child.After = []model.Dependency{{Job: parent.Number, Any: true}}
			l.queued(child)
			return parent
		},
	} {
		l := adviceLog(t, 1, 2, noCeilings)
		l.queued(jobOf("ann", 1, 20*60))
		j := prepare(l, l.queued(jobOf("eve", 1, 4*hourS)))
		if got := l.m.View().AdviseJob(j, AdviceLimits{}, l.nowMS()); !slices.Equal(got, []Advice{{MaxRuntimeS: 15 * 60, InPlace: true}}) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestAJobBehindALongQueueGetsAdviceToStartAtOnce(t *testing.T) {
	l := adviceLog(t, 1, 2, noCeilings)
	l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "fair_turns", Value: 0}}})
	l.ok(register("other", "i2", spec("gpu0", 0, "pool", "b")))
	l.queued(jobOf("ann", 1, 90*60))
	elsewhere := seeds(MaxForecast + 5)
	elsewhere.Jobs[0].Selector = "pool=b"
	l.ok(elsewhere)
	l.queued(jobOf("bob", 2, hourS)) // the forecast does not reach the reservation
	j := l.queued(jobOf("eve", 1, 0))
	want := []Advice{{MaxRuntimeS: hourS, InPlace: true}, {Preemptible: true}}
	if got := l.m.View().AdviseJob(j, AdviceLimits{}, l.nowMS()); !slices.Equal(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
}

// branch returns a log with the same state, for entries that must not change this one.
func (l *log) branch() *log {
	b := newLog(l.tb)
	for _, e := range l.entries {
		if _, _, err := b.m.Apply(e.index, e.term, e.data); err != nil {
			l.tb.Fatal(err)
		}
	}
	b.index, b.term, b.stamp = l.index, l.term, l.stamp
	return b
}

// follow does what advice for a specification says, and returns the job. queued is its number, or 0.
func (l *log) follow(a Advice, s model.JobSpec, queued uint64) *model.Job {
	if a.InPlace {
		return l.ok(&command.JobChange{Job: queued, MaxRuntimeS: &a.MaxRuntimeS}).Jobs[0]
	}
	if queued != 0 {
		l.ok(&command.JobKill{Job: queued})
	}
	switch {
	case a.MaxRuntimeS != 0:
		s.MaxRuntimeS = a.MaxRuntimeS
	case a.VRAMBytes != 0:
		s.VRAMBytes = a.VRAMBytes
	case a.Count != 0:
		s.Count = a.Count
	case a.Hosts != 0:
		s.Hosts = a.Hosts
	default:
		s.Preemptible = true
	}
	return l.queued(s)
}

// Random clusters also get random changes, after which the harness checks all laws and indexes.
func TestFollowingAdviceThatSaysNowStartsTheJob(t *testing.T) {
	followed := map[string]int{}
	for seed := range uint64(40) {
		r := rand.New(rand.NewPCG(seed, 42))
		of := func(values ...int64) int64 { return values[r.IntN(len(values))] }
		l := adviceLog(t, 2, 4, func(host int) int64 { return int64(host) * of(0, 0, 5*hourS) })
		l.ok(&command.ConfigSet{Settings: []command.Setting{
			{Name: "fair_turns", Value: of(0, 1)}, {Name: "aging_ms", Value: of(0, 30*minuteMS)}, {Name: "preempt_after_ms", Value: of(1000, 10*minuteMS)},
		}})
		if r.IntN(3) == 0 {
			l.ok(&command.QuotaSet{User: "ann", Devices: 2})
		}
		random := func() model.JobSpec {
			s := jobOf([]string{"ann", "bob", "eve"}[r.IntN(3)], uint32(of(1, 1, 2, 3, 4)), of(0, 600, hourS, 3*hourS, 5*hourS))
			s.Hosts, s.Priority, s.Preemptible = uint32(of(0, 0, 0, 2)), int8(of(0, 0, 0, -2, 3)), r.IntN(8) == 0
			return s
		}
		specs := map[uint64]model.JobSpec{}
		for range 10 {
			l.advanceMS(of(0, 1000, minuteMS, 7*minuteMS))
			s := random()
			specs[l.queued(s).Number] = s
			number, s := uint64(0), random()
			var advice []Advice
			if queue := l.queueNumbers(); len(queue) == 0 || r.IntN(3) == 0 {
				advice = l.m.View().Advise(s, AdviceLimits{}, l.nowMS())
			} else {
				number = queue[r.IntN(len(queue))]
				s = specs[number]
				if r.IntN(4) == 0 {
					s.Priority, s.Name = int8(of(-3, 0, 2)), "changed"
					specs[number] = s
					l.ok(&command.JobChange{Job: number, Priority: &s.Priority, Name: &s.Name})
				}
				advice = l.m.View().AdviseJob(l.job(number), AdviceLimits{}, l.nowMS())
			}
			if len(advice) > MaxAdvice {
				t.Fatalf("seed %d: %+v", seed, advice)
			}
			for _, a := range advice {
				if a.WaitMS != 0 {
					continue
				}
				if j := l.branch().follow(a, s, number); j.State != model.JobAssigned {
					t.Fatalf("seed %d: job %d with %+v is %s after %+v", seed, number, s, j.State, a)
				}
				followed[fmt.Sprint(a.MaxRuntimeS != 0, a.Count != 0, a.Hosts != 0, a.Preemptible, number != 0)]++
			}
		}
	}
	if len(followed) != 8 {
		t.Errorf("not each of the four kinds was followed for a new and for a queued job: %v", followed)
	}
}

// BenchmarkAdvice has 10,000 devices and 100,000 queued jobs. Each host has one free device, and the queued jobs
// need eight.
func BenchmarkAdvice(b *testing.B) {
	l := arrayLog(b, 0)
	l.check = false
	for h := range 1250 {
		r := register(fmt.Sprint("h", h), "i1")
		for i := range 8 {
			r.Devices = append(r.Devices, spec(fmt.Sprint("gpu", i), 0, "pool", "a", model.ProtocolLabel, fmt.Sprint(model.ProtocolRequeue)))
		}
		l.ok(r)
		l.queued(jobOf("ann", 7, 3*hourS+int64(h)))
	}
	for user := range 20 {
		array := seeds(4999)
		array.Jobs[0].Submitter, array.Jobs[0].Count, array.Jobs[0].MaxRuntimeS = fmt.Sprint("u", user), 8, hourS
		l.ok(array)
	}
	wide := jobOf("eve", 8, 0)
	wide.Hosts = 64
	for _, c := range []struct {
		name string
		spec model.JobSpec
	}{{"first", jobOf("eve", 8, 0)}, {"last", jobOf("ann", 8, 0)}, {"hosts", wide}} {
		b.Run(c.name, func(b *testing.B) {
			for b.Loop() {
				if len(l.m.View().Advise(c.spec, AdviceLimits{}, l.nowMS())) == 0 && c.spec.Hosts == 0 {
					b.Fatal("no advice")
				}
			}
		})
	}
}

func TestNoAdviceCancelsTheJobOfAService(t *testing.T) {
	l := adviceLog(t, 1, 2, noCeilings)
	l.queued(jobOf("ann", 1, 20*60))
	l.queued(jobOf("bob", 2, hourS))
	j := *l.queued(jobOf("eve", 1, 4*hourS))
	j.Serves = &model.Serves{Service: "chat"}
	if got := l.m.View().AdviseJob(&j, AdviceLimits{}, l.nowMS()); !slices.Equal(got, []Advice{{MaxRuntimeS: 15 * 60, InPlace: true}}) {
		t.Errorf("%+v", got)
	}
}
