package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// childOf returns a job for box:gpu0 with dependencies.
func childOf(parents ...model.Dependency) model.JobSpec {
	s := pinned("box:gpu0")
	s.After = parents
	return s
}

func TestOneEntryCancelsAChainOfThousands(t *testing.T) {
	const length = 5000
	l := atNewest(t)
	l.check = false
	first := l.queued(pinned("box:gpu0"))
	var chain []any
	for n := range uint64(length) {
		chain = append(chain, submit(childOf(model.Dependency{Job: first.Number + n, Any: n%2 == 1})))
	}
	for some := range slices.Chunk(chain, 100) {
		l.many(some...)
	}
	if n := l.m.View().Counts().Queued; n != length {
		t.Fatalf("%d jobs wait", n)
	}
	l.check = true
	l.ok(exited(first, "i1", 1))
	last := l.wantJob(first.Number+length, model.JobKilled)
	if n := l.m.View().Counts().Queued; n != 0 || last.End != model.EndDependency || last.EndReason != "j-5000 was cancelled before its start" {
		t.Errorf("%d jobs wait, and the last has ended as %s: %.100s", n, last.End, last.EndReason)
	}
}

func TestTheMembersOfAnArrayWaitTogether(t *testing.T) {
	for code, want := range []model.ArrayCounts{{Queued: 2, Running: 1, Cancelled: 1, Started: 1}, {Cancelled: 4}} {
		l := atNewest(t)
		parent := l.queued(pinned("box:gpu0"))
		member := selecting("!none")
		member.After = []model.Dependency{{Job: parent.Number}}
		array := l.ok(&command.JobEnqueue{
			Jobs: []model.JobSpec{member}, Each: []model.Axis{{Name: "seed", Values: []string{"a", "b", "c", "d"}}}, AtOnce: 1, MaxFails: 1,
		}).Array.Number
		report := l.queued(childOf(model.Dependency{Job: array, Array: true, Any: true}))
		if v := l.m.View(); v.dependents.byParent.len() != 2 || len(v.Active()) != 1 {
			t.Fatalf("%d keys in the index, %d active jobs", v.dependents.byParent.len(), len(v.Active()))
		}
		l.ok(&command.JobKill{Job: array, Admin: true}) // the job with the number of the array
		l.m = restored(t, l.m)
		l.ok(exited(parent, "i1", int32(code)))
		if got := l.m.View().Array(array).ArrayCounts; got != want {
			t.Errorf("after exit code %d: %+v, want %+v", code, got, want)
		}
		if code != 0 {
			if why := l.m.View().Array(array).Stopped; why != "j-1 failed with exit code 1" {
				t.Errorf("the array was cancelled because %q", why)
			}
			l.wantJob(report.Number, model.JobKilled)
			continue
		}
		l.ok(exited(l.job(array+1), "i1", 1)) // cancels the rest
		l.wantJob(report.Number, model.JobAssigned)
	}
}

func TestEachParentIsStoredOnce(t *testing.T) {
	l := atNewest(t)
	l.ok(submit(pinned("box:gpu0"), pinned("box:gpu0")))
	j := l.queued(childOf(model.Dependency{Job: 2, Any: true}, model.Dependency{Job: 1, Array: true}, model.Dependency{Job: 2}, model.Dependency{Job: 1, Any: true}))
	if got := fmt.Sprint(model.DependencyIDs(j.After)); got != "[a-1 j-2] [j-1]" {
		t.Errorf("stored %s", got)
	}
}

func TestTheWaitForAParentIsNoWaitInTheQueue(t *testing.T) {
	l := atNewest(t)
	parent := l.queued(pinned("box:gpu0"))
	child := l.queued(childOf(model.Dependency{Job: parent.Number}))
	l.advanceMS(hourMS)
	l.ok(exited(parent, "i1", 0))
	l.ok(exited(l.job(child.Number), "i1", 0))
	var want model.Usage
	want.CountWait(0)
	want.CountWait(0)
	for _, u := range l.m.View().usage.scan {
		if u.Name == "ann" && fmt.Sprint(u.Waits) != fmt.Sprint(want.Waits) {
			t.Errorf("waits %v, want %v", u.Waits, want.Waits)
		}
	}
	if j := l.job(child.Number); j.QueuedAtMS-j.SubmittedAtMS != hourMS {
		t.Errorf("queued %d ms after the submit", j.QueuedAtMS-j.SubmittedAtMS)
	}
}

func TestJobsThatWaitForAParentFillTheQueue(t *testing.T) {
	l := atNewest(t)
	l.ok(configured("max_queued", 4))
	parent := l.queued(pinned("box:gpu1"))
	for range 4 {
		l.queued(childOf(model.Dependency{Job: parent.Number}))
	}
	l.refused(command.QueueFull, submit(childOf(model.Dependency{Job: parent.Number}))) // although its device is free
}

