// Package base gives tests access to the builds that the current one must work with: the oldest one, which is
// the commit in scripts/compat-base, and the commits in scripts/released.
//
// Start with Each, Oldest, Released and Programs.
package base
