package model

// Repeat identifies the job or array that a submission reruns. It is only for display, and has no
// effect on the new jobs.
type Repeat struct {
	Number uint64 `cbor:"1,keyasint,omitempty"` // the number of the array, or of the job's rank 0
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

// SubmitID returns the ID that was returned when the job was submitted: that of its array, that of
// the first job (rank 0) of a multi-node job, or its own.
func (j *Job) SubmitID() string {
	if j.InArray() {
		return ArrayID(j.Array)
	}
	return JobID(j.FirstRank())
}
