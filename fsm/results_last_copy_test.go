package fsm

import (
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// storedModel runs a job to its end, and stores its results in the bundle of a digit.
func (l *log) storedModel(digit string) *model.Job {
	l.tb.Helper()
	s := synced()
	s.Results = []string{"."}
	j := l.run(l.queued(s))
	l.ok(endedAs(j, model.EndKilled))
	l.ok(stored(j, digit))
	return l.job(j.Number)
}

func resultsReleaseOf(j *model.Job) *command.ResultsRelease {
	return &command.ResultsRelease{JobRef: model.JobRef{Job: j.Number, Lease: j.Work.Run.Lease}, Host: j.Work.Run.Host}
}

func evictionOf(j *model.Job, digit string) *command.ResultsEvict {
	return &command.ResultsEvict{Owner: j.OwnerKey(), Evicted: []string{strings.Repeat(digit, 64)}}
}

// wantRetainedResults checks the first digits of the kept bundles. A last copy is followed by "!".
func (l *log) wantRetainedResults(want string) {
	l.tb.Helper()
	v, got := l.m.View(), ""
	for _, b := range v.KeptResults(v.NowMS()) {
		got += b.ID[:1]
		if b.Last {
			got += "!"
		}
	}
	if got != want {
		l.tb.Fatalf("kept results %q, want %q", got, want)
	}
}

func TestAnEvictionTakesOnlyLastCopiesThatNoJobNeeds(t *testing.T) {
	l := workHosts(t, "a")
	second, last, read := l.storedModel("1"), l.storedModel("2"), l.storedModel("3")
	l.wantRetainedResults("123")
	withRest, otherLease := resultsReleaseOf(second), resultsReleaseOf(second)
	withRest.Rest, otherLease.Lease = true, last.Lease
	l.many(withRest, otherLease, resultsReleaseOf(last), resultsReleaseOf(read))
	l.wantRetainedResults("12!3!")
	reader := synced()
	reader.Resume = read.Number
	l.queued(reader)
	l.many(evictionOf(second, "1"), evictionOf(last, "2"), evictionOf(read, "3"))
	l.wantRetainedResults("13!")
	v := l.m.View()
	if got := v.EvictedSince(0); len(got) != 1 || got[0].Work.Unsaved != model.UnsavedEvicted {
		t.Errorf("evicted %+v, want only job %d", got, last.Number)
	}
	if v.Releasable(resultsReleaseOf(last), v.NowMS()) != nil {
		t.Error("the host may delete results that were evicted")
	}
}

func TestPrunesTakeTheRowsWithResultsLast(t *testing.T) {
	l := workHosts(t, "a")
	prune := func(name string, value int64, left int) {
		t.Helper()
		l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: name, Value: value}}})
		l.ok(&command.JobPrune{Limit: 100})
		if v := l.m.View(); v.Counts().Finished != left || v.PruneNeeded() {
			t.Fatalf("with %s %d, %d jobs are left, want %d", name, value, v.Counts().Finished, left)
		}
	}
	l.storedModel("1")
	onHost := l.run(l.queued(synced()))
	l.ok(endedAs(onHost, model.EndKilled))
	for range 8 {
		l.ok(endedAs(l.queued(gpus(1, 0, 0)), model.EndKilled))
	}
	prune("max_finished", 5, 5)
	l.advanceMS(2 * minuteMS)
	prune("finished_age_ms", minuteMS, 2)
	l.wantRetainedResults("1")
	prune("max_finished", 1, 1)
	prune("keep_results_ms", minuteMS, 0)
}