func TestAPipelineContinuesAfterARestoreOnlyWithTheQueue(t *testing.T) {
	l := atNewest(t)
	parent := l.queued(pinned("box:gpu0"))
	l.ok(started(parent, "i1"))
	child := l.queued(childOf(model.Dependency{Job: parent.Number}))
	backup := contents(t, l.m)
	for _, queue := range []bool{false, true} {
		next := l.elsewhere(backup, queue)
		hello := register("box", "i1", spec("gpu0", 0), spec("gpu1", 0))
		hello.Jobs = []model.JobRef{ref(parent)}
		next.ok(hello)
		next.ok(exited(parent, "i1", 0))
		if j := next.job(child.Number); (j != nil) != queue || (queue && j.State != model.JobAssigned) {
			t.Errorf("with the queue (%t): %+v", queue, j)
		}
	}

	// In the same cluster, the table is newer than the backup.
	l.ok(exited(parent, "i1", 1))
	if r := l.restore(backup, command.BackupRestore{}); r.Code != command.OK {
		t.Fatal(r.Message)
	}
	l.wantJob(child.Number, model.JobKilled)
}

func TestCheckFindsAJobThatWaitsForAnEndedParent(t *testing.T) {
	l := atNewest(t)
	parent := l.queued(pinned("box:gpu0"))
	child := l.queued(childOf(model.Dependency{Job: parent.Number}))
	l.ok(exited(parent, "i1", 0))
	c := &checker{v: l.m.View()}
	c.job(child)
	if len(c.findings) != 1 {
		t.Errorf("findings %v", c.findings)
	}
}

// addParents lets some jobs wait for recent jobs and arrays, or for numbers that are neither.
func (s *stream) addParents(spec *model.JobSpec) {
	if spec.Hold != 0 || spec.Kind == model.KindCopy || s.one(2) {
		return
	}
	v := s.l.m.View()
	if spec.Kind == model.KindJob && spec.Selector != "" && s.one(6) {
		spec.Hosts = 2
	}
	if spec.Kind == model.KindJob && s.one(4) {
		spec.Retries = 1
	}
	if s.one(6) {
		spec.StartWithinMS = pick[int64](s, 1, minuteMS, hourMS)
	}
	for range s.c.upTo(3) {
		d := model.Dependency{Job: pick(s, s.jobNumber(), v.meta.LastJob+1-uint64(s.c.upTo(min(int(v.meta.LastJob), 8)+1))), Any: s.one(2)}
		if j := v.Job(d.Job); j != nil && j.InArray() && s.one(2) {
			d.Job, d.Array = j.Array, true
		}
		spec.After, spec.NoWait = append(spec.After, d), false
	}
}

// TestNoChildStartsBeforeItsParents applies random streams with dependencies. It keeps the last row of
// each job, also of a pruned one, and compares each placement and cancellation with those.
func TestNoChildStartsBeforeItsParents(t *testing.T) {
	seed := seedOf(t)
	placed, cancelled := 0, 0
	for round := range uint64(8) {
		const entries = 1000
		s := drawStream(t, seeded{rand.New(rand.NewPCG(seed, round))}, 3, command.LevelAfter, entries)
		l := s.l
		l.ok(register("box", "i1", spec("gpu0", 0), spec("gpu1", 0)))
		rows := map[uint64]*model.Job{}
		// summary returns whether all jobs of a parent have ended, and have succeeded.
		summary := func(d model.Dependency) (ended, succeeded bool) {
			ended, succeeded = true, true
			whole := d.Array || (rows[d.Job] != nil && rows[d.Job].Hosts > 1)
			for n := d.Job; rows[n] != nil && (n == d.Job || (whole && rows[n].Array == d.Job)); n++ {
				ended, succeeded = ended && rows[n].State.Terminal(), succeeded && rows[n].State == model.JobSucceeded
			}
			return ended, succeeded
		}
		unknown := map[uint64]bool{} // ended and pruned by one entry
		for i := range entries {
			l.check = i%100 == 99
			s.step()
			v := l.m.View()
			for _, e := range l.events {
				if j := v.Job(e.Job); j != nil {
					rows[e.Job] = j
				} else if e.Kind == command.EventJobEnded {
					unknown[e.Job] = true
					if j := rows[e.Job]; j != nil {
						unknown[j.Array] = true
					}
				}
			}
			for _, e := range l.events {
				j := v.Job(e.Job)
				if j == nil || slices.ContainsFunc(j.After, func(d model.Dependency) bool { return unknown[d.Job] }) {
					continue
				}
				switch {
				case e.Kind == command.EventJobPlaced && len(j.After) > 0:
					placed++
					for _, d := range j.After {
						if ended, succeeded := summary(d); !ended || (!succeeded && !d.Any) {
							t.Fatalf("index %d: %s starts before %s has met its condition", l.index, j.ID(), d.ID())
						}
					}
				case e.Kind == command.EventJobEnded && j.End == model.EndDependency:
					cancelled++
					if !slices.ContainsFunc(j.After, func(d model.Dependency) bool { _, succeeded := summary(d); return !succeeded }) {
						t.Fatalf("index %d: %s is cancelled, and all its parents have succeeded", l.index, j.ID())
					}
				}
			}
		}
		restored(t, l.m)
	}
	t.Logf("%d children were placed, and %d cancelled", placed, cancelled)
	if placed < 10 || cancelled < 10 {
		t.Error("the streams contain too few")
	}
}
