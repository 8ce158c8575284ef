package fsm

import (
	"fmt"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/defect"
	"rcd/model"
)

// ending describes how an attempt ended. It is the input to decideEnd.
type ending struct {
	end     model.EndKind
	reason  string
	origin  model.Origin
	code    *int32
	signal  uint8
	webhook model.WebhookKind // to send if the end is final; no decision depends on it

	reported  bool // its host has reported the end
	warned    bool // see model.Outcome.Warned
	cutShort  bool // see model.Job.CutShort
	inputRead bool // the job has read stdin from its client
	over      bool // its host has ended the job, and the result is unknown
	hostGone  bool // its host is written off or retired
	returned  bool // a lost lease table has already queued the job again
	ranksDone bool // endJob must not end the other ranks

	setupFailed bool // see model.Outcome.SetupFailed

	refusal *refusal // nil unless its host has refused a job that can return to the queue
	// unfetched is set if the job's files could not be fetched from another host, and the job can
	// return to the queue.
	unfetched bool
}

// hostGone returns the ending of a job whose host is written off or retired.
func hostGone(reason string) ending {
	return ending{end: model.EndHostLost, reason: reason, origin: model.OriginHost, webhook: model.WebhookJobLost, hostGone: true}
}

func (e *ending) state() model.JobState { return e.end.State(e.code) }

func (e *ending) succeeded() bool { return e.state() == model.JobSucceeded }

// byMachine reports whether the host or a device has caused the end.
func (e *ending) byMachine() bool {
	return e.origin == model.OriginHost || e.origin == model.OriginDevice
}

// exitedItself reports whether the main process ended without being terminated by rc.
func (e *ending) exitedItself() bool {
	return e.end == model.EndExited || e.end == model.EndSignaled || e.end == model.EndOutOfMemory
}

// attempt is an unfinished job together with the surrounding state that decideEnd needs.
type attempt struct {
	*model.Job
	level uint32 // the feature level

	endedElsewhere  bool // another rank has ended permanently
	rankReturned    bool // another rank is queued for the next attempt
	rankRetried     bool // a rank has ended its attempt and returns to the queue
	rankRefused     bool // a rank has returned to the queue because of a refusal
	rankUnreachable bool // another rank is active on a host that is silent or going down
}

// fate says whether a job returns to the queue after an attempt, and which counter then increases.
type fate uint8

const (
	fateFinal     fate = iota
	fateRetried        // uses one of JobSpec.Retries
	fateRequeued       // counts in Job.Requeues
	fatePreempted      // counts in Job.Preemptions, which has no limit
	fateRefused        // counts in Job.Refusals; see job_refusal.go
	fateUnfetched      // counts in Job.Unfetched
)

// decision is the result of decideEnd: the ending to record, and what happens to the job next.
type decision struct {
	ending
	fate fate
	// goesBehind restarts the job's waiting time. Otherwise the job keeps its queue position.
	goesBehind bool
}

func (d *decision) returns() bool { return d.fate != fateFinal }

// decideEnd decides whether an attempt's end is final or the job returns to the queue. It is a pure
// function. See fsm/DESIGN.md, "How an attempt ends" for the rules.
func decideEnd(a attempt, e ending) decision {
	if a.State == model.JobQueued {
		return e.final()
	}
	if e.returned {
		return a.decideReturned(e)
	}
	if e.reported {
		e = a.attribute(e)
	}
	if e.hostGone && a.FilesHost != "" { // see filesLost
		return e.final()
	}
	if a.refused(e) {
		return a.decideRefusal(e)
	}
	if a.Serves != nil { // its service starts a new job
		if e.end == model.EndTimedOut {
			e.webhook = model.WebhookNone // as with JobSpec.Requeue
		}
		return e.final()
	}
	if a.yields(e) {
		return a.decideYield(e)
	}
	if a.deservesRetry(e) || (defect.Member && a.InArray()) {
		return a.decideRetry(e)
	}
	return e.final()
}

func (e ending) final() decision { return decision{ending: e} }

// finalBecause makes the end final, and appends why the job cannot return to the queue.
func (e ending) finalBecause(why string) decision {
	e.reason = strings.TrimPrefix(e.reason+"; "+why, "; ")
	return e.final()
}

func (e ending) inPlace(f fate) decision {
	e.webhook = model.WebhookNone
	return decision{ending: e, fate: f}
}

func (e ending) behind(f fate) decision {
	d := e.inPlace(f)
	d.goesBehind = true
	return d
}

// stopping reports whether a job has received a stop: a kill that returns it to the queue.
func stopping(j *model.Job) bool { return j.KillRequested && j.KillCause.Returns() }

// requeuesAtLimit reports whether a job with this end returns to the queue because of JobSpec.Requeue.
func requeuesAtLimit(j *model.Job, end model.EndKind) bool {
	return j.Requeue && !j.KillRequested && end == model.EndTimedOut
}

// attribute records a kill, stop or time limit as the cause of the end if the program exited in
// response to it. The exit code is preserved. Programs exit with arbitrary codes after saving a
// checkpoint, so the code does not show whether the work is complete.
func (a attempt) attribute(e ending) ending {
	if a.missedKill(e) {
		e.end, e.reason = a.KillCause.End(), a.KillBy
		if a.KillCause == model.KillDrained && !e.byMachine() {
			e.origin = model.OriginAgent
		}
	}
	if !e.exitedItself() {
		return e
	}
	if a.exitedForStop(e) {
		e.end = a.KillCause.End()
		e.ranksDone = a.endedElsewhere // the other hosts have the same stop, and may still save their state
		return e
	}
	if a.exitedForLimit(e) {
		// Other ranks may still be saving checkpoints, and their own time limits will end them.
		e.ranksDone = (a.noRequeuesLeft() || a.endedElsewhere) && e.succeeded()
		e.end, e.webhook = model.EndTimedOut, model.WebhookWatchdogTrip
	}
	e.cutShort = e.end == model.EndExited && a.interrupted(e) && !a.KillRequested
	return e
}

