package describe

import (
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/human"
	"rcd/wire"
)

// keepText returns the part that a job or a hold has in keeping the devices of a failed job, or "".
func keepText(job *wire.Job) string {
	switch {
	case job.HeldAfter != "" && job.EndBy != nil && !client.Terminal(job):
		return "for rc again " + job.HeldAfter + ", whose job must end by " + human.FullTime(job.EndBy)
	case job.HeldAfter != "":
		return "the devices of " + job.HeldAfter
	case job.KeptBy != "":
		return "its devices went to hold " + job.KeptBy
	case job.NotKept != "":
		return "its devices were not kept: " + job.NotKept
	case job.KeepSeconds != 0:
		return human.Duration(time.Duration(job.KeepSeconds)*time.Second) + " if the program fails"
	}
	return ""
}

// takeoverText returns from which hold a job has its devices, or "".
func takeoverText(job *wire.Job) string {
	if job.TakesOver == "" || job.EndBy == nil || client.Terminal(job) {
		return job.TakesOver
	}
	return job.TakesOver + "; the job must end by " + human.FullTime(job.EndBy)
}
