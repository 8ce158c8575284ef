package model

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// EndKind is how a job ended. It determines the final state, and it is the code of the end in the
// API. Programs use it, never the reason.
type EndKind uint8

// The kinds are persisted: append only.
const (
	EndExited         EndKind = 0  // on its own, with ExitCode
	EndKilled         EndKind = 1  // by a user, the agent or the host
	EndStartFailed    EndKind = 2  // never ran; ExitCode is -1
	EndSupervisorDied EndKind = 3  // the exit code is unknown
	EndTimedOut       EndKind = 4  // at its time limit
	EndSignaled       EndKind = 5  // by a signal that rc has not sent
	EndOutOfMemory    EndKind = 6  // the kernel has killed one of its processes, and the job failed
	EndIdle           EndKind = 7  // no output for the idle timeout
	EndUnattended     EndKind = 8  // no contact with its client, or none attached to its terminal or pipe
	EndReleased       EndKind = 9  // a user has released its devices
	EndWithHold       EndKind = 10 // with the hold that it ran inside
	EndWithRank       EndKind = 11 // because the same job has failed on another host
	EndCancelled      EndKind = 12 // in the queue, by a user
	EndQueueTimeout   EndKind = 13 // not started before its deadline
	EndNoDevice       EndKind = 14 // in the queue: no device is free for a no-wait job, or its device was retired
	EndHostLost       EndKind = 15 // its host is gone or was restarted; the exit code is unknown
	EndGPUIdle        EndKind = 16 // it did not use its GPUs, and another job waited for them
	EndDependency     EndKind = 17 // in the queue, because a job or array that it waited for has failed or was cancelled
	EndRequeued       EndKind = 18 // stopped to return to the queue; final only if it could not return
	EndPreempted      EndKind = 19 // stopped for an ordinary job or a drain; final only if it could not return
)

var endKinds = [...]struct {
	code  string
	state JobState
}{
	EndExited:         {"exited", JobFailed},
	EndKilled:         {"killed", JobKilled},
	EndStartFailed:    {"not_started", JobFailed},
	EndSupervisorDied: {"supervisor_died", JobLost},
	EndTimedOut:       {"time_limit", JobKilled},
	EndSignaled:       {"signaled", JobFailed},
	EndOutOfMemory:    {"out_of_memory", JobFailed},
	EndIdle:           {"idle", JobKilled},
	EndUnattended:     {"unattended", JobKilled},
	EndReleased:       {"released", JobKilled},
	EndWithHold:       {"hold_ended", JobKilled},
	EndWithRank:       {"rank_ended", JobKilled},
	EndCancelled:      {"cancelled", JobKilled},
	EndQueueTimeout:   {"queue_timeout", JobKilled},
	EndNoDevice:       {"no_device", JobKilled},
	EndHostLost:       {"host_lost", JobLost},
	EndGPUIdle:        {"gpu_idle", JobKilled},
	EndDependency:     {"dependency_failed", JobKilled},
	EndRequeued:       {"requeued", JobKilled},
	EndPreempted:      {"preempted", JobKilled},
}

// Known reports whether this build knows the kind. A newer agent may report others.
func (e EndKind) Known() bool { return int(e) < len(endKinds) }

// String returns the code in the API.
func (e EndKind) String() string {
	if !e.Known() {
		return "unrecorded"
	}
	return endKinds[e].code
}

// State returns the final state of a job. code is its exit code; nil: unknown.
func (e EndKind) State(code *int32) JobState {
	switch {
	case !e.Known():
		return JobLost
	case e == EndExited && code != nil && *code == 0:
		return JobSucceeded
	}
	return endKinds[e].state
}

// KillCause is what made it necessary to kill a job.
type KillCause uint8