// interrupted reports whether the program received its grace signal. It is false below
// command.LevelResults, from which the job's outcome always reflects that signal.
func (a attempt) interrupted(e ending) bool { return e.warned && a.level >= command.LevelResults }

// missedKill reports whether the end must be attributed to a kill that the host's report does not
// show. The host may have carried out a stop that the kill had overridden. An interrupted program
// can also exit along with another rank, before its own signal arrives.
func (a attempt) missedKill(e ending) bool {
	if a.Interrupted && e.exitedItself() {
		return true
	}
	if a.Hold != 0 || !a.KillRequested || stopping(a.Job) {
		return false
	}
	if e.end == model.EndRequeued || e.end == model.EndPreempted {
		return true
	}
	if !e.warned || !e.exitedItself() {
		return false
	}
	if a.KillCause.ByUser() || a.KillCause == model.KillDrained {
		return true
	}
	return a.interrupted(e) && e.succeeded()
}

func (a attempt) exitedForStop(e ending) bool {
	if !stopping(a.Job) {
		return false
	}
	if a.endedElsewhere {
		return a.interrupted(e)
	}
	if a.KillCause != model.KillPreempted || e.warned || a.rankReturned {
		return true
	}
	// The signal may have reached another host first, and programs that lose a peer fail.
	return a.Hosts > 1 && !e.succeeded()
}

func (a attempt) exitedForLimit(e ending) bool {
	if !e.warned || !requeuesAtLimit(a.Job, model.EndTimedOut) {
		return false
	}
	return a.noRequeuesLeft() || !a.endedElsewhere || a.interrupted(e)
}

func (a attempt) noRequeuesLeft() bool { return a.Requeues >= model.MaxRequeues }

// yields reports whether the end is due to a stop or JobSpec.Requeue, neither of which uses a
// retry.
func (a attempt) yields(e ending) bool {
	if !stopping(a.Job) {
		return requeuesAtLimit(a.Job, e.end)
	}
	if e.end == model.EndQueueTimeout { // its client has reported a timeout
		return false
	}
	if a.KillCause != model.KillPreempted || a.rankReturned {
		return true
	}
	// Do not rerun a preempted job whose program finished on its own.
	if e.over || e.succeeded() {
		return false
	}
	if e.byMachine() {
		return true
	}
	return !e.exitedItself() && e.end != model.EndStartFailed && e.end != model.EndIdle
}

func (a attempt) decideYield(e ending) decision {
	atLimit := !stopping(a.Job)
	if atLimit && a.noRequeuesLeft() {
		return e.finalBecause(fmt.Sprintf("not requeued, because the limit is %d times", model.MaxRequeues))
	}
	if a.endedElsewhere {
		return e.finalBecause("not requeued, because it has already ended on another host" + a.howToContinue(e))
	}
	if atLimit || a.KillCause == model.KillRequeue {
		return e.behind(fateRequeued)
	}
	if a.KillCause == model.KillRequeueInPlace {
		return e.inPlace(fateRequeued)
	}
	return e.inPlace(fatePreempted)
}

// decideReturned repeats a lost lease table's decision to requeue a job. The original cause is
// unknown, so no retry or requeue limit applies.
func (a attempt) decideReturned(e ending) decision {
	if a.Preemptible {
		e.end = model.EndPreempted
		return e.inPlace(fatePreempted)
	}
	return e.inPlace(fateRequeued)
}

// howToContinue returns the advice for a rank that cannot return to the queue, or "".
func (a attempt) howToContinue(e ending) string {
	if a.level < command.LevelResults || e.succeeded() {
		return ""
	}
	advice := "; to continue: rc again " + model.JobID(a.FirstRank())
	if a.HasDirectory() && !a.NoResults {
		advice += " --resume"
	}
	return advice
}

// deservesRetry reports whether JobSpec.Retries covers this end, typically a host or device
// failure. decideRetry checks whether a retry is still possible.
func (a attempt) deservesRetry(e ending) bool {
	if a.Retries == 0 || a.Hold != 0 || a.Kind != model.KindJob {
		return false
	}
	if a.KillCause == model.KillWithRank && a.rankRetried {
		return true
	}
	if a.KillRequested {
		return a.KillCause == model.KillByHost
	}
	if e.state() == model.JobLost {
		return true
	}
	if e.end == model.EndKilled {
		return e.byMachine() && a.level >= levelBlame
	}
	if e.state() != model.JobFailed || e.setupFailed {
		return false
	}
	if e.byMachine() {
		return true
	}
	// A multi-node program exits with an error when it loses contact with another rank.
	return a.rankUnreachable && a.level >= levelRetry
}

func (a attempt) decideRetry(e ending) decision {
	if e.over {
		return e.finalBecause("not retried, because it may have succeeded")
	}
	if a.RetriesUsed() >= a.Retries || (defect.Retry && a.Preemptible) {
		return e.finalBecause("no retries are left")
	}
	if e.inputRead {
		return e.finalBecause("not retried, because the job has read input")
	}
	if a.endedElsewhere {
		return e.finalBecause("not retried, because it has already ended on another host")
	}
	return e.inPlace(fateRetried)
}
