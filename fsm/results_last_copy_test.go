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

// lastCopy runs a job whose host has deleted the stored results.
func (l *log) lastCopy(digit string) *model.Job {
	l.tb.Helper()
	j := l.storedModel(digit)
	l.ok(resultsReleaseOf(j))
	return l.job(j.Number)
}

// pruneWith changes a setting, prunes, and checks how many finished jobs are left.
func (l *log) pruneWith(name string, value int64, left int) {
	l.tb.Helper()
	l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: name, Value: value}}})
	l.ok(&command.JobPrune{Limit: 100})
	if v := l.m.View(); v.Counts().Finished != left || v.PruneNeeded() {
		l.tb.Fatalf("with %s %d, %d jobs are left, want %d; more to prune: %t", name, value, v.Counts().Finished, left, v.PruneNeeded())
	}
}

func TestOnlyOldLogEntriesEvictALastCopy(t *testing.T) {
	for level, want := range map[uint32]string{levelRetained - 1: "13!", levelRetained: "12!3!"} {
		l := beganAt(t, level)
		l.bundleHost("a", model.ProtocolResults)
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
		l.wantRetainedResults(want)
		v := l.m.View()
		if released := v.Releasable(resultsReleaseOf(last), v.NowMS()) != nil; released != (level == levelRetained) {
			t.Errorf("level %d: the host may delete its copy: %t", level, released)
		}
	}
}

func TestALastCopyExpiresOnlyIfAnOperatorSetsAnAge(t *testing.T) {
	l := beganAt(t, levelRetained-1)
	l.bundleHost("a", model.ProtocolResults)
	l.refused(command.SettingRefused, &command.ConfigSet{Settings: []command.Setting{{Name: "keep_results_ms"}}})
	l.lastCopy("1")
	l.raiseTo(levelRetained)
	l.lastCopy("2")
	l.storedModel("3")
	l.advanceMS(400 * dayMS)
	l.pruneWith("max_finished", 0, 2)
	l.wantRetainedResults("1!2!")
	l.pruneWith("keep_results_ms", 401*dayMS, 2)
	l.pruneWith("keep_results_ms", 0, 2)
	l.refused(command.SettingRefused, &command.ConfigSet{Settings: []command.Setting{{Name: "keep_results_ms", Value: 30}}})
	l.pruneWith("keep_results_ms", 401*dayMS, 2)
	l.advanceMS(2 * dayMS)
	l.lastCopy("4")
	l.wantRetainedResults("4!")
	if !l.m.View().PruneNeeded() {
		t.Error("the expired rows stay in the history")
	}
	l.pruneWith("max_finished", 0, 1)
}

func TestStoredResultsAreALastCopyWhileTheirHostIsWrittenOff(t *testing.T) {
	for name, c := range map[string]struct {
		then func(*log)
		left int
		want string
	}{
		"it stays away": {func(*log) {}, 1, "2!"},
		"it returns":    {func(l *log) { l.bundleHost("a", model.ProtocolResults) }, 0, ""},
		"another machine takes its name": {func(l *log) {
			l.ok(&command.DeviceRetire{Host: "a"})
			l.bundleHost("a", model.ProtocolResults)
		}, 1, "2!"},
	} {
		t.Run(name, func(t *testing.T) {
			l := workHosts(t, "a")
			l.storedModel("1") // expires as a second copy
			l.advanceMS(40 * dayMS)
			l.storedModel("2")
			l.switchOff("a")
			l.advanceMS(40 * dayMS)
			l.pruneWith("max_finished", 0, 1)
			c.then(l)
			l.pruneWith("max_finished", 0, c.left)
			l.wantRetainedResults(c.want)
		})
	}
}

func TestAFetchOrAPurgeReleasesALastCopy(t *testing.T) {
	l := workHosts(t, "a")
	fetched, purged, left := l.lastCopy("1"), l.lastCopy("2"), l.lastCopy("3")
	l.pruneWith("max_finished", 0, 3)
	l.ok(&command.ResultsFetched{Job: fetched.Number, Download: model.DownloadStored, Digest: strings.Repeat("0", 64), Bundle: fetched.Work.Stored.Bundle.ID})
	l.ok(&command.ResultsDelete{Job: purged.Number, Purge: true})
	l.wantRetainedResults("13!")
	if got := l.m.View().LastCopies(left.Submitter); len(got) != 1 || got[0].Number != left.Number {
		t.Errorf("last copies %+v, want job %d", got, left.Number)
	}
	if got := l.m.View().LastCopies("another"); len(got) != 0 {
		t.Errorf("another user has the last copies %+v", got)
	}
	l.pruneWith("max_finished", 0, 1)
}

func TestTheLastSaveIsALastCopyUnlessItsJobSucceeds(t *testing.T) {
	for code, want := range map[int32]string{0: "321", 1: "32!1!"} {
		l := hostsThatServe(t, "a")
		j := l.run(l.queued(withOut(synced())))
		l.ok(restOfSave(stored(j, "2"), l.savePaths(j, "1", 1)))
		l.many(exited(j, "i1", code), stored(j, "3"))
		l.wantRetainedResults(want)
	}
}

func TestASaveWithFilesThatTheFinalResultsLackOutlivesItsHost(t *testing.T) {
	l := hostsThatServe(t, "a")
	j := l.run(l.queued(withOut(synced())))
	l.ok(restOfSave(stored(j, "2"), l.savePaths(j, "1", 1)))
	l.many(exited(j, "i1", 0), stored(j, "3"))
	l.switchOff("a")
	l.ok(&command.DeviceRetire{Host: "a"})
	l.wantRetainedResults("3!2!1!")
}

func TestPrunesTakeTheRowsWithResultsLast(t *testing.T) {
	l := workHosts(t, "a")
	l.lastCopy("1") // does not count toward the limits
	l.storedModel("2")
	onHost := l.run(l.queued(synced()))
	l.ok(endedAs(onHost, model.EndKilled))
	for range 8 {
		l.ok(endedAs(l.queued(gpus(1, 0, 0)), model.EndKilled))
	}
	l.pruneWith("max_finished", 5, 6)
	l.wantRetainedResults("1!2")
	l.advanceMS(400 * dayMS)
	l.pruneWith("finished_age_ms", minuteMS, 3)
	l.pruneWith("max_finished", 1, 2)
	l.pruneWith("max_finished", 0, 1)
	l.wantRetainedResults("1!")
}

func TestLastCopiesHaveTheirOwnMemoryLimit(t *testing.T) {
	l := workHosts(t, "a")
	l.pruneWith("max_finished_bytes", 1<<20, 0)
	l.pruneWith("max_env_bytes", 512<<10, 0)
	s := synced()
	s.Results, s.Env = []string{"."}, map[string]string{"LARGE": strings.Repeat("x", 500<<10)}
	const want = maxRetainedBytes/(500<<10) + 1
	for i := range want {
		if l.m.View().HasTooManyLastCopies(s.Submitter) {
			t.Fatalf("the limit is reached after %d jobs, want %d", i, want)
		}
		j := l.run(l.queued(s))
		l.many(endedAs(j, model.EndKilled), stored(j, "1"), resultsReleaseOf(j))
	}
	if v := l.m.View(); !v.HasTooManyLastCopies(s.Submitter) || v.HasTooManyLastCopies("another") {
		t.Error("the limit must apply to this user only")
	}
	l.ok(endedAs(l.queued(gpus(1, 0, 0)), model.EndKilled))
	l.pruneWith("max_finished_bytes", 1<<20, want+1)
}
