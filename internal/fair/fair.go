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
