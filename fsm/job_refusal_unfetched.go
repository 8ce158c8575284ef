package fsm

import (
	"slices"

	"rcd/fsm/command"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

// A host whose disk is low pauses the users whose unfetched results fill it (see
// model.Device.PausedUsers), and the scheduler keeps their jobs with files off that host. The host
// also refuses the jobs that reach it before its report does, and those whose files would fit
// without the unfetched results. Such a job waits like any other that awaits room (see awaitsRoom).

// unfetchedAdvice tells a paused user how to let the jobs start.
const unfetchedAdvice = "fetch or delete them" + seeUnfetched

// seeUnfetched ends the stored reason of a paused job. A rejection has a step instead.
const seeUnfetched = ", see: rc files --unfetched"

// pausedUsers returns the users whose jobs the scheduler keeps off a device.
func (v *View) pausedUsers(d *model.Device) []string {
	if v.meta.Feature < command.LevelPausedUsers {
		return nil
	}
	return d.PausedUsers()
}

// PausedUsers returns the users whose jobs with files a host does not take. The caller owns the
// slice.
func (v *View) PausedUsers(host string) []string {
	for _, d := range v.DevicesOn(host) {
		if !d.Absent {
			return v.pausedUsers(d)
		}
	}
	return nil
}

// pauses reports whether a queued job stays off a device because its host pauses the submitter.
func (v *View) pauses(d *model.Device, j *model.Job) bool {
	return j.Pausable() && slices.Contains(v.pausedUsers(d), j.Submitter)
}

// HostMayPause reports whether the host of a placed job must refuse it if it pauses the submitter.
func (v *View) HostMayPause(j *model.Job) bool {
	if v.meta.Feature < command.LevelPausedUsers || !j.Pausable() {
		return false
	}
	return v.needOf(j, &needCache{}).host == "" // the placement has cleared Work.BoundTo
}

// awaitsFetch reports whether a host has refused a job because of unfetched results.
func (v *View) awaitsFetch(j *model.Job) bool {
	return v.meta.Feature >= command.LevelPausedUsers &&
		slices.ContainsFunc(j.RefusedBy, func(r model.HostRefusal) bool { return r.Cause == model.RefusalUnfetched })
}

// resumesUser reports whether a device's host has stopped pausing some user.
func (v *View) resumesUser(old, now *model.Device) bool {
	still := v.pausedUsers(now)
	return slices.ContainsFunc(v.pausedUsers(old), func(user string) bool { return !slices.Contains(still, user) })
}

// regainsRoom reports whether a device's host has freed enough space for a job that it has refused
// because of unfetched results.
func (v *View) regainsRoom(old, now *model.Device) bool {
	return v.meta.Feature >= command.LevelPausedUsers && old.AwaitsRoom() && !now.AwaitsRoom()
}

// pausedText explains why the given hosts do not take a job. Jobs store it as their reason.
func pausedText(j *model.Job, hosts []hostCause) string {
	disks := "the disk of " + hosts[0].host
	if len(hosts) > 1 {
		disks = "the disks of " + hosts[0].host + " and " + textfmt.Count(len(hosts)-1, "more host")
	}
	return short(j.Submitter) + "'s unfetched results fill " + disks + "; " + unfetchedAdvice
}

// whyNoWaitIsPaused returns why a no-wait job has not started, if the host of a free matching device
// pauses its submitter. Otherwise it returns "".
func (t *txn) whyNoWaitIsPaused(j *model.Job) string {
	if t.meta.Feature < command.LevelPausedUsers || !j.Pausable() {
		return ""
	}
	var hosts []hostCause
	matches := t.matchesStable(j)
	for _, d := range t.devices.scan {
		if d.Free() && t.pauses(d, j) && matches(d) && t.accessOf(j, d.Host) != model.AccessNone {
			hosts = appendHost(hosts, d.Host, "")
		}
	}
	if hosts == nil {
		return ""
	}
	return pausedText(j, hosts)
}
