package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// requeueHosts returns a new cluster whose hosts have one GPU each, and can stop jobs.
func requeueHosts(t *testing.T, hosts ...string) *log {
	l := began(t)
	for _, host := range hosts {
		l.bundleHost(host, model.ProtocolRequeue)
	}
	return l
}

func requeueOf(j *model.Job) *command.JobRequeue {
	return &command.JobRequeue{Job: j.Number, By: j.Submitter}
}

// requeueing returns a job for any GPU on each of some hosts, which is requeued after an hour.
func requeueing(hosts uint32) model.JobSpec {
	s := gpus(1, hosts, 3600)
	s.Requeue = true
	return s
}

// afterSignal is the report of a program that exits after its grace signal.
func afterSignal(j *model.Job, code int32) *command.JobFinish {
	b := exited(j, "i1", code)
	b.Warned = true
	return b
}

// endedAs is the report of a job that its host has ended.
func endedAs(j *model.Job, end model.EndKind) *command.JobFinish {
	b := exited(j, "i1", 143)
	b.End = end
	return b
}

// wantReturns checks that a job has not ended, and how often it has returned for each cause.
func (l *log) wantReturns(j *model.Job, requeues, retries uint32) *model.Job {
	l.tb.Helper()
	if j = l.job(j.Number); j.State.Terminal() || j.Requeues != requeues || j.RetriesUsed() != retries {
		l.tb.Fatalf("job %d is %s (%s) after %d requeues and %d retries, want %d and %d", j.Number, j.State, j.EndReason, j.Requeues, j.RetriesUsed(), requeues, retries)
	}
	return j
}

func TestARequeuedJobGoesBehindThoseThatWait(t *testing.T) {
	for _, agingMS := range []int64{0, hourMS} {
		for _, turns := range []int64{0, 1} {
			for _, other := range []string{"ann", "bob"} {
				t.Run(fmt.Sprint(agingMS, turns, other), func(t *testing.T) {
					l := requeueHosts(t, "a")
					l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "aging_ms", Value: agingMS}, {Name: "fair_turns", Value: turns}}})
					second := requeueing(0)
					second.Submitter = other
					jobs := []*model.Job{l.queued(requeueing(0)), nil}
					l.advanceMS(secondMS)
					jobs[1] = l.queued(second)
					for round := range 4 {
						l.advanceMS(hourMS)
						l.ok(endedAs(l.wantJob(jobs[round%2].Number, model.JobAssigned), model.EndTimedOut))
					}
					l.wantReturns(jobs[0], 2, 0)
					l.wantReturns(jobs[1], 2, 0)
				})
			}
		}
	}
}

func TestTheQueueKeepsItsOrderWithoutAgingWhenTheLevelRises(t *testing.T) {
	l := beganAt(t, command.LevelRequeue-1)
	l.bundleHost("a", model.ProtocolRequeue)
	l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "aging_ms", Value: 0}}})
	for _, priority := range []int8{0, 0, 1, 0} {
		l.advanceMS(secondMS)
		s := selecting("vram")
		s.Priority = priority
		l.queued(s)
	}
	replacement := l.elsewhere(l.backup(), true)
	l.raiseTo(featureLevel)
	for _, l := range []*log{replacement, l} {
		if got := l.order(); !slices.Equal(got, []uint64{3, 2, 4}) {
			t.Errorf("the queue is %v", got)
		}
		if err := l.m.Check(); err != nil {
			t.Error(err)
		}
	}
}

func TestRequeuesAndRetriesAreCountedApart(t *testing.T) {
	l := requeueHosts(t, "a")
	j := l.running(l.queued(retried(selecting("vram"), 1)))
	l.ok(requeueOf(j))
	l.ok(faulty(j)) // during the stop
	j = l.running(l.wantReturns(j, 1, 0))
	l.ok(faulty(j))
	j = l.running(l.wantReturns(j, 1, 1))
	l.ok(requeueOf(j))
	l.ok(exited(j, "i1", 0))
	l.ok(faulty(l.wantReturns(j, 2, 1)))
	if j = l.wantJob(j.Number, model.JobFailed); j.EndReason != "no retries are left" {
		t.Errorf("%+v", j)
	}
}

