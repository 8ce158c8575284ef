package session

import (
	"rcd/model"
	"rcd/wire"
)

// startForHost returns the start order as it is sent to the host. To save allocations, a job in
// desired may still have its specification as stored, such as without an array member's parameter
// values. The result is then a copy of start with the complete specification.
func startForHost(start *wire.StartJob, desired []Desired) *wire.StartJob {
	for i := range desired {
		if d := &desired[i]; d.Job == start.Job && d.outlineOf != nil {
			complete := *start
			complete.JobSpec = specForHost(d.outlineOf)
			return &complete
		}
	}
	return start
}

// specForHost returns the specification to send to a job's host. It does not modify j, but the
// result shares slices and maps with j.
func specForHost(j *model.Job) model.JobSpec {
	spec := j.Expanded()
	spec.After = nil       // hosts store the order on disk, and older agents could not read this field
	if j.Template != nil { // Expanded has copied Env, so it is safe to modify
		spec.Env[model.ArrayIDEnv] = model.ArrayID(j.Array)
	}
	if j.Retries > 0 { // hosts compare Retries with Attempt, which also counts requeues that use no retry
		spec.Retries += j.Attempt - j.RetriesUsed()
	}
	return spec
}
