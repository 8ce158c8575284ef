package sim

import (
	"os"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
)

// Random faults reach these situations about once in thousands of seeds. In each of them, the lease
// table's behavior is easy to mistake for a violation. A scenario fails if it does not reach its
// situation, or if the checker objects.

// onFleet runs a script without faults or an operator, on hosts with these numbers of GPUs.
// Afterwards, it kills the remaining jobs.
func onFleet(t *testing.T, fleet []int, script func(w *World)) {
	t.Helper()
	o := Options{Seed: 2, groups: true, fleet: fleet, Script: func(w *World) {
		w.faultFree, w.operator.away = true, true
		w.clients.set(
			command.Setting{Name: "aging_ms", Value: 1_800_000}, command.Setting{Name: "idle_after_ms", Value: 0},
			command.Setting{Name: "mass_floor", Value: 100}, command.Setting{Name: "max_finished", Value: 5})
		w.Run(time.Second)
		script(w)
		for _, j := range live(w.checker.last) {
			w.clients.send(&command.JobKill{Job: j.Number, Admin: true})
		}
		w.operator.away = false
	}}
	if *verbose {
		o.Out = os.Stdout
	}
	if _, err := Run(o); err != nil {
		t.Error(err)
	}
}

// until advances the time until a condition holds, for at most ten minutes.
func (w *World) until(what string, condition func() bool) {
	for deadline := w.now + 10*time.Minute; !condition(); w.Run(10 * time.Millisecond) {
		if w.now > deadline {
			w.fail("timed out waiting until %s", what)
		}
	}
}

func (w *World) job(number uint64) *model.Job { return w.checker.last.Job(number) }

// endlessOn returns a job of ann for a device.
func endlessOn(device string) model.JobSpec {
	return model.JobSpec{Command: []string{endless}, Submitter: "ann", Pinned: device}
}

// endlessOnTwoHosts returns a job of ann for one GPU on each of two hosts.
func endlessOnTwoHosts() model.JobSpec {
	return model.JobSpec{Command: []string{endless}, Submitter: "ann", Selector: "vram", Count: 1, Hosts: 2}
}

// submission returns a request to submit a job with its submitter's token.
func (w *World) submission(s model.JobSpec, repeats uint64) *request {
	r := w.clients.request(&command.JobEnqueue{Jobs: []model.JobSpec{s}, Repeats: repeats})
	r.Scope = model.UserScope(s.Submitter)
	return r
}

// accepted sends a submission, or repeats it, and returns the number of its first job.
func (w *World) accepted(r *request) uint64 {
	w.clients.try(r)
	w.until("the request has a result", func() bool { return r.done })
	if len(r.jobs) == 0 {
		w.fail("the job was not accepted: %+v", r.first)
	}
	return r.jobs[0]
}

func (w *World) queued(s model.JobSpec) uint64 { return w.accepted(w.submission(s, 0)) }

// running submits a job, and waits until all its ranks run.
func (w *World) running(s model.JobSpec) uint64 {
	first := w.queued(s)
	for _, n := range w.checker.ranksOf(first) {
		w.until("the job runs", func() bool { return w.job(n).State == model.JobRunning })
	}
	return first
}

// finish lets the host of a job end it in do, and proposes the report at once. Commands that are
// proposed at the same time share a log entry.
func (w *World) finish(number uint64, do func(h *host, ref model.JobRef)) {
	row := w.job(number)
	h, ref := w.hostNamed(row.Host), model.JobRef{Job: number, Lease: row.Lease}
	s := h.session
	h.session = nil
	do(h, ref)
	h.session = s
	w.clients.leader().propose(&command.JobFinish{Host: h.name, Instance: h.instance(), Outcome: h.find(ref).outcome}, nil)
}

func exits(code int32) func(*host, model.JobRef) {
	return func(h *host, ref model.JobRef) {
		h.reap(h.find(ref), model.Outcome{End: model.EndExited, Origin: model.OriginJob, ExitCode: &code})
	}
}

