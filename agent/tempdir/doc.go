// Package tempdir gives each lease a private temporary directory, and removes it afterward,
// except for models (kept.go):
//
//	PARENT/rc-ID         belongs to the account of the lease's jobs, with mode 700
//	PARENT/rc-ID/tmp     TMPDIR; if a job deletes it, no other user can take its place
//	PARENT/rc-cache-UID  the account's caches that would otherwise be in TMPDIR; never removed
//
// PARENT is usually /tmp, which all users can write to, and the submitter can choose it. The package
// must therefore never create or delete anything with more than the account's permissions, use a
// directory that another user has created, or delete through a link or a mount.
//
// Start with store.go.
package tempdir
