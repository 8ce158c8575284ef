// Package fair contains the rule by which users share a limit, so that one of them cannot use it up
// for the others.
//
// Up to the limit, every request is admitted. Beyond it there is a reserve, of which a user gets half
// of what the others have left. So the users who have filled the limit get none of it.
//
// Admits is deterministic. The lease table depends on it, so a change needs a feature level.
package fair

// minReserve makes the rule work for small limits too.
const minReserve = 4

// Ceiling returns the most that all users can have together: the limit and its reserve.
func Ceiling(limit int64) int64 { return limit + max(limit/4, minReserve) }

// Admits reports whether a user can have more. own is what the user has, and total what all have.
func Admits(limit, total, own, more int64) bool {
	if total+more <= limit {
		return true
	}
	left := Ceiling(limit) - (total - own)
	return own+more <= min(limit, (left+1)/2)
}