func losesSupervisor(h *host, ref model.JobRef) {
	h.reap(h.find(ref), model.Outcome{End: model.EndSupervisorDied, Origin: model.OriginAgent, Reason: "the shim died"})
}

// fillHistory runs more jobs than the cluster remembers.
func (w *World) fillHistory(s model.JobSpec) {
	for range 6 {
		w.finish(w.running(s), exits(0))
		w.Run(20 * time.Second) // for its upload
	}
}

// failKeeping lets a job with --keep fail on h1, and returns it and the hold of its device.
func (w *World) failKeeping() (failed, hold uint64) {
	s := endlessOn("h1:gpu0")
	s.KeepS, s.Bundle = 300, &model.Bundle{ID: submitted}
	failed = w.running(s)
	w.finish(failed, exits(2))
	w.until("the device is kept", func() bool { j := w.job(failed + 1); return j != nil && j.State == model.JobRunning })
	return failed, failed + 1
}

func TestACopyFromKeptDevicesReadsTheFailedJob(t *testing.T) {
	onFleet(t, []int{1}, func(w *World) {
		failed, hold := w.failKeeping()
		n := w.queued(model.JobSpec{Kind: model.KindCopy, Stdio: model.StdioPipe, Submitter: "ann", Of: hold})
		if of := w.job(n).Of; of != failed {
			w.fail("the copy reads job %d, want %d", of, failed)
		}
	})
}

func TestARepeatedJobThatNeedsOtherDevicesTakesNoneOver(t *testing.T) {
	onFleet(t, []int{1, 1}, func(w *World) {
		failed, _ := w.failKeeping()
		j := w.job(w.accepted(w.submission(endlessOn("h2:gpu0"), failed)))
		if j.Takeover != nil || j.Host != "h2" {
			w.fail("the job is on %q, with the takeover %+v", j.Host, j.Takeover)
		}
	})
}

// The host of rank 0 is lost before it has its order. The entry that notices this frees the device of
// rank 1, and places the job elsewhere.
func TestRanksWithoutAnOrderArePlacedAgainAtOnce(t *testing.T) {
	onFleet(t, []int{1, 1, 1, 1}, func(w *World) {
		h := w.hosts[0]
		h.cut(time.Hour)
		h.dropped(h.session)
		w.clients.leader().sessions[h.name].closeLeaderSide(false)
		n := w.queued(endlessOnTwoHosts())
		if host := w.job(n).Host; host != h.name {
			w.fail("rank 0 is on %q, want %s", host, h.name)
		}
		w.clients.send(&command.HostDrain{Host: w.job(n + 1).Host, By: "root"})
		w.until("the job has left the host", func() bool { return w.job(n).Host != h.name })
		if j := w.job(n); !j.State.Active() || j.Attempt != 0 {
			w.fail("the job is %s in attempt %d", j.State, j.Attempt)
		}
	})
}

// One entry reports that rank 1 was refused, and then that rank 0 was lost.
func TestTheFirstReportOfAnEntryDecidesWhyAJobReturns(t *testing.T) {
	onFleet(t, []int{1, 1, 1}, func(w *World) {
		second := w.hosts[1]
		second.setDefects(defects{noAccount: "ann"})
		second.frozen = w.now + time.Minute
		n := w.queued(endlessOnTwoHosts())
		w.until("rank 1 has its order", func() bool { return len(second.stuck) > 0 })
		w.finish(n+1, func(h *host, _ model.JobRef) {
			h.frozen = w.now
			h.thaw()
		})
		w.finish(n, losesSupervisor)
		w.Run(time.Second)
		if j := w.job(n); j.Refusals != 1 || j.RetriesUsed() != 0 {
			w.fail("the job has %d refusals and has used %d retries, want 1 and 0", j.Refusals, j.RetriesUsed())
		}
	})
}

