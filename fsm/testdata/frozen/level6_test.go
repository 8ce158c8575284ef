package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// TestWholeLogsFromLevel6 continues TestWholeLogsFromLevel4 with the rules of level 6 that only the
// tests of other packages reach.
func TestWholeLogsFromLevel6(t *testing.T) {
	t.Run("a rank is stopped before its start", func(t *testing.T) {
		l := hostsThatServe(t, "a", "b")
		j := l.queued(withBundle(requeueing(2), "0"))
		ranks := l.m.View().Ranks(j)
		first := l.run(ranks[0])
		l.advanceMS(hourMS)
		l.ok(endedAs(first, model.EndTimedOut))
		l.one(afterSignal(ranks[1], 143))
		l.one(stored(first, "1"))
		l.advanceMS(minuteMS)
		l.one(&command.Sweep{})
		l.wantJob(ranks[1].Number, model.JobAssigned)
	})
	t.Run("a source brings no file", func(t *testing.T) {
		l := hostsThatServe(t, "a")
		source := l.finished("a", 0)
		s := reading(source)
		s.FromPaths = []model.SourcePath{{Job: source.Number, Path: "score"}}
		j := l.queued(s)
		l.one(stored(source, "1"))
		b := started(l.wantJob(j.Number, model.JobAssigned), "i1")
		b.Prepared = &model.Prepared{Missing: &model.MissingPaths{First: []model.MissingPath{{Nearest: "scores"}, {Index: 9}}, More: 2}}
		l.ok(b)
	})
	t.Run("the files of a job are deleted", func(t *testing.T) {
		l := hostsThatServe(t, "a")
		l.ok(&command.ResultsDelete{Job: l.finished("a", 0).Number, By: "ann"})
	})
	t.Run("a job has one pipe, and it and a service have a set-up", func(t *testing.T) {
		l := hostsThatServe(t, "old")
		l.bundleHost("new", model.ProtocolSetup)
		s := synced()
		s.Merge, s.Setup, s.Rebuild = true, "make", true
		j := l.run(l.queued(s))
		s.Merge, s.Rebuild = false, false
		l.ok(serviceOf("llm", s))
		l.ok(exited(j, "i1", 0))
	})
}
