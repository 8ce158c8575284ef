package rankcopy

// Copy is one rank's version of a file that several ranks have.
type Copy struct {
	Received bool   // as in bundle.Entry
	Modified int64  // as in bundle.Entry
	Attempt  uint32 // as in model.LayerPart
}

// Replaces reports whether c wins over an earlier copy. Callers visit the copies of the latest
// attempt first, and those of one attempt in rank order. The clocks of hosts can differ, so
// times decide only if neither copy was changed in the last attempt.
func (c Copy) Replaces(earlier Copy) bool {
	switch {
	case !earlier.Received:
		return false
	case !c.Received && c.Attempt >= earlier.Attempt:
		return true
	}
	return c.Modified > earlier.Modified
}
