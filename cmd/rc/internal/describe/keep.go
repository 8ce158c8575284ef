package describe

import (
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/model"
	"rcd/wire"
)

// keepText returns the part that a job or a hold has in keeping the devices of a failed job, or "".
func keepText(job *wire.Job) string {
	switch {
	case job.HeldFor != "" && !client.Terminal(job):
		return "the devices of " + job.HeldAfter + ", for a corrected rc service set " + job.HeldFor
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

// ServiceKeeps returns how long a service keeps its devices, if an earlier job or its host limits that; otherwise "".
func ServiceKeeps(s *wire.Service) string {
	switch {
	case s.KeptBy != "":
		return "hold " + s.KeptBy + " keeps its devices until " + human.FullTime(s.KeptUntil) + ", for a corrected rc service set"
	case s.EndBy != nil:
		return "job " + s.Job + " inherits the devices and the time limit of an earlier job; by " + human.FullTime(s.EndBy) + " the service queues again"
	case s.HostLimitSeconds > 0:
		return "its host limits each job to " + model.Seconds(s.HostLimitSeconds) + " (max_runtime); then the service stops and queues again"
	}
	return ""
}
