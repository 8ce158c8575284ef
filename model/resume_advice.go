package model

// ShouldResume reports whether advice to repeat a job needs --resume: it may have written files that
// a new job can get, and has not succeeded.
func (j *Job) ShouldResume() bool {
	started := j.Work != nil && !j.Work.Run.IsZero()
	resumable := !j.NoResults && !j.Files && j.Hold == 0
	return started && resumable && j.State != JobSucceeded
}
