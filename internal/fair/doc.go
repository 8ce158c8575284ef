// Package fair contains the rule by which users share a limit, so that one of them cannot use it up
// for the others.
//
// Up to the limit, every request is admitted. Beyond it there is a reserve, of which a user gets half
// of what the others have left. So the users who have filled the limit get none of it.
//
// Admits is deterministic. The lease table depends on it, so a change needs a feature level.
//
// Start with Admits.
package fair
