package stored

import (
	"rcd/model"
	"rcd/wire"
)

// EvictedText is the message for Evicted. It names no job, so that the members of an array have the same.
const EvictedText = "the controllers have deleted the last copy of the results, because unfinished jobs needed their room; run the job again"

// Evicted reports whether the controllers have given up the last copy of the results of a job.
func Evicted(job *wire.Job) bool {
	return job.Work != nil && job.Work.Unsaved == model.UnsavedEvicted.String()
}
