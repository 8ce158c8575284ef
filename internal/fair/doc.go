// Package fair prevents one user from exhausting a limit that all users share.
//
// Below the limit, every request is admitted. Above it, requests draw on a reserve, and each user
// may take half of what the other users have left. Users who filled the limit receive none of the
// reserve.
//
// Start with Admits. The lease table calls it, so it must be deterministic and must never change
// without a new feature level.
package fair
