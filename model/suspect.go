package model

import "slices"

// A device is suspect if jobs keep failing on it soon after they start. It can then be paused, so
// that jobs wait for other devices.

// SuspectUsers is how many different users' jobs must fail on a device before it is paused for
// everyone. If fewer users are affected, their programs are a more likely cause than the device.
const SuspectUsers = 3

// PausedFor reports whether a submitter's jobs avoid the device because jobs have recently failed
// on it. The submitter's jobs then wait for other devices, unless they can run nowhere else.
func (d *Device) PausedFor(submitter string) bool {
	if d.PauseEndUptimeMS == 0 || slices.Contains(d.SparedUsers, submitter) {
		return false
	}
	forAll := len(d.FailedUsers) == 0 || len(d.FailedUsers) >= SuspectUsers // FailedUsers is empty below feature level 3
	return forAll || slices.Contains(d.FailedUsers, submitter)
}

// SuspectWithoutAlarm reports whether jobs have failed quickly on the device, but no user's jobs
// are kept off it. The failures then look like bugs in a program, so they are not reported as a
// cluster problem.
func (d *Device) SuspectWithoutAlarm() bool {
	return len(d.SparedUsers) > 0 && len(d.SparedUsers) == len(d.FailedUsers)
}