func TestAJobIsRequeuedAtMostAHundredTimes(t *testing.T) {
	l := requeueHosts(t, "a")
	l.term++
	l.ok(&command.EpochBegin{Node: "c1", Webhooks: true})
	j := l.queued(requeueing(0))
	child := selecting("vram")
	child.After = []model.Dependency{{Job: j.Number}}
	next := l.queued(child)
	for n := range uint32(model.MaxRequeues) {
		if n%2 == 0 {
			l.ok(requeueOf(j))
		}
		l.ok(endedAs(j, model.EndTimedOut))
		j = l.wantReturns(j, n+1, 0)
	}
	l.wantWebhooks("while it returns")
	l.wantJob(next.Number, model.JobQueued)
	l.refused(command.NotRequeueable, requeueOf(j))
	l.ok(afterSignal(j, 0))
	const want = "ended at its time limit of 1h: not requeued, because the limit is 100 times"
	if j = l.wantJob(j.Number, model.JobKilled); j.EndText() != want || *j.ExitCode != 0 {
		t.Errorf("%s: %+v", j.EndText(), j)
	}
	l.wantWebhooks("at its end", model.WebhookWatchdogTrip.String())
	l.wantJob(next.Number, model.JobKilled) // the work is not complete
}

func TestARepeatedRequeueDoesNotStopTheNextAttempt(t *testing.T) {
	l := requeueHosts(t, "a")
	j := l.running(l.queued(selecting("vram")))
	l.sent("once", requeueOf(j))
	l.ok(afterSignal(j, 0))
	if r := l.sent("once", requeueOf(j)); !r.Repeat || l.wantReturns(j, 1, 0).KillRequested {
		t.Errorf("%+v", r)
	}
	l.refused(command.StaleLease, endedAs(j, model.EndKilled))
}

func TestOnlyAJobThatCanStartAgainIsStopped(t *testing.T) {
	l := requeueHosts(t, "a", "b", "c", "d", "e")
	l.bundleHost("old", model.ProtocolRequeue-1)
	hold := l.running(l.queued(holdOf("a:gpu0", 60)))
	piped := pinned("b:gpu0")
	piped.Stdio = model.StdioPipe
	reader, killed := l.queued(piped), l.queued(pinned("c:gpu0"))
	l.ok(&command.JobKill{Job: killed.Number, By: "ann"})
	ranks := l.ok(submit(model.JobSpec{Selector: "name!=old", Hosts: 2, Submitter: "ann", Command: []string{"true"}})).Jobs
	l.ok(exited(l.running(ranks[1]), "i1", 0))
	for why, j := range map[string]*model.Job{
		"is a hold": hold, "runs inside": l.queued(inside(hold)), "reads stdin": reader, "is ending": killed,
		"upgrade the host": l.queued(pinned("old:gpu0")), "ended on another host": ranks[0],
		"copies files": l.queued(model.JobSpec{Kind: model.KindCopy, Stdio: model.StdioPipe, Pinned: "a:gpu0", Submitter: "ann"}),
	} {
		if r := l.refused(command.NotRequeueable, requeueOf(j)); !strings.Contains(r.Message, why) {
			t.Errorf("%q does not contain %q", r.Message, why)
		}
	}
}

func TestAllHostsOfAJobReturnTogether(t *testing.T) {
	for name, stop := range map[string]func(l *log, second *model.Job){
		"by a request":      func(l *log, second *model.Job) { l.ok(requeueOf(second)) },
		"at the time limit": func(*log, *model.Job) {},
	} {
		t.Run(name, func(t *testing.T) {
			l := requeueHosts(t, "a", "b")
			ranks := l.ok(submit(requeueing(2))).Jobs
			first, second := l.running(ranks[0]), l.running(ranks[1])
			l.advanceMS(minuteMS)
			stop(l, second)
			l.ok(afterSignal(second, 0))
			if j := l.job(first.Number); !stopping(j) || !l.job(second.Number).Retrying {
				t.Fatalf("the other host gets no time to save its state: %+v", j)
			}
			l.advanceMS(minuteMS)
			l.ok(exited(first, "i1", 1)) // it has lost its peer
			first, second = l.wantReturns(first, 1, 0), l.wantReturns(second, 1, 0)
			if first.State != model.JobAssigned || first.QueuedUptimeMS != second.QueuedUptimeMS || first.QueuedUptimeMS < minuteMS {
				t.Errorf("%+v\n%+v", first, second)
			}
		})
	}
}

