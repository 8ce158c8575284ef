package wire

import "rcd/model"

// Gone reports whether the job's results are known to have been lost before they were uploaded,
// because they were deleted or evicted from their host, or the host itself was lost.
func (w *Work) Gone() bool {
	cause := model.ParseUnsaved(w.Unsaved)
	return cause == model.UnsavedDeleted || cause == model.UnsavedHostLost || cause == model.UnsavedEvicted
}
