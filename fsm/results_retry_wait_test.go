package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func training() model.JobSpec { return retried(synced(), 1) }

// staySilent lets time pass without contact, and sweeps.
func (l *log) staySilent(host string, ms int64) {
	l.tb.Helper()
	l.advanceMS(ms)
	if a := l.m.View().Agent(host); a.Silent {
		ms += l.m.View().UptimeMS() - a.ContactUptimeMS
	}
	sweep := silent(host, "i1", ms)
	sweep.EpochMS = 30 * dayMS
	l.ok(sweep)
}

// wantRetryAfter checks that a running job keeps its lease on a host that falls silent now for exactly some time.
func (l *log) wantRetryAfter(j *model.Job, ms int64) {
	l.tb.Helper()
	l.staySilent(j.Host, ms-secondMS)
	if now := l.job(j.Number); now.Lease != j.Lease || now.State != model.JobRunning {
		l.tb.Fatalf("job %d has not waited for %d ms: it is %s", j.Number, ms, now.State)
	}
	l.staySilent(j.Host, secondMS)
	if now := l.job(j.Number); now.Attempt != j.Attempt+1 {
		l.tb.Fatalf("job %d still waits after %d ms", j.Number, ms)
	}
}

// trained starts a job, and lets it run.
func (l *log) trained(j *model.Job, ms int64) *model.Job {
	l.tb.Helper()
	l.advanceMS(secondMS) // no job starts at uptime 0
	j = l.run(j)
	l.advanceMS(ms)
	return j
}

// savedWith is rc save of a job that has some files outside of its paths.
func (l *log) savedWith(j *model.Job, restFiles int64) {
	l.tb.Helper()
	b := stored(j, "1")
	b.Request, b.Sizes = l.ok(&command.ResultsSave{JobRef: ref(j)}).Jobs[0].Work.Requested, &model.ResultSizes{Files: 1, RestFiles: restFiles}
	l.ok(b)
}

func (l *log) reboot(host string) {
	l.tb.Helper()
	back := register(host, "i2", spec("gpu0", 0, "vram", "80G", "name", host))
	back.Protocol, back.BootID = model.ProtocolServed, "boot-2"
	l.ok(back)
}

func stopWaiting(j *model.Job) *command.JobChange {
	return &command.JobChange{Job: j.Number, By: "ann", StopWaiting: true}
}