func TestAnUnorderedJobStaysIfAnotherHostHasReportedItsEnd(t *testing.T) {
	l := requeueHosts(t, "a", "b")
	ranks := l.ok(submit(gpus(1, 2, 0))).Jobs
	l.ok(exited(ranks[1], "i1", 0))
	l.advanceMS(minuteMS)
	sweep := silent(ranks[0].Host, "i1", minuteMS)
	sweep.Unordered = []uint64{ranks[0].Number}
	l.ok(sweep)
	l.wantJob(ranks[0].Number, model.JobAssigned)
}

func TestAKillEndsAJobThatIsBeingStopped(t *testing.T) {
	l := requeueHosts(t, "a", "b")
	ranks := l.ok(submit(requeueing(2))).Jobs
	first, second := l.running(ranks[0]), l.running(ranks[1])
	l.ok(requeueOf(first))
	l.ok(afterSignal(second, 0))
	l.ok(&command.JobKill{Job: first.Number, By: "ann"})
	l.ok(endedAs(first, model.EndRequeued)) // the order has arrived too late
	l.wantJob(second.Number, model.JobKilled)
	if j := l.wantJob(first.Number, model.JobKilled); j.End != model.EndKilled {
		t.Errorf("%s", j.EndText())
	}
}

func TestAStoppedJobIsNotLostWithItsHost(t *testing.T) {
	l := requeueHosts(t, "a")
	j := l.running(l.queued(selecting("vram")))
	l.bundleHost("b", model.ProtocolRequeue)
	l.ok(requeueOf(j))
	deadlineMS := int64(0)
	l.ok(&command.HostDrain{Host: "a", DeadlineMS: &deadlineMS})
	l.advanceMS(secondMS)
	l.ok(&command.Sweep{})
	l.advanceMS(10*minuteMS - secondMS)
	l.ok(silent("a", "i1", 10*minuteMS))
	if j = l.wantReturns(j, 1, 0); j.Host != "b" || j.Earlier[0].End != model.EndHostLost {
		t.Errorf("%+v", j)
	}
	l.wantDevice("a:gpu0", model.DeviceUnhealthy, model.ReasonWorkerLost)
	l.advanceMS(5 * minuteMS)
	l.ok(exited(j, "i1", 0))
	l.wantUsage(model.UsageByUser, 0, "ann 15m0s 0s 0s 1 0 0s 0s") // both attempts, one job, none lost
}

func TestAStoppedJobIsLostWithItsCopiedFiles(t *testing.T) {
	l := requeueHosts(t, "a", "b")
	s := pinned("a:gpu0")
	s.Files = true
	j := l.queued(s)
	files := l.queued(model.JobSpec{Kind: model.KindCopy, Stdio: model.StdioPipe, Of: j.Number, Submitter: "ann"})
	l.ok(exited(files, "i1", 0))
	l.ok(&command.FilesReady{Job: j.Number, By: "ann"})
	l.ok(requeueOf(l.running(j)))
	l.advanceMS(10 * minuteMS)
	l.ok(silent("a", "i1", 10*minuteMS))
	l.wantJob(j.Number, model.JobLost)
	l.wantUsage(model.UsageByUser, 0, "ann 10m0s 0s 0s 1 1 0s 0s")
}

func TestARequeuedMemberIsNoFailureAndKeepsItsShareOfAtOnce(t *testing.T) {
	l := requeueHosts(t, "a", "b", "c")
	b := seeds(4)
	b.Jobs[0].Selector, b.AtOnce, b.MaxFails = "vram", 2, 1
	l.ok(b)
	l.ok(requeueOf(l.job(1)))
	l.ok(afterSignal(l.job(1), 1))
	l.wantReturns(l.job(1), 1, 0)
	l.wantArray(1, model.ArrayCounts{Running: 2, Queued: 2, Started: 2})
	l.ok(exited(l.job(2), "i1", 1))
	l.refused(command.NotRequeueable, requeueOf(l.job(1))) // it would be cancelled
}

