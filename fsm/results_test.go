package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// workHosts returns a cluster whose hosts have one GPU each, and store results.
func workHosts(t *testing.T, hosts ...string) *log {
	l := began(t)
	for _, host := range hosts {
		l.bundleHost(host, model.ProtocolResults)
	}
	return l
}

func synced() model.JobSpec { return withBundle(gpus(1, 0, 0), "0") }

// run reports the start of a job that has a token, in the directory that it was ordered to use.
func (l *log) run(j *model.Job) *model.Job {
	l.tb.Helper()
	j = l.wantJob(j.Number, model.JobAssigned)
	b := started(j, "i1")
	b.TokenHash, b.Directory = strings.Repeat("ab", 32), "/files/"+model.JobID(j.FirstRank())
	b.Prepared = &model.Prepared{Reused: j.Work.Reuses}
	l.ok(b)
	return l.job(j.Number)
}

// displace returns a running job to the queue, and gives its GPU to another job, which it returns.
func (l *log) displace(j *model.Job) *model.Job {
	l.tb.Helper()
	other := l.queued(pinned(j.Device()))
	l.advanceMS(secondMS)
	l.ok(requeueOf(j))
	l.ok(afterSignal(j, 0))
	return l.wantJob(other.Number, model.JobAssigned)
}

// stored is the report that the results of the last attempt are in a bundle whose ID is one digit, repeated.
func stored(j *model.Job, digit string) *command.ResultsReport {
	run := j.Work.Run
	return &command.ResultsReport{JobRef: model.JobRef{Job: j.Number, Lease: run.Lease}, Host: run.Host, Bundle: &model.Bundle{ID: strings.Repeat(digit, 64)}}
}

func unsaved(j *model.Job, cause model.Unsaved) *command.ResultsReport {
	b := stored(j, "")
	b.Bundle, b.Unsaved = nil, cause
	return b
}

// save requests and reports a version of a running job.
func (l *log) save(j *model.Job, digit string) {
	l.tb.Helper()
	b := stored(j, digit)
	b.Request = l.ok(&command.ResultsSave{JobRef: ref(j)}).Jobs[0].Work.Requested
	l.ok(b)
}

func (l *log) wantBound(j *model.Job, host, why string) {
	l.tb.Helper()
	j = l.wantJob(j.Number, model.JobQueued)
	reasons := l.m.View().WaitingAt(j.Number, 0)
	if j.BoundTo() != host || reasons[0].Code != WaitBound || !strings.Contains(reasons[0].Message, why) {
		l.tb.Fatalf("job %d is bound to %q because %+v, want %q and %q", j.Number, j.BoundTo(), reasons, host, why)
	}
}

// wantStart checks the host of an assigned job and its layers, each as path and the first digits of its bundles
// or the hosts or numbers of its directories. It then starts the job, and checks its new notes.
func (l *log) wantStart(j *model.Job, host, layers string, notes ...string) *model.Job {
	l.tb.Helper()
	j = l.wantJob(j.Number, model.JobAssigned)
	var got []string
	for _, layer := range l.m.View().Layers(j) {
		text := layer.Path + ":"
		if layer.Parts[0].Part == model.PartRest {
			text = "rest:"
		}
		for _, part := range layer.Parts {
			if part.Host != "" {
				text += "@" + part.Host
			} else if part.Directory != 0 {
				text += fmt.Sprint("dir", part.Directory)
			} else {
				text += part.Bundle[:1]
			}
		}
		got = append(got, text)
	}
	if j.Work.Reuses {
		got = []string{"reuse"}
	}
	if j.Host != host || strings.Join(got, " ") != layers {
		l.tb.Fatalf("job %d starts on %s with %q, want %s and %q", j.Number, j.Host, got, host, layers)
	}
	j = l.run(j)
	added := slices.DeleteFunc(slices.Clone(j.Work.Notes), func(n model.WorkNote) bool { return n.Attempt != j.Attempt+1 })
	if !slices.EqualFunc(added, notes, func(n model.WorkNote, part string) bool { return strings.Contains(n.Text(), part) }) {
		l.tb.Fatalf("job %d has the notes %+v, want %q", j.Number, added, notes)
	}
	return j
}