func TestARetryWaitsAsLongAsTheWorkTookThatOnlyItsHostHas(t *testing.T) {
	// again returns a job to its host after an hour, with a report about its results.
	again := func(l *log, report func(*model.Job) *command.ResultsReport) *model.Job {
		j := l.trained(l.queued(training()), hourMS)
		other := l.block("b")
		l.many(requeueOf(j), afterSignal(j, 0), report(j))
		l.ok(exited(other, "i1", 0))
		return l.trained(j, 10*minuteMS)
	}
	resumed := func(l *log, avoid string) *model.Job {
		source := l.trained(l.queued(synced()), hourMS)
		l.many(exited(source, "i1", 1), &command.HostDrain{Host: avoid})
		j := l.queued(retried(resuming(source), 1))
		l.ok(tooLarge(source))
		l.ok(&command.HostDrain{Host: avoid, Off: true})
		return l.trained(j, 10*minuteMS)
	}
	saving := func(l *log, s model.JobSpec, restFiles int64) *model.Job {
		j := l.trained(l.queued(s), hourMS)
		l.savedWith(j, restFiles)
		l.advanceMS(10 * minuteMS)
		return j
	}
	for name, c := range map[string]struct {
		run    func(*log) *model.Job
		waitMS int64
		layers string
		note   string
	}{
		"one attempt":   {func(l *log) *model.Job { return l.trained(l.queued(training()), hourMS) }, hourMS, "", "has lost 1h of work"},
		"a short one":   {func(l *log) *model.Job { return l.trained(l.queued(training()), minuteMS) }, 5 * minuteMS, "", "has lost 1m of work"},
		"a long one":    {func(l *log) *model.Job { return l.trained(l.queued(training()), 3*dayMS) }, dayMS, "", "has lost 3d of work"},
		"two attempts":  {func(l *log) *model.Job { return again(l, tooLarge) }, 70 * minuteMS, "", "has lost 1h10m of work"},
		"a resumed job": {func(l *log) *model.Job { return resumed(l, "b") }, 70 * minuteMS, "", "has lost 1h10m of work"},
		"a stored attempt": {func(l *log) *model.Job {
			return again(l, func(j *model.Job) *command.ResultsReport { return stored(j, "1") })
		}, 10 * minuteMS, ":1", "has lost 10m of work"},
		"a fallback": {func(l *log) *model.Job {
			j := l.moveOn(l.trained(l.queued(training()), hourMS), "b")
			l.advanceMS(10 * minuteMS)
			l.bundleHost("c", model.ProtocolServed)
			return j
		}, 10 * minuteMS, ":@a", "has lost 10m of work"},
		"a source on another host": {func(l *log) *model.Job { return resumed(l, "a") }, 10 * minuteMS, ":@a", "has lost 10m of work"},
		"rc save":                  {func(l *log) *model.Job { return saving(l, withOut(training()), 0) }, 10 * minuteMS, ":1", "has lost 10m of work"},
		"rc save without the rest": {func(l *log) *model.Job { return saving(l, withOut(training()), 1) }, 70 * minuteMS, ":1", "10m of work, and 1h10m outside"},
		"a second loss": {func(l *log) *model.Job {
			j := saving(l, withOut(retried(synced(), 2)), 1)
			l.wantRetryAfter(j, 70*minuteMS)
			l.bundleHost("c", model.ProtocolServed)
			return l.trained(j, 20*minuteMS)
		}, 20 * minuteMS, ":1", "has lost 20m of work"},
		"a stop without retries": {func(l *log) *model.Job {
			j := l.trained(l.queued(synced()), hourMS)
			l.ok(requeueOf(j))
			return j
		}, hourMS, "", "has lost 1h of work"},
	} {
		t.Run(name, func(t *testing.T) {
			l := hostsThatServe(t, "a", "b")
			l.ok(configured("lost_after_ms", 7*dayMS))
			j := c.run(l)
			l.wantRetryAfter(j, c.waitMS)
			notes := []string{c.note}
			if name == "a resumed job" {
				notes = append(notes, "not in contact")
			}
			l.wantStart(j, l.job(j.Number).Host, c.layers, notes...)
		})
	}
}

func TestOtherJobsAreRetriedWhenTheirHostIsWrittenOff(t *testing.T) {
	noResults := training()
	noResults.NoResults = true
	for name, s := range map[string]model.JobSpec{"no directory": retried(gpus(1, 0, 0), 1), "no results": noResults} {
		t.Run(name, func(t *testing.T) {
			l := hostsThatServe(t, "a", "b")
			j := l.queued(s)
			l.ok(started(j, "i1"))
			l.advanceMS(hourMS)
			l.wantRetryAfter(j, 5*minuteMS)
		})
	}
	t.Run("no retained jobs", func(t *testing.T) {
		l := hostsThatServe(t, "a", "b")
		l.ok(configured("retain_disconnected_jobs", 0))
		l.wantRetryAfter(l.trained(l.queued(training()), hourMS), 5*minuteMS)
	})
	t.Run("level 5", func(t *testing.T) {
		l := beganAt(t, command.LevelServed)
		l.bundleHost("a", model.ProtocolServed)
		l.wantRetryAfter(l.trained(l.queued(training()), hourMS), 5*minuteMS)
	})
}

