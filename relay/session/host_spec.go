package session

import (
	"rcd/model"
	"rcd/wire"
)

// startForHost completes the instruction to start a job just before it is sent to the host. To save
// allocations, the entries in desired may hold a job's specification as it is stored, for example
// without an array member's parameter values filled in. In that case startForHost returns a copy of
// start with the full specification, and otherwise start itself.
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
	// Hosts store the specification on disk, where an older agent could not decode this field.
	spec.After = nil
	if j.Template != nil { // Expanded has copied Env, so it is safe to modify
		spec.Env[model.ArrayIDEnv] = model.ArrayID(j.Array)
	}
	// A host expects another run if Retries exceeds Attempt. Attempt also counts restarts that use
	// no retry, such as preemptions, so add those to Retries.
	if j.Retries > 0 {
		spec.Retries += j.Attempt - j.RetriesUsed()
	}
	return spec
}
