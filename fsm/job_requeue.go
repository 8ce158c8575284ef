package fsm

import (
	"rcd/fsm/command"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/scheduler"
)

// A job returns to the queue without using a retry when it is stopped (model.KillCause.Returns), or
// reaches its time limit with JobSpec.Requeue. Both cases use the retry code in job_end.go, so no
// other command sees the job as finished.

// jobRequeue stops a placed job on all its hosts, so that it returns to the queue. It changes nothing for a
// job that is queued or already being stopped.
func (t *txn) jobRequeue(b *command.JobRequeue) outcome {
	if b.FromJob != nil {
		if _, runs := t.JobCaller(*b.FromJob); !runs {
			return attemptEnded(command.NotRequeueable, *b.FromJob)
		}
	}
	j, a := t.owned(b.Job, b.By, b.Identity, b.Admin)
	if j == nil {
		return a
	}
	accepted := outcome{jobs: []uint64{j.Number}}
	if a := t.checkRequeueKind(j); a.Code != command.OK {
		return a
	}
	if phase := j.Phase(); phase.Queued() || phase.Yielding() {
		return accepted
	}
	if a := t.checkRequeue(j); a.Code != command.OK {
		return a
	}
	cause := model.KillRequeue
	if !j.OwnedBy(b.Identity, b.By) { // administrators wait like other users with their own jobs
		cause = model.KillRequeueInPlace
	}
	t.killRanks(j, killReason("requeued", j, b.By, b.Admin), cause)
	return accepted
}

// checkRequeueKind rejects finished jobs and the kinds of jobs that can never be requeued.
func (t *txn) checkRequeueKind(j *model.Job) outcome {
	switch {
	case j.Kind == model.KindHold:
		return reject(command.NotRequeueable, "%s is a hold, and only jobs can be requeued; release it and create a new one", j.ID())
	case j.Kind == model.KindCopy:
		return reject(command.NotRequeueable, "%s copies files, and only jobs can be requeued; kill it and copy again", j.ID())
	case j.Serves != nil:
		return reject(command.NotRequeueable, "job %s belongs to a service, whose starts are new jobs", j.ID()).
			with(suggest.RC("Stop the service", "service", "stop", j.Serves.Service), suggest.RC("Then start it", "service", "start", j.Serves.Service))
	case j.State.Terminal():
		return reject(command.NotRequeueable, "job %s has already ended (%s)", j.ID(), j.State).with(t.againStep("Run it as a new job", j))
	case j.Hold != 0:
		return reject(command.NotRequeueable, "job %s runs inside %s and has no place in the queue; kill it", j.ID(), model.JobID(j.Hold)).
			with(t.againStep("When it has ended, run it as a new job", j))
	}
	return outcome{}
}

// checkRequeue rejects requeuing a placed job that could not run again or would lose its work.
func (t *txn) checkRequeue(j *model.Job) outcome { return t.checkRequeueOf(j, t.endedElsewhere(j)) }

// checkRequeueOf is the part of checkRequeue that needs no transaction.
func (v *View) checkRequeueOf(j *model.Job, endedElsewhere bool) outcome {
	again := v.againStep("When it has ended, run it as a new job", j)
	const instead = "let it finish, or kill it"
	switch {
	case pastRequeue(j):
		return reject(command.NotRequeueable, "job %s is ending (%s)", j.ID(), j.KillBy).with(again)
	case submissionLost(j):
		return reject(command.NotRequeueable, "job %s cannot start again, because %s; let it finish, or kill it and submit it again", j.ID(), lostSubmission)
	case j.Stdio != model.StdioLogs:
		return reject(command.NotRequeueable, "job %s has a terminal or reads stdin, and its input cannot be repeated; %s", j.ID(), instead).
			with(again)
	case j.Requeues >= model.MaxRequeues:
		return reject(command.NotRequeueable, "job %s was requeued %d times, which is the limit; %s", j.ID(), model.MaxRequeues, instead).
			with(again)
	case endedElsewhere:
		return reject(command.NotRequeueable, "job %s has already ended on another host; %s", j.ID(), instead).with(again)
	case j.Template != nil && startsNoMore(v.Array(j.Array)):
		return reject(command.NotRequeueable, "job %s would be cancelled, because array %s starts no more jobs; %s", j.ID(), model.ArrayID(j.Array), instead).
			with(again)
	}
	for _, each := range v.Ranks(j) {
		if pastRequeue(each) || !each.State.Active() {
			return reject(command.NotRequeueable, "job %s is ending on another host; wait for its end", j.ID())
		}
		// An older agent would kill the job without its grace signal, and keep no files for the next attempt.
		if !scheduler.Supports(v.mustDevice(each.Devices[0]), &model.JobSpec{Requeue: true}) {
			return reject(command.NotRequeueable, "job %s runs on host %s, whose version of rcd cannot requeue it; upgrade the host, or kill the job", j.ID(), each.Host).
				with(again)
		}
	}
	return outcome{}
}

// pastRequeue reports whether a job is already being killed and can no longer be requeued. A job in
// a drain's grace period still can, because programs written for Slurm request a requeue when they
// receive the signal.
func pastRequeue(j *model.Job) bool { return j.KillRequested && !j.SavesForDrain() }

// startsNoMore reports whether settleArrays would cancel a member that returns to the queue.
func startsNoMore(s *model.ArraySummary) bool {
	tooManyFailures := s.MaxFails > 0 && s.Failed >= s.MaxFails
	return s.Stopped != "" || tooManyFailures
}

// attemptCause returns a user-facing explanation of why a job is running again.
func attemptCause(j *model.Job) string {
	if len(j.Earlier) > 0 {
		switch last := j.Earlier[len(j.Earlier)-1]; {
		case last.Kill.Cause == model.KillPreempted:
			return "after it was preempted"
		case last.Kill.Cause.Returns():
			return "after it was requeued"
		case last.Kill.Reason == "" && last.End == model.EndTimedOut:
			return "after it reached its time limit"
		}
	}
	return "after a failure of its host or device"
}