func TestAJobIsBoundUntilItsResultsAreStored(t *testing.T) {
	l := workHosts(t, "a", "b")
	j := l.run(l.queued(synced()))
	l.displace(j)
	l.wantBound(j, "a", "until that host has stored")
	l.ok(unsaved(j, model.UnsavedTooLarge))
	l.wantBound(j, "a", "max_bundle_bytes")
	if v := l.m.View(); len(v.UploadsOn("a")) != 1 || !slices.Equal(v.KeptDirectories("a"), []uint64{j.Number}) || l.job(j.Number).Selector != j.Selector {
		t.Fatalf("uploads %v, directories %v, selector %q", v.UploadsOn("a"), v.KeptDirectories("a"), l.job(j.Number).Selector)
	}
	l.ok(stored(j, "1"))
	l.wantStart(j, "b", ":1")
	if needed := l.m.View().NeededBundles(); len(needed) != 2 || !needed[1].Results || len(l.m.View().KeptDirectories("a")) != 0 {
		t.Errorf("needed %+v, directories on a %v", needed, l.m.View().KeptDirectories("a"))
	}
}

func TestAStartOnTheSameHostAbandonsTheUpload(t *testing.T) {
	l := workHosts(t, "a")
	first := l.run(l.queued(synced()))
	l.ok(exited(l.displace(first), "i1", 0))
	if len(l.m.View().UploadsOn("a")) != 1 {
		t.Error("the upload is not wanted before the program has started")
	}
	l.wantStart(first, "a", "reuse")
	l.refused(command.UploadNotWanted, stored(first, "1"))
}

func TestOnlyAProgramThatHasStartedCounts(t *testing.T) {
	l := workHosts(t, "a", "b")
	j := l.queued(retried(synced(), 2))
	l.ok(&command.HostDrain{Host: "a"})
	l.ok(hostFails(j))
	j = l.wantJob(j.Number, model.JobAssigned)
	short := hostFails(j) // its start was not reported
	short.Prepared = &model.Prepared{}
	l.ok(&command.HostDrain{Host: "b"})
	l.ok(short)
	l.wantBound(j, "b", "until")
	other := stored(l.job(j.Number), "1")
	other.Host = "a"
	l.refused(command.UploadNotWanted, other)
}

func TestABoundJobIsReleasedWithANote(t *testing.T) {
	for name, c := range map[string]struct {
		release func(*log, *model.Job)
		note    string
	}{
		"by its owner": {func(l *log, j *model.Job) { l.ok(&command.JobChange{Job: j.Number, By: "ann", NoResults: true}) }, "no room"},
		"written off": {func(l *log, _ *model.Job) {
			l.advanceMS(10 * minuteMS)
			l.ok(silent("a", "i1", 10*minuteMS))
		}, "the host was lost"},
		"retired": {func(l *log, _ *model.Job) {
			l.advanceMS(minuteMS)
			l.ok(silent("a", "i1", minuteMS))
			l.ok(&command.DeviceRetire{Host: "a"})
		}, "the host was lost"},
		"an older agent": {func(l *log, _ *model.Job) { l.bundleHost("a", model.ProtocolRequeue) }, "older version"},
		"deleted":        {func(l *log, j *model.Job) { l.ok(unsaved(j, model.UnsavedDeleted)) }, "no longer has them"},
		"after a day": {func(l *log, j *model.Job) {
			l.advanceMS(hourMS)
			l.ok(&command.HostDrain{Host: "a"})
			l.advanceMS(releaseAfterMS - 1)
			l.ok(&command.Sweep{})
			l.wantBound(j, "a", "no room")
			if atMS, _ := l.m.View().SweepAtMS(); atMS != l.m.View().UptimeMS()+1 {
				l.tb.Errorf("the next sweep is at %d, want %d", atMS, l.m.View().UptimeMS()+1)
			}
			l.advanceMS(1)
			l.ok(&command.Sweep{})
		}, "no room"},
	} {
		t.Run(name, func(t *testing.T) {
			l := workHosts(t, "a", "b")
			j := l.run(l.queued(synced()))
			l.save(j, "1")
			l.displace(j)
			l.ok(unsaved(j, model.UnsavedNoRoom))
			c.release(l, j)
			l.wantStart(j, "b", ":1", c.note)
		})
	}
}

