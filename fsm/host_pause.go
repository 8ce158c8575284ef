package fsm

import (
	"slices"

	"rcd/model"
)

// A pause keeps a bad device from failing one queued job after the other. A person who has nothing queued
// loses nothing without it, and is most likely correcting a program.

// levelOwnErrors is the feature level from which one user's failures pause a device only if that user has
// queued jobs for GPUs. Those at a gate count: the rest of a sweep can wait there.
const levelOwnErrors = 6

// pauseAfterFailure updates the pause of a suspect device on which a job has failed quickly. added: the job's
// owner has just become one of its FailedUsers.
func (t *txn) pauseAfterFailure(d *model.Device, j *model.Job, added bool) {
	user := j.Submitter
	// A user who is paused already cannot prolong the pause for the others.
	begins := added || d.PauseEndUptimeMS == 0 || t.meta.Feature < levelPause
	switch {
	case t.meta.Feature < levelOwnErrors || len(d.FailedUsers) == model.SuspectUsers:
		d.SparedUsers = nil
	case t.held.of(user)[heldQueuedGPU] == 0:
		if added {
			d.SparedUsers = append(slices.Clone(d.SparedUsers), user)
		}
		return
	case d.PauseEndUptimeMS == 0: // a new pause is only for this user
		d.SparedUsers = namesWithout(d.FailedUsers, user)
	case slices.Contains(d.SparedUsers, user):
		d.SparedUsers = namesWithout(d.SparedUsers, user)
		begins = true
	}
	if begins {
		d.PauseEndUptimeMS = j.EndUptimeMS + suspectPauseMS
	}
}

// namesWithout returns a copy of a list without one name. It is nil if none is left, as in a decoded row.
func namesWithout(names []string, drop string) (rest []string) {
	for _, name := range names {
		if name != drop {
			rest = append(rest, name)
		}
	}
	return rest
}
