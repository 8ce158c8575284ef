package model

// ShouldResume reports whether a suggested command to rerun the job should include --resume. That
// is the case if the job did not succeed and may have written files that a new job can inherit.
func (j *Job) ShouldResume() bool {
	started := j.Work != nil && !j.Work.Run.IsZero()
	resumable := !j.NoResults && !j.Files && j.Hold == 0
	return started && resumable && j.State != JobSucceeded
}
