package wire

import (
	"slices"
	"time"

	"rcd/model"
)

// StateWord returns the state of the job for people. For programs, a job or hold that was released,
// cancelled or ended at its time limit has the state killed.
func (j *Job) StateWord() string {
	switch j.Code {
	case model.EndReleased.String():
		return "released"
	case model.EndCancelled.String(), model.EndQueueTimeout.String(), model.EndNoDevice.String(), model.EndDependency.String():
		return "cancelled"
	case model.EndTimedOut.String():
		if j.Kind == model.KindHold.String() {
			return "expired"
		}
		return "timed out"
	}
	return j.State
}

// StateWord is Job.StateWord for the job of the period.
func (p *Period) StateWord() string {
	return (&Job{Kind: string(p.Kind), State: p.State, Code: p.Code}).StateWord()
}

// LatestEnd returns when the job reaches its time limit; zero if it has not started or has no limit.
func (j *Job) LatestEnd() time.Time {
	if j.StartedAt == nil || j.MaxRuntimeSeconds == 0 {
		return time.Time{}
	}
	return j.StartedAt.Add(time.Duration(j.MaxRuntimeSeconds) * time.Second)
}

// FirstRankID returns the ID of the job's rank 0, which stands for the whole multi-node job.
func (j *Job) FirstRankID() string {
	number, _ := model.ParseJobID(j.ID)
	return model.JobID(number - uint64(j.Rank))
}

// IsTransfer reports whether the job only copies files, or is a connection of rc ssh or rc forward.
// Lists for people omit such jobs.
func (j *Job) IsTransfer() bool { return isTransfer(j.Kind, j.Hold, j.Command) }

// IsTransfer is as for Job.
func (r *JobRow) IsTransfer() bool { return isTransfer(r.Kind, r.Hold, r.Command) }

func isTransfer(kind, hold string, command []string) bool {
	isPortForward := hold != "" && slices.Equal(command, model.ForwardCommand)
	return kind == model.KindCopy.String() || isPortForward
}