func TestExitsAfterTheSignalMakeNoDeviceSuspect(t *testing.T) {
	l := requeueHosts(t, "a")
	for range suspectAfter {
		j := l.running(l.queued(requeueing(0)))
		l.ok(afterSignal(j, 1))
		l.ok(&command.JobKill{Job: j.Number, By: "ann"})
		l.ok(endedAs(l.job(j.Number), model.EndKilled))
	}
	if d := l.device("a:gpu0"); d.Suspect != "" || len(d.QuickFailures) > 0 {
		t.Errorf("%+v", d)
	}
}

func TestARequeuedJobStillEndsWithItsClient(t *testing.T) {
	l := requeueHosts(t, "a")
	s := selecting("vram")
	s.SessionS = 60
	j := l.running(l.queued(s))
	l.ok(requeueOf(j))
	l.ok(afterSignal(j, 0))
	if j = l.wantReturns(j, 1, 0); j.SessionS != 60 {
		t.Errorf("%+v", j)
	}
}

func TestJobsInsideEndWithTheirAttempt(t *testing.T) {
	l := requeueHosts(t, "a")
	j := l.running(l.queued(selecting("vram")))
	in := model.JobSpec{Hold: j.Number, Of: j.Number, Command: []string{"true"}, Submitter: "ann"}
	killed, left := l.running(l.queued(in)), l.running(l.queued(in))
	l.bundleHost("b", model.ProtocolRequeue)
	l.ok(requeueOf(j))
	l.ok(&command.JobKill{Job: killed.Number, By: "ann"})
	if a, b := l.job(killed.Number), l.job(left.Number); a.KillCause != model.KillByUser || b.KillCause != model.KillWithHold {
		t.Errorf("%+v\n%+v", a, b)
	}
	l.ok(endedAs(killed, model.EndKilled))
	l.ok(afterSignal(j, 0))
	if now := l.wantReturns(j, 1, 0); now.Host != "b" || l.device("a:gpu0").Lease != j.Lease {
		t.Errorf("%+v", now)
	}
	l.ok(afterSignal(left, 0))
	if !l.job(left.Number).State.Terminal() || !l.device("a:gpu0").Free() {
		t.Errorf("%+v", l.job(left.Number))
	}
}

func TestAPreemptedJobReturnsToItsPlaceUnlessItEndedBeforeTheSignal(t *testing.T) {
	for name, tt := range map[string]struct {
		report func(j *model.Job) *command.JobFinish
		want   model.JobState
	}{
		"success before the signal": {func(j *model.Job) *command.JobFinish { return exited(j, "i1", 0) }, model.JobSucceeded},
		"failure before the signal": {func(j *model.Job) *command.JobFinish { return exited(j, "i1", 1) }, model.JobFailed},
		"success after the signal":  {func(j *model.Job) *command.JobFinish { return afterSignal(j, 0) }, model.JobQueued},
		"stopped by its host":       {func(j *model.Job) *command.JobFinish { return endedAs(j, model.EndPreempted) }, model.JobQueued},
		"at its time limit":         {func(j *model.Job) *command.JobFinish { return endedAs(j, model.EndTimedOut) }, model.JobQueued},
		"fault of its device":       {faulty, model.JobQueued},
	} {
		t.Run(name, func(t *testing.T) {
			l := requeueHosts(t, "a")
			s := selecting("vram")
			s.Preemptible = true
			j := l.running(l.queued(s))
			l.advanceMS(hourMS)
			l.queued(selecting("vram"))
			l.ok(requeueOf(j)) // as a handler of the signal may do
			if now := l.job(j.Number); now.KillCause != model.KillPreempted {
				t.Fatalf("%+v", now)
			}
			l.ok(tt.report(j))
			now := l.wantJob(j.Number, tt.want)
			if tt.want == model.JobQueued && (l.wantReturns(j, 0, 0).Preemptions != 1 || now.QueueAtMS != j.QueueAtMS) {
				t.Errorf("%+v", now)
			}
		})
	}
}