// The causes are persisted: append only.
const (
	KillByUser         KillCause = 0  // a request
	KillByAgent        KillCause = 1  // the lease has ended without the job, or a drain ends a hold or a copy
	KillByHost         KillCause = 2  // the host cannot run the job any more
	KillUnattended     KillCause = 3  // no client is attached to the terminal or pipe of the job
	KillTimeLimit      KillCause = 4  // the time limit
	KillWithHold       KillCause = 5  // the hold that the job runs inside has ended
	KillWithRank       KillCause = 6  // the job on another host, which belongs to the same submit, has failed
	KillRelease        KillCause = 7  // a request to release the devices
	KillSilentClient   KillCause = 8  // no contact with the client of a job or hold with a session
	KillIdle           KillCause = 9  // the idle timeout
	KillTooLate        KillCause = 10 // the deadline for its start
	KillGPUIdle        KillCause = 11 // idle GPUs that another job waits for
	KillRequeue        KillCause = 12 // a request to queue the job again, behind those that wait
	KillPreempted      KillCause = 13 // an ordinary job or a drain needs the devices of a job that can return
	KillRequeueInPlace KillCause = 14 // KillRequeue by an administrator: the job keeps its place in the queue
	KillDrained        KillCause = 15 // the deadline of a drain, for a job that cannot return to the queue
	KillSleep          KillCause = 16 // its service sleeps, because another job waits for the devices
	KillReplaced       KillCause = 17 // its service has a newer job
	KillNotReady       KillCause = 18 // the program of a service has not become ready in time, or has failed its probes
	KillInterrupt      KillCause = 19 // only in orders: KillByUser for a job with Job.Interrupted
	KillAbovePart      KillCause = 20 // it used more GPU memory than its part allows
	KillOnOtherGPU     KillCause = 21 // it computed on a GPU that was not assigned to it
)

// ByUser reports whether a user has ended the job, also by ending its client.
func (c KillCause) ByUser() bool {
	return c == KillByUser || c == KillRelease || c == KillSilentClient
}

// End returns how a job ended that was killed for this cause.
func (c KillCause) End() EndKind {
	switch c {
	case KillUnattended, KillSilentClient:
		return EndUnattended
	case KillTimeLimit:
		return EndTimedOut
	case KillWithHold:
		return EndWithHold
	case KillWithRank:
		return EndWithRank
	case KillRelease:
		return EndReleased
	case KillIdle:
		return EndIdle
	case KillTooLate:
		return EndQueueTimeout
	case KillGPUIdle:
		return EndGPUIdle
	case KillRequeue, KillRequeueInPlace:
		return EndRequeued
	case KillPreempted:
		return EndPreempted
	case KillAbovePart:
		return EndOutOfMemory
	}
	return EndKilled
}

// Kill is why a job is killed. Only the first reason counts. It is empty for a job that is not
// being killed.
type Kill struct {
	Reason string    `cbor:"1,keyasint"` // for display, never parsed
	Cause  KillCause `cbor:"2,keyasint"`
}

// EndOfHold returns the kill of a job whose hold has ended, or the job that it runs inside.
func EndOfHold(hold uint64, kind JobKind) Kill {
	return Kill{Reason: kind.String() + " " + JobID(hold) + " ended", Cause: KillWithHold}
}

// Outcome returns the outcome of a job that was killed before it ran.
func (k Kill) Outcome() Outcome {
	o := Outcome{End: k.Cause.End(), Reason: k.Reason, Origin: OriginUser, OutputKnown: true}
	switch k.Cause {
	case KillByAgent, KillDrained, KillReplaced:
		o.Origin = OriginAgent
	case KillByHost:
		o.Origin = OriginHost
	case KillUnattended, KillTimeLimit, KillIdle, KillGPUIdle, KillSleep, KillNotReady, KillAbovePart, KillOnOtherGPU:
		o.Origin = OriginJob
	}
	return o
}

// EndCode returns how an ended job ended. Rows from before there was a code have only the state.
func (j *Job) EndCode() EndKind {
	switch {
	case j.End != EndExited:
	case j.State == JobKilled:
		return EndKilled
	case j.State == JobLost:
		return EndSupervisorDied
	case j.ExitCode != nil && *j.ExitCode < 0:
		return EndStartFailed
	}
	return j.End
}

// EndText returns how an ended job ended, in words: "succeeded", "failed with exit code 3" or "out of
// memory". What its host has found follows, such as an error of a GPU, and the origin if the job
// seems to be the cause and is not. All messages about the end of a job use it. It returns "" for
// other jobs.
func (j *Job) EndText() string {
	return strings.Replace(j.StoredEndText(), "lost: supervisor_died: ", "lost: ", 1) // the rest names the cause
}

