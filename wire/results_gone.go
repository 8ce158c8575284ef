package wire

import "rcd/model"

// Gone reports whether the cluster knows that a host no longer has the results that it did not store.
func (w *Work) Gone() bool {
	cause := model.ParseUnsaved(w.Unsaved)
	return cause == model.UnsavedDeleted || cause == model.UnsavedHostLost || cause == model.UnsavedEvicted
}
