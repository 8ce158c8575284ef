package fsm

import (
	"math/rand/v2"
	"slices"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// arrayBody returns a random command about arrays. Some are invalid.
func (s *stream) arrayBody() any {
	v := s.l.m.View()
	open := v.Arrays()
	if s.one(3) {
		b := &command.JobKill{Job: s.jobNumber(), Array: true, By: pick(s, "ann", "bob", ""), Admin: s.one(2), Detached: s.one(2)}
		if len(open) > 0 && !s.one(4) {
			b.Job = pick(s, open...).Number
		}
		return b
	}
	b := seeds(1 + s.c.upTo(8))
	b.AtOnce, b.MaxFails = uint32(s.c.upTo(4)), uint32(s.c.upTo(3))
	if s.one(5) {
		b.Only = []uint32{uint32(s.c.upTo(2)), uint32(1 + s.c.upTo(4))}
	}
	spec := &b.Jobs[0]
	spec.Submitter, spec.Selector, spec.Retries = pick(s, "ann", "bob"), pick(s, "vram>=40G", "fast", "n>=2"), uint32(s.c.upTo(2))
	spec.MaxRuntimeS, spec.Count = pick[int64](s, 0, 0, 60, -1), pick[uint32](s, 0, 0, 2)
	if b.AtOnce > 1 {
		spec.Name = "search"
	}
	if s.one(4) {
		spec.Selector, spec.Pinned, spec.Count = "", s.device(), 0
	}
	if s.one(3) {
		spec.Notify = []string{"ann"}
	}
	if s.one(3) {
		s.addParents(spec)
	}
	return b
}

// TestArraysKeepTheirLimitsAndCounts applies a random stream in which half of the submits are arrays, and
// restores old backups in between, in place and after the loss of the cluster.
func TestArraysKeepTheirLimitsAndCounts(t *testing.T) {
	const rounds, entries = 12, 250
	random := rand.New(rand.NewPCG(seedOf(t), 39))
	s := drawStream(t, seeded{random}, 4, command.LevelResults, rounds*entries)
	l := s.l
	seen := map[string]int{}
	var backups [][]byte
	for round := range rounds {
		earlier := l.m.View()
		for i := range entries {
			l.check = i%25 == 0 // the cost of a check grows with the state
			s.step()
			if s.one(4) {
				l.one(s.arrayBody())
			}
			for _, a := range l.m.View().Arrays() {
				judgeArray(t, l.m.View(), a, seen)
			}
			if l.check {
				judgeLists(t, l.m.View())
			}
			if i == entries-20 {
				earlier = l.m.View()
			}
		}
		if l.term != l.m.View().Term() {
			l.lead()
		}
		backups = append(backups, contents(t, restored(t, l.m)))
		l.check = true
		l.advanceMS(model.DefaultSettings().FinishedAgeMS)
		l.ok(&command.JobPrune{Limit: uint32(random.IntN(300))})
		old := pick(s, backups...)
		if round%3 < 2 {
			if r := l.restore(old, command.BackupRestore{}); r.Code != command.OK {
				t.Fatal(r.Message)
			}
		} else {
			lost := l.m.View()
			l = l.elsewhere(backups[round], s.one(2))
			s.l = l
			for _, a := range lost.Agents() {
				l.one(s.returns(lost, earlier, a))
			}
		}
	}
	for _, what := range []string{"at its limit", "stopped", "pruned", "retried"} {
		if seen[what] == 0 {
			t.Errorf("no running array was %s", what)
		}
	}
}

// judgeArray compares the summary of an array with its rows, and counts its properties in seen.
func judgeArray(t *testing.T, v *View, a *model.ArraySummary, seen map[string]int) {
	t.Helper()
	counts, admitted := a.Pruned, 0
	for _, j := range v.ArrayMembers(a.Number) {
		counts = counts.Plus(j.Tally(), 1)
		if !j.State.Terminal() && j.Gates&model.GateAtOnce == 0 {
			admitted++
		}
		seen["retried"] += int(j.Attempt)
	}
	want := a.Queued + a.Running
	if a.AtOnce > 0 {
		want = min(want, a.AtOnce)
	}
	adopted := a.Number <= v.meta.LostJob && admitted > want // a lost table has started more
	if counts != a.ArrayCounts || counts.Total() > a.Size || (admitted != want && !adopted) {
		t.Fatalf("index %d: %+v, and its rows %+v, of which %d may run", v.Index(), *a, counts, admitted)
	}
	seen["at its limit"] += a.Limited
	seen["stopped"] += len(a.Stopped)
	seen["pruned"] += a.Pruned.Total()
}

// judgeLists compares the pages of the jobs of each submitter, name and device with the rows.
func judgeLists(t *testing.T, v *View) {
	t.Helper()
	want := map[JobFilter][]*model.Job{}
	for _, j := range slices.Backward(v.jobs.all()) {
		filters := []JobFilter{{Submitter: j.Submitter}, {Name: j.Name}}
		for _, d := range historyDevices(j) {
			filters = append(filters, JobFilter{Device: d})
		}
		for _, f := range filters {
			want[f] = append(want[f], j)
		}
	}
	delete(want, JobFilter{})
	for f, rows := range want {
		f.Limit = 7
		for page := range slices.Chunk(rows, f.Limit) {
			if got := v.Jobs(f); !slices.Equal(got, page) {
				t.Fatalf("index %d: %+v lists %d jobs, and not the %d from job %d down", v.Index(), f, len(got), len(page), page[0].Number)
			}
			f.Before = page[len(page)-1].Number
		}
		if more := v.Jobs(f); len(more) > 0 {
			t.Fatalf("index %d: %+v lists job %d", v.Index(), f, more[0].Number)
		}
	}
}
