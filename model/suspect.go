package model

import "slices"

// SuspectUsers is the number of users whose jobs must fail on a device until it is paused for all.
// With fewer, their programs are the more likely cause.
const SuspectUsers = 3

// PausedFor reports whether the jobs of a submitter wait for other devices, if they have the choice.
func (d *Device) PausedFor(submitter string) bool {
	if d.PauseEndUptimeMS == 0 || slices.Contains(d.SparedUsers, submitter) {
		return false
	}
	forAll := len(d.FailedUsers) == 0 || len(d.FailedUsers) >= SuspectUsers // none: below feature level 3
	return forAll || slices.Contains(d.FailedUsers, submitter)
}

// SuspectWithoutAlarm reports whether the failures that made a device suspect have paused it for no user.
// They look like errors in a program, so they are no problem of the cluster.
func (d *Device) SuspectWithoutAlarm() bool {
	return len(d.SparedUsers) > 0 && len(d.SparedUsers) == len(d.FailedUsers)
}
