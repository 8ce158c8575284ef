package shim

import (
	"syscall"

	"rcd/agent/internal/peruser"
)

// ownUmask returns the bits of Spec.OwnUmask. It omits the owner's bits, without which rc's helper
// programs could not use the directories that they create for the job.
func (s Spec) ownUmask() (bits int, ok bool) {
	bits, ok = s.OwnUmask.Bits()
	return bits & 0o077, ok
}

// setUmask gives this process the job's umask, until the call of restore. It may wait for the user
// database.
func setUmask(spec Spec) (restore func()) {
	perUser := spec.User != nil && peruser.Created(spec.User.UID)
	agents := syscall.Umask(0o077)
	mask := agents
	if own, ok := spec.ownUmask(); ok {
		mask = own
	} else if perUser {
		// The job's group is its own, so this keeps its files in /tmp private, and the group of a
		// directory with the setgid bit keeps its access.
		mask |= 0o007
	}
	syscall.Umask(mask)
	return func() { syscall.Umask(agents) }
}