func TestAnAttemptThatEndsWithoutItsHostContinuesFromItsLastSave(t *testing.T) {
	l := workHosts(t, "a", "b")
	j := l.run(l.queued(retried(synced(), 1)))
	l.save(j, "1")
	l.ok(&command.ResultsSave{JobRef: ref(j)})
	failed := unsaved(j, model.UnsavedChanged)
	failed.Request = 2
	if w := l.ok(failed).Jobs[0].Work; w.SaveFailed != model.UnsavedChanged || w.Unsaved != 0 {
		t.Errorf("after a failed save: %+v", w)
	}
	l.refused(command.UploadNotWanted, failed)
	l.advanceMS(10 * minuteMS)
	l.ok(silent("a", "i1", 10*minuteMS))
	l.wantStart(j, "b", ":1", "with the results of 10m earlier")
}

func TestAnAttemptThatIsLostBeforeItsStartIsReportedGivesOneNote(t *testing.T) {
	l := workHosts(t, "a", "b")
	j := l.queued(retried(synced(), 1))
	l.advanceMS(10 * minuteMS)
	l.ok(silent("a", "i1", 10*minuteMS))
	j = l.wantStart(j, "b", "reuse", "may have written on host a")
	l.ok(requeueOf(j))
	l.ok(afterSignal(j, 0))
	l.wantStart(j, "b", "reuse")
}

func TestOlderHostsGiveNotesAndNoBinding(t *testing.T) {
	l := workHosts(t, "b")
	l.bundleHost("a", model.ProtocolRequeue)
	j := l.queued(synced())
	l.ok(started(j, "i1"))
	other := l.displace(j)
	j = l.wantStart(j, "b", "", "older version")
	l.displace(j)
	l.ok(stored(j, "1"))
	l.ok(exited(other, "i1", 0))
	l.ok(started(l.job(j.Number), "i1"))
	if notes := l.job(j.Number).Work.Notes; len(notes) != 2 || notes[1].Kind != model.NoteOldHost {
		t.Errorf("notes %+v", notes)
	}
}

func TestAJobFromBeforeTheUpgradeKeepsItsResults(t *testing.T) {
	l := beganAt(t, command.LevelRequeue)
	l.bundleHost("a", model.ProtocolResults)
	l.bundleHost("b", model.ProtocolResults)
	j := l.queued(synced())
	l.ok(started(j, "i1"))
	l.raiseTo(command.LevelResults)
	l.displace(j)
	l.wantBound(j, "a", "until")
}

func TestAFinalEndWantsAnUploadOnlyWithResults(t *testing.T) {
	l := workHosts(t, "a", "b")
	l.ok(configured("max_finished", 0))
	spec := synced()
	plain := l.run(l.queued(spec))
	spec.Results = []string{"out"}
	j := l.run(l.queued(spec))
	l.many(exited(plain, "i1", 0), exited(j, "i1", 3), &command.JobPrune{Limit: 10})
	if v := l.m.View(); l.job(plain.Number) != nil || len(v.UploadsOn("a")) != 0 || len(v.UploadsOn("b")) != 1 || v.PruneNeeded() {
		t.Fatalf("uploads on a %v, on b %v", v.UploadsOn("a"), v.UploadsOn("b"))
	}
	if j = l.ok(unsaved(j, model.UnsavedUnreadable)).Jobs[0]; *j.ExitCode != 3 || !l.m.View().PruneNeeded() {
		t.Errorf("after a failed upload: %+v", j)
	}
}

func TestRanksWaitAtAGateAndStartWithAllResults(t *testing.T) {
	for name, c := range map[string]struct {
		second *command.ResultsReport
		layers string
		notes  []string
	}{
		"stored": {&command.ResultsReport{Bundle: &model.Bundle{ID: strings.Repeat("2", 64)}}, ":12", nil},
		"failed": {&command.ResultsReport{Unsaved: model.UnsavedShareUsed}, "reuse", []string{"on host b"}},
	} {
		t.Run(name, func(t *testing.T) {
			l := workHosts(t, "a", "b")
			ranks := l.ok(submit(withBundle(gpus(1, 2, 0), "0"))).Jobs
			first, second := l.run(ranks[0]), l.run(ranks[1])
			l.ok(requeueOf(first))
			l.many(afterSignal(first, 0), afterSignal(second, 0), stored(first, "1"))
			reasons := l.m.View().WaitingAt(first.Number, 0)
			if len(reasons) != 1 || reasons[0].Code != WaitResults || !strings.Contains(reasons[0].Message, "host b") {
				t.Fatalf("reasons %+v", reasons)
			}
			c.second.JobRef, c.second.Host = ref(second), "b"
			l.ok(c.second)
			l.wantStart(first, "a", c.layers, c.notes...)
			if second = l.wantStart(second, "b", c.layers); second.DirectoryNumber("b") != first.Number {
				t.Errorf("rank 1 has the directory %d", second.DirectoryNumber("b"))
			}
		})
	}
}

