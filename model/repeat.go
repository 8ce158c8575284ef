package model

// Repeat identifies the job or array that a submission reruns. It is only for display, and has no
// effect on the new jobs.
type Repeat struct {
	Number uint64 `cbor:"1,keyasint,omitempty"` // the array's or job's number (Job.FirstRank)
	Array  bool   `cbor:"2,keyasint,omitempty"`
	Failed bool   `cbor:"3,keyasint,omitempty"` // only members that did not succeed are rerun
}

// ID returns the public ID of the job or array, or "" for nil.
func (r *Repeat) ID() string {
	if r == nil {
		return ""
	}
	return Dependency{Job: r.Number, Array: r.Array}.ID()
}

// SubmitID returns the ID that the user received when submitting the job. That is the array's ID
// for an array member, the first host's job ID for a multi-node job, and otherwise the job's own
// ID.
func (j *Job) SubmitID() string {
	if j.InArray() {
		return ArrayID(j.Array)
	}
	return JobID(j.FirstRank())
}