func TestARankOfARefusedJobOutlastsThePruningOfTheFirst(t *testing.T) {
	onFleet(t, []int{1, 2, 2}, func(w *World) {
		w.hosts[0].setDefects(defects{noAccount: "ann"})
		n := w.running(endlessOnTwoHosts())
		host := w.job(n).Host
		w.finish(n, exits(0))
		w.fillHistory(endlessOn(host + ":gpu1"))
		w.until("rank 0 is pruned", func() bool { return w.job(n) == nil })
		if j := w.job(n + 1); len(j.RefusedBy) == 0 || j.State != model.JobRunning {
			w.fail("rank 1 is %s, with the refusals %+v", j.State, j.RefusedBy)
		}
		w.finish(n+1, exits(0))
		w.Run(time.Second)
	})
}

// A job waits for a full disk, which is repaired only when the faults end.
func TestAJobStartsWhenTheDefectsOfItsHostEnd(t *testing.T) {
	var job func() *model.Job
	err := scenario(2, "", func(w *World) {
		h := w.hosts[0]
		h.setDefects(defects{full: true})
		r := w.pin(w.device(h))
		w.Run(10 * time.Second)
		job = func() *model.Job { return w.job(r.jobs[0]) }
		if j := job(); j.State != model.JobQueued || j.Refusals == 0 {
			w.fail("the job is %s after %d refusals", j.State, j.Refusals)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	if j := job(); j.StartUptimeMS == 0 {
		t.Errorf("the job is %s, and has never started", j.State)
	}
}

func (w *World) limitAnn(devices int64) {
	w.clients.send(&command.QuotaSet{User: "ann", KeepDevices: true, SetMax: true, Max: devices})
	w.Run(time.Second)
}

// A rank returns to the queue while a job inside it still has its lease, which exceeds a lowered limit.
func TestALeaseThatOutlastsItsAttemptMayExceedALimit(t *testing.T) {
	onFleet(t, []int{1, 1}, func(w *World) {
		s := endlessOnTwoHosts()
		s.Retries = 1
		n := w.running(s) + 1
		lease := w.job(n).Lease
		w.running(model.JobSpec{Hold: n, Of: n, Command: []string{endless}, Submitter: "ann"})
		w.limitAnn(0)
		w.finish(n, losesSupervisor)
		w.until("the job returns", func() bool { return w.job(n).Attempt == 1 })
		if w.checker.last.Lease(lease) == nil {
			w.fail("lease %d has ended with its attempt", lease)
		}
	})
}

// One entry ends a job of ann, so that her set fits her limit and reserves the device. Her short job
// then backfills it before an earlier job, and puts the set over the limit again.
func TestAJobBackfillsAReservationThatLastsForOnePass(t *testing.T) {
	onOneHost := endlessOn("h1:gpu0,h1:gpu1")
	onOneHost.Count = 2
	for name, c := range map[string]struct {
		fleet []int
		set   model.JobSpec
		busy  string // the other device of the set
		limit int64
	}{
		"on a common host":           {[]int{2, 1}, onOneHost, "h1:gpu1", 2},
		"partly on her group's host": {[]int{1, 1}, endlessOnTwoHosts(), "h2:gpu0", 1},
	} {
		t.Run(name, func(t *testing.T) {
			onFleet(t, c.fleet, func(w *World) {
				w.clients.send(&command.GroupSet{Name: "vision", SetMembers: true, Members: []string{"ann", "bob"}, SetHosts: true, Hosts: []string{"h2"}})
				w.limitAnn(c.limit)
				busy, long, short := endlessOn(c.busy), endlessOn("h1:gpu0"), endlessOn("h1:gpu0")
				busy.Submitter, busy.MaxRuntimeS = "bob", 600
				long.Submitter = "cid"
				short.MaxRuntimeS = 30
				w.running(busy)

				w.finish(w.running(endlessOn("h1:gpu0")), exits(0))
				requests := []*request{w.submission(c.set, 0), w.submission(long, 0), w.submission(short, 0)}
				for _, r := range requests {
					w.clients.leader().proposeAs(r.Request, r.body, nil)
				}
				w.Run(time.Second)
				var last uint64
				for _, r := range requests {
					last = w.accepted(r)
				}
				if j := w.job(last); !j.State.Active() {
					w.fail("the short job is %s", j.State)
				}
			})
		})
	}
}

// The report makes its job prunable, and the same entry prunes it. The host may then delete the directory.
func TestAReportCountsIfItsEntryPrunesTheJob(t *testing.T) {
	onFleet(t, []int{1}, func(w *World) {
		h, s := w.hosts[0], endlessOn("h1:gpu0")
		s.Results = []string{"."}
		n := w.running(s)
		r := w.checker.lastRun(n)
		clear(r.dir.results)
		clear(r.left)
		h.nextTry[upload{lease: r.Lease}] = w.now + time.Hour
		w.finish(n, exits(0))
		w.fillHistory(s)

		var code command.Code
		e := w.clients.leader()
		e.propose(&command.ResultsReport{JobRef: r.JobRef, Host: h.name, Sizes: &model.ResultSizes{}}, func(a response) { code = a.result.Code })
		e.propose(&command.JobPrune{Limit: 10}, nil)
		w.Run(5 * time.Second)
		if code != command.NotFound || !r.stored {
			w.fail("the report has the result %q; it counts as stored: %t", code, r.stored)
		}
		h.freeDisk()
	})
}

func TestAServiceKeepsNoReservedDeviceAcrossAChange(t *testing.T) {
	onFleet(t, []int{2}, func(w *World) {
		w.running(endlessOn("h1:gpu0"))
		set := endlessOn("h1:gpu0,h1:gpu1")
		set.Count = 2
		w.queued(set)
		setService := func() {
			s := endlessOn("h1:gpu1")
			s.Serves = &model.Serves{Service: "chat", YieldAfterMS: time.Hour.Milliseconds()}
			w.clients.send(&command.ServiceSet{Identity: model.UserScope("ann"), Spec: s})
		}
		service := func() *model.Service { return w.checker.last.Service("chat") }
		setService()
		w.until("the service is ready", func() bool { return service() != nil && service().State == model.ServiceReady })
		first := w.job(service().Job)
		lent := w.checker.last.IsLent(first)
		setService()
		w.until("the service has a new job", func() bool { return service().Job != first.Number })
		if next := w.job(service().Job); !lent || next.Takeover != nil {
			w.fail("the device was lent: %t; the next job has the takeover %+v", lent, next.Takeover)
		}
		w.clients.send(&command.ServiceRemove{ServiceRef: command.ServiceRef{Name: "chat", Admin: true}})
		w.Run(time.Second)
	})
}

// The first attempt leaves nothing outside of --results, and its paths are too large. The second one
// saves only its paths, and loses its host. Neither part has lost the work of the first attempt.
func TestANoteCountsTheLostWorkOfEachPartSeparately(t *testing.T) {
	onFleet(t, []int{1, 1}, func(w *World) {
		s := endlessOn("")
		s.Selector, s.Bundle, s.Results, s.Retries = "vram", &model.Bundle{ID: submitted}, []string{outPath}, 2
		n := w.running(s)
		first := w.checker.lastRun(n)
		h := first.host
		for _, each := range w.hosts { // otherwise the job continues before it has reported its results
			w.clients.send(&command.HostDrain{Host: each.name, By: "root"})
		}
		w.Run(20 * time.Second)
		h.nextTry[upload{lease: first.Lease}] = w.now + time.Hour
		w.clients.send(&command.JobRequeue{Job: n, By: "root", Admin: true})
		w.until("the first attempt has ended", func() bool { return first.ended })
		first.dir.results = first.dir.results.part(first.paths, model.PartPaths)
		first.left = first.left.part(first.paths, model.PartPaths)
		w.clients.leader().propose(&command.ResultsReport{
			JobRef: first.JobRef, Host: h.name, Unsaved: model.UnsavedTooLarge, Sizes: &model.ResultSizes{Files: 1, Bytes: 1},
		}, nil)
		w.clients.send(&command.HostDrain{Host: h.name, Off: true})

		w.until("the second attempt runs", func() bool { return w.checker.lastRun(n) != first })
		second := w.checker.lastRun(n)
		w.Run(20 * time.Second)
		second.dir.results[file{lease: second.Lease, outside: true}]++
		h.nextTry[upload{second.Lease, 1, model.PartRest}] = w.now + time.Hour
		w.clients.send(&command.ResultsSave{JobRef: second.JobRef})
		w.until("the paths are saved", func() bool { return second.pathsSavedMS != 0 })
		h.reboot()
		h.gone = true
		for _, each := range w.hosts {
			w.clients.send(&command.HostDrain{Host: each.name, Off: true})
		}

		w.until("the third attempt runs", func() bool { return w.checker.lastRun(n) != second })
		if w.counts["parts stored by different attempts"] == 0 {
			w.fail("the note %+v does not depend on the first attempt", w.job(n).Work.Notes)
		}
	})
}

func TestALastCopyStaysUntilItIsFetched(t *testing.T) {
	onFleet(t, []int{1}, func(w *World) {
		h, s := w.hosts[0], endlessOn("h1:gpu0")
		s.Results = []string{"."}
		n := w.running(s)
		r := w.checker.lastRun(n)
		r.dir.results[file{lease: r.Lease}]++
		w.finish(n, exits(0))
		w.until("the host may delete the directory", func() bool { return r.stored && h.mayDelete(r.dir) })
		h.tidyDisk()
		w.until("the directory is gone", func() bool { return h.directory(r.dir.number) == nil })

		last := w.checker.historyOf(n).newest
		w.evictLastCopy()
		w.Run(5 * time.Second)
		if last.gone {
			w.fail("the last copy is gone")
		}
		w.clients.fetchResultsOf(n)
		w.until("the fetched copy is evicted", func() bool { return last.gone })
	})
}

// One entry returns the job to the queue, binds it to its files and places it again.
func TestARequeuedJobContinuesOnAHostThatPausesItsOwner(t *testing.T) {
	onFleet(t, []int{1}, func(w *World) {
		s := endlessOn("h1:gpu0")
		s.Results = []string{"."}
		n := w.running(s)
		w.hosts[0].setDefects(defects{hoarder: "ann", reported: true})
		w.until("the host pauses ann", func() bool { return len(w.checker.last.Device("h1:gpu0").PausedUsers()) > 0 })
		w.clients.send(&command.JobRequeue{Job: n, By: "root", Admin: true})
		w.until("the job returns", func() bool { return w.job(n).Attempt == 1 })
		if j := w.job(n); j.Host != "h1" {
			w.fail("the job is %s on %q", j.State, j.Host)
		}
	})
}

func TestAJobThatCannotGetItsFilesOnAForeignHostIsCanceled(t *testing.T) {
	onFleet(t, []int{1}, func(w *World) {
		busy := w.running(endlessOn("h1:gpu0"))
		s := endlessOn("h1:gpu0")
		s.Files = true
		n := w.queued(s)
		w.finish(busy, exits(0))
		w.until("the job has the device", func() bool { return w.job(n).State == model.JobAssigned })
		w.clients.leader().propose(&command.GroupSet{Name: "vision", SetMembers: true, Members: []string{"bob"}, SetHosts: true, Hosts: []string{"h1"}}, nil)
		w.until("the job has ended", func() bool { return w.job(n).State.Terminal() })
		if j := w.job(n); j.StartUptimeMS != 0 {
			w.fail("the job has started")
		}
	})
}