// StoredEndText is EndText as the lease table stores it for a service. Replicas would differ if it changed.
func (j *Job) StoredEndText() string {
	if !j.State.Terminal() {
		return ""
	}
	byMachine := j.Origin == OriginDevice || j.Origin == OriginHost
	unclear := slices.Contains([]EndKind{EndExited, EndSignaled, EndOutOfMemory, EndKilled}, j.EndCode())
	if byMachine && unclear && j.State != JobSucceeded {
		return j.endAndReason() + "; origin: " + j.Origin.String()
	}
	return j.endAndReason()
}

// AfterOtherRank reports whether the job has ended, and the end of another rank had already ended it.
// Unlike the times of the ends, this is exact.
func (j *Job) AfterOtherRank() bool {
	return j.State.Terminal() && j.KillRequested && j.KillCause == KillWithRank
}

func (j *Job) endAndReason() string {
	switch end := j.EndCode(); end {
	case EndExited:
		if j.ExitCode != nil && *j.ExitCode != 0 {
			text := fmt.Sprintf("failed with exit code %d", *j.ExitCode)
			if j.SetupFailed {
				text = "set-up " + text
			}
			return withDetail(text, j.exitDetail())
		}
		return withDetail(j.State.String(), j.exitDetail())
	case EndStartFailed:
		return withDetail("not started", strings.TrimPrefix(j.EndReason, "start: "))
	case EndSignaled:
		return withDetail("ended by signal "+SignalName(j.Signal), j.EndReason)
	case EndOutOfMemory:
		return withDetail("out of memory", j.EndReason)
	case EndTimedOut:
		return withDetail("ended at its time limit"+ofSeconds(" of ", j.MaxRuntimeS), j.findings())
	case EndIdle:
		return withDetail("ended without output"+ofSeconds(" for ", j.IdleTimeoutS), j.findings())
	case EndKilled:
		if j.KillRequested && j.KillCause == KillByUser && j.KillBy != "" {
			return withDetail(j.KillBy, j.findings()) // "killed by ann"
		}
		return withDetail("killed", j.EndReason)
	case EndReleased:
		return withDetail(cmp.Or(strings.TrimSuffix(j.KillBy, " by "+j.Submitter), "released"), j.findings())
	case EndCancelled, EndQueueTimeout, EndNoDevice, EndDependency:
		if j.EndReason == "" || end == EndCancelled && strings.HasSuffix(j.EndReason, " by "+j.Submitter) {
			return "cancelled"
		}
		return "cancelled (" + j.EndReason + ")"
	case EndSupervisorDied, EndHostLost:
		return withDetail("lost", j.EndReason)
	default:
		if j.KillRequested && j.KillCause.End() == end && j.KillBy != "" {
			return withDetail(j.KillBy, j.findings()) // hosts do not receive every reason
		}
		return cmp.Or(j.EndReason, end.String())
	}
}

// exitDetail returns what the exit code of a job does not show, or "".
func (j *Job) exitDetail() string {
	if !j.CutShort {
		return j.EndReason
	}
	remedy := "use --requeue to let it continue"
	if j.Hold != 0 { // it has no place in the queue
		remedy = "use a longer --max-runtime"
	}
	return strings.TrimSuffix("cut short by its time limit; "+remedy+"; "+j.EndReason, "; ")
}

// killReasons are the beginnings of the reasons with which hosts kill a job for a user or at a limit.
var killReasons = []string{"cancelled", "max_runtime exceeded", "idle: no output"}

// findings returns the reason of a killed job without the part that only repeats why it was killed. A
// reason that it does not know is returned whole, so that no finding is hidden.
func (j *Job) findings() string {
	for _, known := range append([]string{j.KillBy}, killReasons...) {
		if rest, found := strings.CutPrefix(j.EndReason, known); found && known != "" {
			_, rest, _ = strings.Cut(rest, "; ")
			return rest
		}
	}
	if first, rest, _ := strings.Cut(j.EndReason, "; "); strings.HasPrefix(j.KillBy, first) {
		return rest // a shorter form of KillBy
	}
	return j.EndReason
}

func withDetail(text, detail string) string {
	if detail == "" {
		return text
	}
	return text + ": " + detail
}

func ofSeconds(word string, s int64) string {
	if s == 0 {
		return ""
	}
	return word + FormatDuration(time.Duration(s)*time.Second)
}
