// Package volumedir locates, lists and deletes the directories of volumes on a host, and records which
// users have run rc volume add for them.
//
// A project's .rc.yaml is untrusted and can name any directory, so rc downloads from a volume
// automatically, or deletes in it, only if such a record exists. Records are stored in the home of the
// job's account, never inside a volume. Apart from Resolve and RemoveTree, everything here must run as
// that account.
package volumedir
