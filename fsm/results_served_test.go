package fsm

import (
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func servedParts(v *View, j *model.Job) (parts []model.LayerPart) {
	for _, layer := range v.Layers(j) {
		for _, part := range layer.Parts {
			if part.Host != "" {
				parts = append(parts, part)
			}
		}
	}
	return parts
}

// unfetched is the report that a job has not got a part.
func unfetched(j *model.Job, instance string, part model.LayerPart, cause model.Unsaved) *command.JobFinish {
	b := exited(j, instance, -1)
	source, _ := model.ParseJobID(part.Job)
	b.End, b.Origin = model.EndStartFailed, model.OriginHost
	b.FetchFault = &model.FetchFault{Job: source, Lease: part.Lease, Part: part.Part, Cause: cause}
	return b
}

// hostsThatServe returns a cluster whose hosts have one GPU each, and serve results.
func hostsThatServe(t *testing.T, hosts ...string) *log {
	l := began(t)
	for _, host := range hosts {
		l.bundleHost(host, model.ProtocolServed)
	}
	return l
}

func withOut(s model.JobSpec) model.JobSpec {
	s.Results = []string{"out"}
	return s
}

func ofRest(b *command.ResultsReport) *command.ResultsReport {
	b.Part = model.PartRest
	return b
}

func tooLarge(j *model.Job) *command.ResultsReport { return unsaved(j, model.UnsavedTooLarge) }

// switchOff has a host written off.
func (l *log) switchOff(host string) {
	l.tb.Helper()
	l.advanceMS(10 * minuteMS)
	l.ok(silent(host, "i1", 10*minuteMS))
}

// moveOn displaces a job with large results, and starts it on the next host.
func (l *log) moveOn(j *model.Job, host string) *model.Job {
	l.tb.Helper()
	l.displace(j)
	l.ok(tooLarge(j))
	l.wantDirectory(j, "kept")
	return l.wantStart(j, host, ":@"+j.Host)
}

// wantDirectory checks what the host of an attempt is told about its directory.
func (l *log) wantDirectory(attempt *model.Job, want string) {
	l.tb.Helper()
	v, dir, got := l.m.View(), model.OldDirectory{Number: attempt.FirstRank(), Lease: attempt.Lease}, "last copy"
	switch fallbacks, superseded := v.OldDirectories(attempt.Host); {
	case slices.Contains(superseded, dir):
		got = "superseded"
	case slices.Contains(fallbacks, dir):
		got = "fallback"
	case slices.Contains(v.KeptDirectories(attempt.Host), dir.Number):
		got = "kept"
	}
	if got != want {
		l.tb.Fatalf("the directory on %s is %q, want %q", attempt.Host, got, want)
	}
}

func (l *log) wantAway(j *model.Job) {
	l.tb.Helper()
	j = l.wantJob(j.Number, model.JobQueued)
	reasons := l.m.View().WaitingAt(j.Number, 0)
	if j.Gates != model.GateResults || !strings.Contains(reasons[0].Message, "rc change "+j.ID()+" --stop-waiting") {
		l.tb.Fatalf("job %d is at the gates %b because %+v", j.Number, j.Gates, reasons)
	}
}

func TestFilesOutsideOfThePathsAreStoredIfTheyFitAndOtherwiseServed(t *testing.T) {
	for layers, report := range map[string]func(*model.Job) *command.ResultsReport{
		"rest:2 :1":  func(j *model.Job) *command.ResultsReport { return stored(j, "2") },
		"rest:@a :1": tooLarge,
	} {
		l := hostsThatServe(t, "a", "b")
		j := l.run(l.queued(withOut(synced())))
		l.displace(j)
		l.refused(command.UploadNotWanted, ofRest(report(j)))
		l.ok(stored(j, "1"))
		l.wantBound(j, "a", "until")
		l.ok(ofRest(report(j)))
		l.wantStart(j, "b", layers)
	}
}

func TestAnEmptyRestNeedsNoSecondReport(t *testing.T) {
	l := hostsThatServe(t, "a", "b")
	j := l.run(l.queued(withOut(synced())))
	l.displace(j)
	b := stored(j, "1")
	b.Sizes = &model.ResultSizes{Files: 1}
	l.ok(b)
	l.wantStart(j, "b", ":1")
}

func TestResumeBringsTheRestAndFromDoesNot(t *testing.T) {
	l := hostsThatServe(t, "a", "b", "c")
	source := l.run(l.queued(withOut(synced())))
	l.many(exited(source, "i1", 0), stored(source, "1"), &command.HostDrain{Host: "a"})
	if uploads := l.m.View().UploadsOn("a"); len(uploads) != 0 {
		t.Errorf("the rest of a finished job is uploaded: %+v", uploads[0].Work)
	}
	l.wantStart(l.queued(reading(source)), "b", ":1")
	j := l.queued(withOut(resuming(source)))
	l.wantDirectory(source, "kept")
	l.wantStart(j, "c", "rest:@a :1")
}

func TestARankGetsTheFilesOfAllWithItsOwnRestOnTop(t *testing.T) {
	l := hostsThatServe(t, "a", "b")
	ranks := l.ok(submit(withOut(withBundle(gpus(1, 2, 0), "0")))).Jobs
	first, second := l.run(ranks[0]), l.run(ranks[1])
	l.ok(requeueOf(first))
	l.many(afterSignal(first, 0), afterSignal(second, 0), tooLarge(first), stored(second, "2"))
	l.many(ofRest(stored(first, "3")), ofRest(tooLarge(second)))
	l.wantStart(first, "a", "rest:@b rest:3 :@a2")
	l.wantDirectory(first, "kept")
	l.wantStart(second, "b", "rest:3 rest:@b :@a2")
	l.wantDirectory(first, "fallback")
}

func TestARankHasANoteAboutASourceThatOnlyTheFirstCanRead(t *testing.T) {
	l := hostsThatServe(t, "a", "b")
	source := l.finished("a", 0)
	spec := withBundle(gpus(1, 2, 0), "0")
	spec.From = reading(source).From
	ranks := l.ok(submit(spec)).Jobs
	l.many(&command.JobChange{Job: ranks[0].Number, By: "ann", StopWaiting: true}, unsaved(source, model.UnsavedUnreadable))
	l.wantStart(ranks[0], "a", ":@a")
	l.wantStart(ranks[1], "b", "", "cannot read")
}

func TestAReaderFetchesOnePathFromSeveralHosts(t *testing.T) {
	l := hostsThatServe(t, "a", "b", "c")
	first, second := l.finished("a", 0), l.finished("b", 0)
	l.many(&command.HostDrain{Host: "a"}, &command.HostDrain{Host: "b"})
	spec := reading(first, second)
	spec.FromPaths = []model.SourcePath{{Job: second.Number, Path: "score"}}
	j := l.queued(spec)
	l.many(tooLarge(first), unsaved(second, model.UnsavedShareUsed))
	if layers := l.m.View().Layers(l.job(j.Number)); layers[0].Only != nil || !slices.Equal(layers[1].Only, []string{"score"}) {
		t.Errorf("layers %+v", layers)
	}
	l.wantStart(j, "c", ":@a :@b")
}

func TestAPathOutsideOfTheResultsOfASourceIsRefused(t *testing.T) {
	l := hostsThatServe(t, "a")
	spec := reading(l.queued(withOut(synced())))
	spec.FromPaths = []model.SourcePath{{Job: 1, Path: "output"}}
	l.refused(command.BadRequest, submit(spec))
	spec.FromPaths[0].Path = "out/score"
	l.ok(submit(spec))
}

func TestTheLastSourceIsTheFallbackForALostHostAndOlderOnesAreDeleted(t *testing.T) {
	l := hostsThatServe(t, "a", "b", "c", "d")
	first := l.run(l.queued(retried(synced(), 1)))
	second := l.moveOn(first, "b")
	l.wantDirectory(first, "fallback")
	third := l.moveOn(second, "c")
	l.wantDirectory(first, "superseded")
	l.wantDirectory(second, "fallback")
	l.switchOff("c")
	l.wantDirectory(second, "kept")
	l.wantStart(third, "d", ":@b", "the host was lost")
	l.wantDirectory(third, "last copy")
}

func TestAJobWaitsADayForTheFilesOfASilentHost(t *testing.T) {
	for name, c := range map[string]struct {
		then              func(*log, *model.Job)
		layers, directory string
		notes             []string
	}{
		"it returns": {func(l *log, _ *model.Job) { l.bundleHost("a", model.ProtocolServed) }, ":@a", "fallback", nil},
		"the owner": {func(l *log, j *model.Job) {
			l.ok(&command.JobChange{Job: j.Number, By: "ann", StopWaiting: true})
		}, "", "last copy", []string{"not in contact"}},
		"it is retired": {func(l *log, _ *model.Job) { l.ok(&command.DeviceRetire{Host: "a"}) }, "", "last copy", []string{"was lost"}},
		"it returns too late": {func(l *log, j *model.Job) {
			l.advanceMS(releaseAfterMS - 1)
			l.ok(&command.Sweep{})
			l.wantAway(j)
			l.advanceMS(1)
			l.ok(&command.Sweep{})
			l.bundleHost("a", model.ProtocolServed)
		}, "", "last copy", []string{"not in contact"}},
	} {
		t.Run(name, func(t *testing.T) {
			l := hostsThatServe(t, "a", "b")
			j, other := l.run(l.queued(synced())), l.block("b")
			l.many(&command.HostDrain{Host: "a"}, requeueOf(j), afterSignal(j, 0), tooLarge(j))
			l.switchOff("a")
			l.ok(exited(other, "i1", 0))
			l.wantAway(j)
			c.then(l, j)
			if next := l.wantStart(j, "b", c.layers, c.notes...); next.NoResults {
				t.Error("its later results do not follow it")
			}
			l.wantDirectory(j, c.directory)
		})
	}
}

func TestFilesOfASilentHostAreNotGivenUpByAStartThatFails(t *testing.T) {
	l := hostsThatServe(t, "a", "b")
	j := l.run(l.queued(synced()))
	l.many(&command.HostDrain{Host: "a"}, requeueOf(j), afterSignal(j, 0))
	l.switchOff("a")
	l.ok(&command.JobChange{Job: j.Number, By: "ann", StopWaiting: true})
	l.bundleHost("a", model.ProtocolServed)
	l.bundleHost("c", model.ProtocolServed)
	l.ok(noRoomFor(l.wantJob(j.Number, model.JobAssigned)))
	l.wantStart(j, "c", ":@a")
}

func TestAReaderWaitsForAHostThatWasOffAtItsSubmit(t *testing.T) {
	l := hostsThatServe(t, "a", "b")
	source := l.finished("a", 0)
	l.ok(&command.HostDrain{Host: "a"})
	l.switchOff("a")
	j := l.queued(reading(source))
	l.wantAway(j)
	l.bundleHost("a", model.ProtocolServed)
	l.ok(stored(source, "1"))
	l.wantStart(j, "b", ":1")
}

func TestAFailedFetchCostsNeitherARetryNorThePlace(t *testing.T) {
	for cause, check := range map[model.Unsaved]func(*log, *model.Job){
		model.UnsavedHostAway:   func(l *log, j *model.Job) { l.wantStart(j, "b", ":@a") },
		model.UnsavedDeleted:    func(l *log, j *model.Job) { l.wantStart(j, "b", "", "no longer has them") },
		model.UnsavedUnreadable: func(l *log, j *model.Job) { l.wantBound(j, "a", "cannot read") },
		model.UnsavedOldHost:    func(l *log, j *model.Job) { l.wantBound(j, "a", "max_bundle_bytes") },
	} {
		t.Run(cause.String(), func(t *testing.T) {
			l := hostsThatServe(t, "a", "b")
			j := l.run(l.queued(synced()))
			l.displace(j)
			l.ok(tooLarge(j))
			j = l.job(j.Number)
			l.advanceMS(hourMS)
			l.ok(unfetched(j, "i1", servedParts(l.m.View(), j)[0], cause))
			if now := l.job(j.Number); now.RetriesUsed()+now.Refusals != 0 || now.Unfetched != 1 || now.QueueAtMS != j.QueueAtMS {
				t.Fatalf("the job is %+v", now)
			}
			check(l, j)
		})
	}
}

func noRoomFor(j *model.Job) *command.JobFinish {
	return notStarted(j, model.Outcome{Origin: model.OriginHost, Refusal: model.RefusalNoRoom})
}

// servingAtLevel10 is hostsThatServe at the last feature level with model.Work.LastResort.
func servingAtLevel10(t *testing.T, hosts ...string) *log {
	l := beganAt(t, command.LevelPausedUsers-1)
	for _, host := range hosts {
		l.bundleHost(host, model.ProtocolServed)
	}
	return l
}

func TestAtLevel10AJobThatEachHostHasRefusedGetsASecondTry(t *testing.T) {
	l := servingAtLevel10(t, "a", "b")
	j := l.queued(synced())
	for i, want := range []bool{false, false, true, true} {
		if j = l.wantJob(j.Number, model.JobAssigned); j.Work.LastResort != want {
			t.Fatalf("start %d on %s is a last resort: %t", i, j.Host, !want)
		}
		l.ok(noRoomFor(j))
	}
	l.wantJob(j.Number, model.JobFailed)
}

func TestTheStartOfOneRankGivesAJobNoFurtherLastResort(t *testing.T) {
	l := servingAtLevel10(t, "a", "b")
	first := l.queued(withBundle(gpus(1, 2, 0), "0"))
	rounds := 0
	for ; rounds < 10 && l.job(first.Number).State == model.JobAssigned; rounds++ {
		running := l.run(first)
		l.ok(noRoomFor(l.wantHost(l.job(first.Number+1), "b")))
		running = l.job(running.Number)
		kill := model.Kill{Reason: running.KillBy, Cause: running.KillCause}.Outcome()
		kill.JobRef = ref(running)
		l.ok(&command.JobFinish{Host: "a", Instance: "i1", Outcome: kill})
		l.many(tooLarge(running))
	}
	if rounds != 2 {
		t.Errorf("the job has started %d times without a pause, want 2", rounds)
	}
	l.advanceMS(maxRefusalPauseMS)
	l.ok(&command.Sweep{})
	l.wantJob(first.Number, model.JobAssigned)
}

func TestAJobWhoseFilesFitNowhereElseWaitsAndTriesAgain(t *testing.T) {
	l := hostsThatServe(t, "a", "b")
	j := l.run(l.queued(synced()))
	l.many(&command.HostDrain{Host: "a"}, requeueOf(j), afterSignal(j, 0), tooLarge(j))
	l.ok(noRoomFor(l.job(j.Number)))
	l.wantJob(j.Number, model.JobQueued)
	l.advanceMS(maxRefusalPauseMS)
	l.ok(&command.Sweep{})
	l.wantStart(j, "b", ":@a")
}

func TestTheLastSaveOutlivesLaterVersions(t *testing.T) {
	l := hostsThatServe(t, "a", "b")
	j := l.run(l.queued(synced()))
	l.save(j, "1")
	l.displace(j)
	l.ok(stored(j, "2"))
	j = l.wantStart(j, "b", ":2")
	l.ok(exited(j, "i1", 1))
	spec := resuming(j)
	spec.ResumeSaved = true
	j = l.wantStart(l.queued(spec), "b", ":1")
	l.ok(exited(j, "i1", 1))
	spec.Resume = j.Number
	l.refused(command.SourceGone, submit(spec))
}

func TestAJobFromLevelFourIsBoundAlsoOnAHostThatServes(t *testing.T) {
	l := beganAt(t, command.LevelResults)
	l.bundleHost("a", model.ProtocolServed)
	j := l.queued(withOut(synced()))
	l.bundleHost("b", model.ProtocolServed)
	l.raiseTo(command.LevelServed)
	j = l.run(j)
	l.displace(j)
	l.ok(tooLarge(j))
	l.wantBound(j, "a", "max_bundle_bytes")
	l.ok(stored(j, "1"))
	l.wantStart(j, "b", ":1")
}

func TestAReaderWhoseSourceIsGoneContinuesInItsDirectory(t *testing.T) {
	l := hostsThatServe(t, "a", "b")
	source := l.finished("a", 0)
	l.ok(&command.HostDrain{Host: "a"})
	j := l.queued(reading(source))
	l.ok(tooLarge(source))
	j = l.wantStart(j, "b", ":@a")
	other := l.displace(j)
	l.ok(stored(j, "1"))
	l.switchOff("a")
	l.ok(&command.DeviceRetire{Host: "a"})
	l.wantBound(j, "b", "files of its sources")
	l.ok(exited(other, "i1", 0))
	l.wantStart(j, "b", "reuse")
}

func TestAReleasedReadersPreferredHostMayLagUntilItsArrayIsStored(t *testing.T) {
	l := hostsThatServe(t, "a", "b")
	array := seeds(2)
	array.Jobs[0].Selector, array.Jobs[0].Results = "vram", []string{"."}
	number := l.ok(array).Array.Number
	spec := gpus(1, 0, 0)
	spec.From = []model.Dependency{{Job: number, Array: true}}
	spec.After = spec.From
	j := l.queued(spec)
	first, second := l.run(l.job(1)), l.run(l.job(2))
	l.many(&command.HostDrain{Host: "a"}, &command.HostDrain{Host: "b"}, exited(first, "i1", 0), exited(second, "i1", 0))
	l.ok(stopWaiting(j))
	l.ok(stored(first, "1"))
	if err := l.m.Check(); err != nil {
		t.Fatal(err)
	}
	l.ok(stored(second, "2"))
	if host := l.job(j.Number).FetchFrom(); host != "" {
		t.Errorf("the job prefers host %s after all results are stored", host)
	}
}
