package fsm

import (
	"slices"
	"strings"
	"testing"

	"rcd/model"
	"rcd/scheduler"
)

// readerOf returns a job of one minute that needs results that only one host has.
func (l *log) readerOf(host string) model.JobSpec {
	l.tb.Helper()
	source := l.run(l.queued(withOut(pinned(host + ":gpu0"))))
	l.ok(exited(source, "i1", 0))
	l.ok(tooLarge(source))
	reader := gpus(1, 0, 60)
	reader.From = []model.Dependency{{Job: source.Number}}
	reader.After = reader.From
	return reader
}

func (l *log) wantReasonWith(j *model.Job, code WaitCode, text string) {
	l.tb.Helper()
	reasons := l.m.View().WaitingAt(j.Number, l.m.View().NowMS())
	if !slices.ContainsFunc(reasons, func(r WaitReason) bool { return r.Code == code && strings.Contains(r.Message, text) }) {
		l.tb.Errorf("job %d waits because of %+v, want %s with %q", j.Number, reasons, code, text)
	}
}

func TestAFetchingJobPrefersItsSourceAndAvoidsOlderHosts(t *testing.T) {
	l := hostsThatServe(t, "b", "c")
	l.bundleHost("a", model.ProtocolResults)
	reader := l.readerOf("c")
	for _, host := range []string{"c", "b"} {
		if j := l.queued(reader); j.Host != host {
			t.Errorf("job %d is on %q, want %s", j.Number, j.Host, host)
		}
	}
	j := l.queued(reader)
	l.wantReasonWith(j, WaitHostOutdated, "fetch")
	l.bundleHost("a", model.ProtocolServed)
	l.wantJob(j.Number, model.JobAssigned)
}

func TestAFetchingJobBackfillsOnlyIfPreemptible(t *testing.T) {
	l := hostsThatServe(t, "a", "b")
	reader := l.readerOf("a")
	l.running(l.queued(forS(pinned("a:gpu0"), 7200)))
	large := l.queued(gpus(1, 2, 3600))
	j := l.queued(reader)
	l.wantReasonWith(j, WaitReserved, "downloading")
	v := l.m.View()
	if advice := v.AdviseJob(j, AdviceLimits{}, v.NowMS()); len(advice) != 1 || !advice[0].Preemptible || advice[0].WaitMS != 0 {
		t.Errorf("only --preemptible helps, but the advice is %+v", advice)
	}
	if start := v.Forecast(v.NowMS(), nil).StartOf(j); start.After != large.Number {
		t.Errorf("the expected start is %+v, want one after job %d", start, large.Number)
	}
	l.wantJob(l.queued(gpus(1, 0, 60)).Number, model.JobAssigned)
}

func TestAFetchOfHoursLeavesTheWholeTimeLimit(t *testing.T) {
	l := hostsThatServe(t, "a", "b")
	reader := l.readerOf("a")
	l.queued(pinned("a:gpu0"))
	j := l.queued(reader)
	l.advanceMS(180 * minuteMS)
	l.wantReasonWith(l.queued(pinned("b:gpu0")), WaitDeviceBusy, "fetching")
	l.run(j)
	if leftMS := l.device("b:gpu0").FreeByMS - l.m.View().UptimeMS(); leftMS != minuteMS+scheduler.EndAllowanceMS {
		t.Errorf("the device is free in %d ms, want the time limit and the time to stop", leftMS)
	}
}

func TestAFetchingJobCanBePreempted(t *testing.T) {
	l := hostsThatServe(t, "a", "b")
	reader := l.readerOf("a")
	l.queued(pinned("a:gpu0"))
	reader.Preemptible = true
	j := l.queued(reader)
	l.advanceMS(180 * minuteMS)
	urgent := l.queued(pinned("b:gpu0"))
	stopped := stoppedBy(j, model.OriginUser)
	stopped.End, stopped.ExitCode = model.EndPreempted, nil
	l.ok(stopped)
	l.wantJob(urgent.Number, model.JobAssigned)
	if j = l.wantJob(j.Number, model.JobQueued); j.Preemptions != 1 || j.FetchFrom() != "a" {
		t.Errorf("after %d preemptions, the job fetches from %q", j.Preemptions, j.FetchFrom())
	}
}
