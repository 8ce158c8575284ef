package fsm

import (
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func reading(sources ...*model.Job) model.JobSpec {
	s := gpus(1, 0, 0)
	for _, j := range sources {
		s.From = append(s.From, model.Dependency{Job: j.Number})
	}
	return s
}

func resuming(j *model.Job) model.JobSpec {
	s := synced()
	s.Resume = j.Number
	return s
}

// finished runs a job with a directory on a host until it exits.
func (l *log) finished(host string, code int32) *model.Job {
	l.tb.Helper()
	j := l.run(l.queued(withBundle(pinned(host+":gpu0"), "0")))
	return l.ok(exited(j, "i1", code)).Jobs[0]
}

func TestAReaderWaitsForItsSourceAndKeepsItFromPrunes(t *testing.T) {
	l := workHosts(t, "a", "b")
	l.ok(configured("max_finished", 0))
	source := l.run(l.queued(synced()))
	j := l.queued(reading(source))
	l.ok(&command.HostDrain{Host: "a"})
	l.many(exited(source, "i1", 0), &command.JobPrune{Limit: 10})
	if gates := l.job(j.Number).Gates; gates != model.GateResults {
		t.Fatalf("the gates are %b", gates)
	}
	l.many(stored(source, "1"), &command.JobPrune{Limit: 10})
	j = l.wantStart(j, "b", ":1")
	if v := l.m.View(); !v.MayRead(j, source) || v.MayRead(source, j) || len(v.NeededBundles()) != 1 {
		t.Errorf("needed bundles %+v", v.NeededBundles())
	}
	l.many(exited(j, "i1", 0), &command.JobPrune{Limit: 10})
	if l.job(source.Number) != nil {
		t.Error("the source outlives its reader")
	}
}

func TestFromImpliesAfterUnlessAfterAnyNamesTheSource(t *testing.T) {
	l := workHosts(t, "a")
	source := l.run(l.queued(synced()))
	strict, spec := l.queued(reading(source)), reading(source)
	spec.After = []model.Dependency{{Job: source.Number, Any: true}}
	lenient := l.queued(spec)
	l.many(exited(source, "i1", 1), stored(source, "1"))
	l.wantJob(strict.Number, model.JobKilled)
	l.wantStart(lenient, "a", ":1")
}

func TestUnstoredSourcesBindOrCancel(t *testing.T) {
	l := workHosts(t, "a", "b")
	onA, onB := l.finished("a", 0), l.finished("b", 0)
	one, both, busy := l.queued(reading(onB)), l.queued(reading(onA, onB)), l.queued(pinned("b:gpu0"))
	l.many(unsaved(onA, model.UnsavedTooLarge), unsaved(onB, model.UnsavedTooLarge))
	l.wantBound(one, "b", "the results of "+onB.ID())
	if reason := l.wantJob(both.Number, model.JobKilled).EndReason; !strings.Contains(reason, "hosts a and b") {
		t.Errorf("reason %q", reason)
	}
	l.refused(command.SourceGone, submit(reading(onA, onB)))
	elsewhere := reading(onB)
	elsewhere.Selector, elsewhere.Count, elsewhere.Pinned = "", 0, "a:gpu0"
	l.refused(command.SourceGone, submit(elsewhere))
	l.ok(exited(busy, "i1", 0))
	l.wantStart(one, "b", ":dir2")

	last := l.queued(reading(onB))
	l.ok(unsaved(onB, model.UnsavedDeleted))
	if reason := l.wantJob(last.Number, model.JobKilled).EndReason; !strings.Contains(reason, "are gone") {
		t.Errorf("reason %q", reason)
	}
}

func TestSourcesThatCannotServeAreRefused(t *testing.T) {
	l := workHosts(t, "a", "b", "c", "d")
	elsewhere := synced()
	elsewhere.NoResults = true
	running, stranger := l.run(l.queued(synced())), reading(l.finished("b", 0))
	stranger.Submitter = "bob"
	l.refused(command.NotJobOwner, submit(stranger))
	l.refused(command.NoResults, submit(reading(l.queued(gpus(1, 0, 0)))))
	l.refused(command.NoResults, submit(reading(l.queued(elsewhere))))
	l.refused(command.BadRequest, submit(resuming(running)))
	l.refused(command.NotFound, submit(reading(&model.Job{Number: 99})))
	hurried := reading(running)
	hurried.NoWait = true
	l.refused(command.BadRequest, submit(hurried))
}

func TestAnEvictedSourceIsStoredAgain(t *testing.T) {
	l := workHosts(t, "a")
	source := l.finished("a", 0)
	first := l.queued(reading(source))
	l.ok(stored(source, "1"))
	l.ok(exited(l.run(first), "i1", 0))
	again := submit(reading(source))
	again.Evicted = []string{strings.Repeat("1", 64)}
	j := l.ok(again).Jobs[0]
	l.ok(stored(source, "2"))
	l.wantStart(j, "a", ":2")
}

func TestEachMemberOfAnArrayGetsADirectoryInTheReader(t *testing.T) {
	l := workHosts(t, "a", "b", "c")
	array := seeds(3)
	array.Jobs[0].Selector, array.Jobs[0].Results = "vram", []string{"."}
	number := l.ok(array).Array.Number
	spec := gpus(1, 0, 0)
	spec.From = []model.Dependency{{Job: number, Array: true}}
	spec.After = []model.Dependency{{Job: number, Array: true, Any: true}}
	j := l.queued(spec)
	first, second, lost := l.run(l.job(1)), l.run(l.job(2)), l.run(l.job(3))
	l.many(exited(first, "i1", 0), exited(second, "i1", 1), stored(first, "1"))
	l.ok(&command.JobKill{Job: lost.Number, By: "ann"})
	l.advanceMS(10 * minuteMS)
	l.ok(silent("c", "i1", 10*minuteMS))
	l.wantJob(j.Number, model.JobQueued)
	l.ok(stored(second, "2"))
	l.wantStart(j, "a", "from/j-1:1 from/j-2:2", "that j-3 wrote on host c")
}

func TestAResumedJobHasTheResultsUntilItStoresItsOwn(t *testing.T) {
	l := workHosts(t, "a", "b")
	failed := l.finished("a", 1)
	cancelled := l.queued(resuming(failed))
	l.ok(&command.JobKill{Job: cancelled.Number, By: "ann"})
	j := l.queued(resuming(cancelled))
	l.ok(stored(failed, "1"))
	if layers := l.m.View().Layers(l.job(j.Number)); !layers[0].Own {
		t.Errorf("layers %+v", layers)
	}
	j = l.wantStart(j, "a", ":1")
	l.displace(j)
	l.ok(stored(j, "2"))
	l.wantStart(j, "b", ":2")
}

func TestAResumedJobTakesOverTheKeptHoldAndItsDirectory(t *testing.T) {
	l := workHosts(t, "a", "b")
	failed := l.run(l.queued(withBundle(keeping(), "0")))
	hold := l.fail(failed)
	spec := withBundle(keeping(), "1")
	spec.Resume = failed.Number
	j := l.repeat(hold, spec)
	l.ok(stored(failed, "2"))
	l.ok(endedAs(hold, model.EndKilled))
	if kept := l.m.View().KeptDirectories("a"); len(kept) != 2 {
		t.Errorf("the directories %v are kept", kept)
	}
	l.wantStart(j, "a", ":dir1")
}

func TestASourceThatIsStoredAfterThePlacementIsInTheNote(t *testing.T) {
	l := workHosts(t, "a", "b")
	source := l.finished("a", 0)
	j := l.queued(reading(source))
	l.ok(&command.HostDrain{Host: "a"})
	l.ok(&command.JobChange{Job: j.Number, By: "ann", NoResults: true})
	l.ok(stored(source, "1")) // while host b writes the directory
	l.wantStart(j, "b", ":1", "did not wait for their upload")
}

func TestAReaderThatTheHostOfItsSourceDoesNotSuitIsReleasedAfterADay(t *testing.T) {
	l := workHosts(t, "a")
	l.ok(&command.AgentRegister{
		Host: "b", MachineID: "b", BootID: "b", Instance: "i1", Protocol: model.ProtocolResults,
		Devices: []model.DeviceSpec{{Name: "gpu0", Declared: []model.KV{{Key: "gpu", Value: "h100"}}}},
	})
	source := l.finished("a", 0)
	spec := reading(source)
	spec.Selector = "gpu=h100"
	j := l.queued(spec)
	l.ok(unsaved(source, model.UnsavedTooLarge))
	l.wantBound(j, "a", "max_bundle_bytes")
	l.advanceMS(releaseAfterMS)
	l.ok(&command.Sweep{})
	l.wantStart(j, "b", "", "max_bundle_bytes")
}

func TestEachMemberOfAnArrayResumesItsOwnJob(t *testing.T) {
	l := workHosts(t, "a", "b", "c")
	l.ok(configured("max_finished", 0))
	sweep := func(resumes ...uint64) *command.JobEnqueue {
		array := seeds(3)
		array.Jobs[0].Selector, array.Jobs[0].Results, array.Resumes = "vram", []string{"."}, resumes
		return array
	}
	l.ok(sweep())
	first, second, third := l.run(l.job(1)), l.run(l.job(2)), l.run(l.job(3))
	l.refused(command.BadRequest, sweep(1, 2, 3)) // they run
	l.many(exited(first, "i1", 1), exited(second, "i1", 1), exited(third, "i1", 1), unsaved(third, model.UnsavedDeleted))
	l.refused(command.BadRequest, sweep(1, 2))
	l.refused(command.SourceGone, sweep(1, 2, 99))
	stranger := sweep(1, 2, 3)
	stranger.Jobs[0].Submitter = "bob"
	l.refused(command.NotJobOwner, stranger)

	l.many(sweep(1, 2, 3), &command.JobPrune{Limit: 10})
	l.wantStart(l.job(6), "a", "", "that j-3 wrote on host c")
	l.ok(stored(second, "2"))
	resumed := l.wantStart(l.job(5), "b", ":2")
	l.wantJob(4, model.JobQueued)
	l.ok(stored(first, "1"))
	l.wantStart(l.job(4), "c", ":1")
	l.ok(exited(resumed, "i1", 0))
	if !l.job(1).Work.Read || l.job(2).Work.Read {
		t.Error("a job must be a source until the member that resumes it has ended")
	}
}

func TestAReaderWhoseHostIsDowngradedBeforeItsStartGetsANote(t *testing.T) {
	l := workHosts(t, "a")
	source := l.finished("a", 0)
	j := l.queued(reading(source))
	l.ok(stored(source, "1"))
	l.ok(started(l.job(j.Number), "i1")) // without Prepared
	if notes := l.job(j.Number).Work.Notes; len(notes) != 1 || notes[0].Kind != model.NoteOldHost {
		t.Errorf("notes %+v, want one about the older host", notes)
	}
}
