package model

import "slices"

// SuspectUsers is the number of users whose jobs must fail on a device until it is paused for all.
// With fewer, their programs are the more likely cause.
const SuspectUsers = 3

// PausedFor reports whether the jobs of a submitter wait for other devices, if they have the choice.
func (d *Device) PausedFor(submitter string) bool {
	forAll := len(d.FailedUsers) == 0 || len(d.FailedUsers) >= SuspectUsers // none: below feature level 3
	return d.PauseEndUptimeMS != 0 && (forAll || slices.Contains(d.FailedUsers, submitter))
}
