package fsm

import (
	"slices"

	"rcd/model"
)

// Pausing a suspect device prevents it from failing one queued job after another. A user with no
// queued jobs needs no such protection and is probably debugging a program, so that user is exempt.

// levelOwnErrors is the feature level from which a user's failures pause a device only if that user
// has queued GPU jobs. Jobs blocked by a gate count, because the rest of an array may wait there.
const levelOwnErrors = 6

// pauseAfterFailure starts or updates a suspect device's pause after j failed soon after starting.
// added reports whether j's owner was just added to d.FailedUsers.
func (t *txn) pauseAfterFailure(d *model.Device, j *model.Job, added bool) {
	user := j.Submitter
	// Repeated failures by the same user must not prolong the pause for other users.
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

// namesWithout returns a copy of names without drop. An empty result is nil, to match a decoded
// row.
func namesWithout(names []string, drop string) (rest []string) {
	for _, name := range names {
		if name != drop {
			rest = append(rest, name)
		}
	}
	return rest
}
