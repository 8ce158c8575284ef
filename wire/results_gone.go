package wire

import "rcd/model"

// Gone reports whether the results that were never uploaded are known to be lost from their host.
func (w *Work) Gone() bool {
	cause := model.ParseUnsaved(w.Unsaved)
	return cause == model.UnsavedDeleted || cause == model.UnsavedHostLost || cause == model.UnsavedEvicted
}
