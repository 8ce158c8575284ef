package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"rcd/fsm/command"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

// A host whose disk is low pauses the users whose unfetched results fill it (see
// model.Device.PausedUsers), and the scheduler keeps their jobs with files off that host. The host
// also refuses the jobs that reach it before its report does, and those whose files would fit
// without the unfetched results. Such a job waits like any other that awaits room (see awaitsRoom).

const levelLargestUser = 12 // the reason of a no-wait job names the user with the most unfetched results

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

// MostUnfetched returns the user with the most unfetched results on a host where such results make
// jobs wait, or "".
func (v *View) MostUnfetched(host string) string {
	for _, d := range v.DevicesOn(host) {
		if !d.Absent {
			return d.MostUnfetched()
		}
	}
	return ""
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

// pausedText explains why the given hosts do not take a job. largest has the most unfetched results
// there, and may be "". Jobs store the text as their reason.
func pausedText(j *model.Job, hosts []hostCause, largest string) string {
	disks := "the disk of " + hosts[0].host
	if len(hosts) > 1 {
		disks = "the disks of " + hosts[0].host + " and " + textfmt.Count(len(hosts)-1, "more host")
	}
	if largest == "" || largest == j.Submitter {
		return short(j.Submitter) + "'s unfetched results fill " + disks + "; fetch or delete them"
	}
	// A host pauses only users whose own results exceed the free space, so removing those always helps.
	return fmt.Sprintf("%s's unfetched results fill %s, so %s is paused there too; fetch or delete %[3]s's own results, or ask %[1]s or an administrator to free the space",
		short(largest), disks, short(j.Submitter))
}

// largestOn returns the user who has the most unfetched results on all of the hosts, or "" if they
// differ or are unknown.
func (v *View) largestOn(hosts []hostCause) string {
	user := v.MostUnfetched(hosts[0].host)
	if slices.ContainsFunc(hosts, func(h hostCause) bool { return v.MostUnfetched(h.host) != user }) {
		return ""
	}
	return user
}

// pausedReason returns the reason of a job whose submitter the given hosts pause.
func (v *View) pausedReason(j *model.Job, hosts []hostCause) WaitReason {
	largest := v.largestOn(hosts)
	return WaitReason{
		Code: WaitUserPaused, Message: pausedText(j, hosts, largest),
		Unfetched: slices.Compact([]string{cmp.Or(largest, j.Submitter), j.Submitter}),
	}
}

// withLargestUser adds who has the most unfetched results to a reason about hosts that may lack space.
func (v *View) withLargestUser(r WaitReason, hosts []hostCause) WaitReason {
	for _, h := range hosts {
		if user := v.MostUnfetched(h.host); user != "" {
			r.Message += fmt.Sprintf("; %s has the most unfetched results on %s", shown(user), h.host)
			r.Unfetched = []string{user}
			break
		}
	}
	return r
}

// withOwnResults adds the submitter's results to the reason of a job that would fit without the
// unfetched results of all users. The hosts do not report whether the submitter has any.
func withOwnResults(r WaitReason, j *model.Job) WaitReason {
	if !slices.Contains(r.Unfetched, j.Submitter) {
		r.Message += "; if " + shown(j.Submitter) + " has unfetched results there, fetching or deleting them frees space"
		r.Unfetched = append(r.Unfetched, j.Submitter)
	}
	return r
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
	largest := ""
	if t.meta.Feature >= levelLargestUser {
		largest = t.largestOn(hosts)
	}
	return pausedText(j, hosts, largest) + seeUnfetched
}