func TestARankThatHasNeverRunStartsWithTheResultsOfTheOthers(t *testing.T) {
	l := workHosts(t, "a", "b")
	ranks := l.ok(submit(withBundle(gpus(1, 2, 0), "0"))).Jobs
	first, second := l.run(ranks[0]), l.job(ranks[1].Number)
	l.ok(requeueOf(first))
	l.many(afterSignal(first, 0), afterSignal(second, 0), stored(first, "1"))
	if second = l.job(second.Number); second.Starts() == 0 || second.Host == "" {
		t.Fatalf("rank 1 has no second attempt: %+v", second)
	}
	l.wantStart(second, "b", ":1")
}

func TestACopyGoesToTheHostOfTheLastAttempt(t *testing.T) {
	l := workHosts(t, "a")
	j := l.run(l.queued(synced()))
	l.displace(j)
	for range 2 {
		c := l.queued(model.JobSpec{Kind: model.KindCopy, Of: j.Number, Submitter: "ann", Stdio: model.StdioPipe})
		if c.Host != "a" || c.Pinned != "a:gpu0" || !c.Files {
			t.Errorf("the copy is %+v", c)
		}
		l.one(&command.JobKill{Job: j.Number, By: "ann"})
	}
}

func TestAQueuedJobOfARestoredTableGetsANote(t *testing.T) {
	l := workHosts(t, "a")
	l.ok(&command.HostDrain{Host: "a"})
	j := l.queued(synced())
	l = l.elsewhere(contents(t, l.m), true)
	l.bundleHost("a", model.ProtocolResults)
	l.ok(&command.HostDrain{Host: "a", Off: true})
	l.wantStart(j, "a", "", "after a restore")
}

func TestAJobThatRanAtTheBackupGetsANoteUnlessItsHostStillHasThatAttempt(t *testing.T) {
	for name, continues := range map[string]bool{"it continues": true, "it is gone": false} {
		t.Run(name, func(t *testing.T) {
			l := workHosts(t, "a")
			j := l.run(l.queued(retried(synced(), 1)))
			l = l.elsewhere(contents(t, l.m), true)
			b := &command.AgentRegister{
				Host: "a", MachineID: l.m.View().Agent("a").MachineID, BootID: "next", Instance: "i1", Protocol: model.ProtocolResults,
				Proof:   model.Proof{SurvivorsChecked: true},
				Devices: []model.DeviceSpec{{Name: "gpu0", Begun: j.Lease, Declared: []model.KV{{Key: "vram", Value: "80G"}}}},
			}
			notes := []string{"after a restore"}
			if continues {
				b.BootID, b.Jobs, notes = l.m.View().Agent("a").BootID, []model.JobRef{ref(j)}, nil
			}
			l.ok(b)
			if continues {
				l.ok(requeueOf(j))
				l.ok(afterSignal(j, 0))
			} else {
				l.ok(hostFails(j))
			}
			l.wantStart(j, "a", "reuse", notes...)
		})
	}
}

func TestTheDirectoryOfAnOlderAttemptDoesNotPreventTheNote(t *testing.T) {
	l := workHosts(t, "a", "b")
	j := l.run(l.queued(synced()))
	l.displace(j)
	l.ok(unsaved(j, model.UnsavedDeleted))
	b := started(l.wantJob(j.Number, model.JobAssigned), "i1")
	b.Prepared = &model.Prepared{Reused: true}
	if notes := l.ok(b).Jobs[0].Work.Notes; len(notes) != 1 || notes[0].Host != "a" {
		t.Errorf("notes %+v, want one about host a", notes)
	}
}
