package stored

import (
	"rcd/model"
	"rcd/wire"
)

// EvictedText explains Evicted in a message.
const EvictedText = "the controllers have deleted the results, because unfinished jobs needed their room"

// Evicted reports whether the controllers have given up the last copy of the results of a job.
func Evicted(job *wire.Job) bool {
	return job.Work != nil && job.Work.Unsaved == model.UnsavedEvicted.String()
}
