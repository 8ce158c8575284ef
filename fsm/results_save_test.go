package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// savePaths requests a save, and reports its paths beside that many other files. It returns the request.
func (l *log) savePaths(j *model.Job, digit string, restFiles int64) uint32 {
	l.tb.Helper()
	b := stored(j, digit)
	b.Request = l.ok(&command.ResultsSave{JobRef: ref(j)}).Jobs[0].Work.Requested
	b.Sizes = &model.ResultSizes{Files: 1, RestFiles: restFiles}
	l.ok(b)
	return b.Request
}

func restOfSave(b *command.ResultsReport, request uint32) *command.ResultsReport {
	b.Request = request
	return ofRest(b)
}

func TestTheRestOfASaveOutlivesItsHostAndAFailureKeepsTheOneBefore(t *testing.T) {
	l := hostsThatServe(t, "a", "b")
	j := l.run(l.queued(retried(withOut(synced()), 1)))
	first := l.savePaths(j, "1", 1)
	if uploads := l.m.View().UploadsOn("a"); len(uploads) != 1 || !uploads[0].WantsSavedRest() {
		t.Fatalf("the host must store %+v", uploads)
	}
	l.ok(restOfSave(stored(j, "2"), first))
	second := l.savePaths(j, "3", 1)
	l.refused(command.UploadNotWanted, restOfSave(stored(j, "4"), first))
	l.ok(restOfSave(tooLarge(j), second))
	j = l.wantJob(j.Number, model.JobRunning)
	if w := j.Work; w.SaveFailed != 0 || w.RestSaveFailed != model.UnsavedTooLarge || w.RestUnsaved != 0 || j.WantsSavedRest() {
		t.Fatalf("after a failure of the rest: %+v", w)
	}
	l.switchOff("a")
	l.wantStart(j, "b", "rest:2 :3", "the host was lost")
}

func TestTheRestOfASaveIsNotTheFinalOne(t *testing.T) {
	l := hostsThatServe(t, "a", "b")
	j := l.run(l.queued(withOut(synced())))
	l.ok(restOfSave(stored(j, "2"), l.savePaths(j, "1", 1)))
	l.displace(j)
	l.ok(stored(j, "3"))
	l.ok(ofRest(stored(j, "4")))
	l.wantStart(j, "b", "rest:4 :3")
}

func TestTheSavedVersionOfAFinishedJobHasItsRest(t *testing.T) {
	l := hostsThatServe(t, "a", "b", "c")
	j := l.run(l.queued(withOut(synced())))
	l.ok(restOfSave(stored(j, "2"), l.savePaths(j, "1", 1)))
	l.many(exited(j, "i1", 1), stored(j, "3"), &command.HostDrain{Host: "a"})
	saved := withOut(resuming(j))
	saved.ResumeSaved = true
	l.wantStart(l.queued(saved), "b", "rest:2 :1")
	l.wantStart(l.queued(withOut(resuming(j))), "c", "rest:@a :3")
}

func TestASaveWantsNoRestThatIsEmptyOrBelowItsLevel(t *testing.T) {
	for level, restFiles := range map[uint32]int64{command.LevelServed: 1, featureLevel: 0} {
		l := beganAt(t, level)
		l.bundleHost("a", model.ProtocolServed)
		j := l.run(l.queued(withOut(synced())))
		l.refused(command.UploadNotWanted, restOfSave(stored(j, "2"), l.savePaths(j, "1", restFiles)))
	}
}

func TestASavedRestGivesWayOnlyWhileItsHostIsInContact(t *testing.T) {
	saved := func() (*log, *model.Job) {
		l := hostsThatServe(t, "a", "b")
		j := l.trained(l.queued(withOut(training())), hourMS)
		l.ok(restOfSave(stored(j, "2"), l.savePaths(j, "1", 1)))
		return l, j
	}
	wantEvictable := func(l *log, want string) {
		t.Helper()
		got := ""
		for _, b := range l.m.View().NeededBundles() {
			if b.Spare {
				got += b.ID[:1]
			}
		}
		if got != want {
			t.Fatalf("spare bundles %q, want %q", got, want)
		}
	}

	l, j := saved()
	wantEvictable(l, "2")
	l.many(evictionOf(j, "1"), evictionOf(j, "2"))
	if w := l.job(j.Number).Work; w.Rest != nil || w.Stored == nil || w.Saved == nil || w.EvictedAtMS != 0 {
		t.Fatalf("after the eviction: %+v", w)
	}
	l.wantRetryAfter(j, hourMS)

	l, j = saved()
	l.staySilent("a", minuteMS)
	wantEvictable(l, "")
	l.ok(evictionOf(j, "2"))
	l.staySilent("a", 10*minuteMS)
	wantEvictable(l, "")
	l.wantStart(j, "b", "rest:2 :1", "the host was lost")
}