func TestTheWaitOfARetryEnds(t *testing.T) {
	for name, then := range map[string]func(*log, *model.Job){
		"with a contact": func(l *log, j *model.Job) {
			l.ok(stopWaiting(j)) // which comes too late, and does not apply to the next silence
			l.advanceMS(secondMS)
			l.bundleHost("a", model.ProtocolServed)
			l.wantRetryAfter(j, 80*minuteMS+secondMS)
		},
		"with a reboot": func(l *log, j *model.Job) {
			l.reboot("a")
			l.many(&command.HostDrain{Host: "a"}, tooLarge(j))
			if next := l.job(j.Number); next.Work.Run.ProgressMS != hourMS || next.Work.Unsaved.Final() || next.Attempt != 1 {
				l.tb.Errorf("the outage counts as work, or the files are lost: %+v", next.Work)
			}
		},
		"by the owner": func(l *log, j *model.Job) {
			l.refused(command.NotChangeable, &command.JobChange{Job: j.Number, By: "ann", StopWaiting: true, NoResults: true})
			l.ok(stopWaiting(j))
			l.staySilent("a", secondMS)
			l.wantStart(j, "b", "", "has lost 1h of work")
		},
		"by a kill": func(l *log, j *model.Job) {
			l.ok(&command.JobKill{Job: j.Number, By: "ann"})
			l.staySilent("a", secondMS)
			if now := l.job(j.Number); !now.State.Terminal() {
				l.tb.Errorf("the job is %s", now.State)
			}
		},
		"by a retirement": func(l *log, j *model.Job) {
			l.ok(&command.DeviceRetire{Host: "a"})
			l.wantStart(j, "b", "", "has lost 1h of work")
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := hostsThatServe(t, "a", "b")
			j := l.trained(l.queued(training()), hourMS)
			l.refused(command.NotChangeable, stopWaiting(j))
			l.staySilent("a", 20*minuteMS)
			if l.m.View().WriteOffDue("a", l.m.View().UptimeMS(), 20*minuteMS) {
				t.Error("the leader sweeps during the wait")
			}
			then(l, j)
		})
	}
}

func TestTheWaitOfAMemberEndsWithThatOfItsArray(t *testing.T) {
	l := hostsThatServe(t, "a", "b")
	s := training()
	s.Command = []string{"train", "{x}"}
	l.ok(&command.JobEnqueue{Jobs: []model.JobSpec{s}, Each: []model.Axis{{Name: "x", Values: []string{"0", "1"}}}})
	j := l.trained(l.job(1), hourMS)
	l.staySilent(j.Host, 20*minuteMS)
	l.ok(&command.JobChange{Job: 1, Array: true, By: "ann", StopWaiting: true})
	l.staySilent(j.Host, secondMS)
	l.wantJob(j.Number, model.JobQueued)
}

func TestAQueuedRetryGetsTheFilesOfAHostThatReturnsLate(t *testing.T) {
	l := hostsThatServe(t, "a", "b")
	j, other := l.trained(l.queued(training()), hourMS), l.block("b")
	l.ok(&command.HostDrain{Host: "a"})
	l.wantRetryAfter(j, hourMS)
	l.reboot("a")
	l.many(tooLarge(j), exited(other, "i1", 0))
	l.wantStart(j, "b", ":@a")
}

func TestTheWaitOfARankKeepsNoOtherDevice(t *testing.T) {
	for name, then := range map[string]func(l *log, second *model.Job) (notes []string){
		"its host returns": func(l *log, second *model.Job) []string {
			l.bundleHost("b", model.ProtocolServed)
			l.many(endedAs(second, model.EndKilled), tooLarge(second))
			return nil
		},
		"it does not": func(l *log, _ *model.Job) []string {
			l.bundleHost("c", model.ProtocolServed)
			l.staySilent("b", 55*minuteMS)
			return []string{"has lost 1h of work"}
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := hostsThatServe(t, "a", "b")
			ranks := l.ok(submit(retried(withBundle(gpus(1, 2, 0), "0"), 1))).Jobs
			first, second := l.run(ranks[0]), l.trained(ranks[1], hourMS)
			l.staySilent("b", 5*minuteMS)
			if !l.job(first.Number).KillRequested {
				t.Fatal("the other rank is not stopped")
			}
			l.many(endedAs(first, model.EndKilled), stored(first, "1"))
			l.ok(exited(l.block("a"), "i1", 0))
			l.wantJob(second.Number, model.JobRunning)
			notes, layers := then(l, second), ":1@b"
			if notes != nil {
				layers = ":1"
			}
			if next := l.wantStart(first, "a", layers, notes...); next.RetriesUsed() != 1 {
				t.Errorf("it has used %d retries", next.RetriesUsed())
			}
		})
	}
}
