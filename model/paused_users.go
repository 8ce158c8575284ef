package model

import (
	"slices"
	"strings"
)

// A host never deletes results that nobody has fetched. When its disk is low, it instead pauses the
// users whose unfetched results exceed the free space: their jobs with files wait, so that the rest
// of the disk remains for other users.

// pausedUsersLabel is the device label with which an agent reports the users that it pauses.
const pausedUsersLabel = "rcd_paused_users"

// maxPausedUsersLabel is the longest label value that an agent reports, in bytes.
const maxPausedUsersLabel = 1024

// Commas separate the users in the label, and a user name can contain them.
var (
	escapeCommas   = strings.NewReplacer("%", "%25", ",", "%2C")
	unescapeCommas = strings.NewReplacer("%25", "%", "%2C", ",")
)

// PausedUsersLabels returns the labels that an agent sets on every device and CPU slot of its host
// to pause users, or nil if there are none. It omits the users who do not fit in a label. The host
// refuses their jobs one by one (RefusalUnfetched).
func PausedUsersLabels(users []string) map[string]string {
	var list string
	for _, user := range slices.Compact(slices.Sorted(slices.Values(users))) {
		longer := strings.TrimPrefix(list+","+escapeCommas.Replace(user), ",")
		if len(longer) <= maxPausedUsersLabel {
			list = longer
		}
	}
	if list == "" {
		return nil
	}
	return map[string]string{pausedUsersLabel: list}
}

// PausedUsers returns the users that the device's host pauses because of their unfetched results.
// This is unrelated to the pause of a suspect device (PausedFor). The caller owns the slice.
func (d *Device) PausedUsers() (users []string) {
	list, ok := find(d.Detected, pausedUsersLabel)
	if !ok {
		return nil
	}
	for escaped := range strings.SplitSeq(list, ",") {
		if escaped != "" {
			users = append(users, unescapeCommas.Replace(escaped))
		}
	}
	return users
}

// mostUnfetchedLabel is the device label with which an agent names the user who has the most unfetched
// results, while such results make jobs wait. It does not affect scheduling, but from feature level 12
// the reason of a no-wait job stores the name.
const mostUnfetchedLabel = "rcd_most_unfetched"

// MostUnfetchedLabels returns the labels that an agent sets on every device and CPU slot of its host
// to name that user, or nil if user is "".
func MostUnfetchedLabels(user string) map[string]string {
	if user == "" {
		return nil
	}
	return map[string]string{mostUnfetchedLabel: user}
}

// MostUnfetched returns the user of MostUnfetchedLabels, or "".
func (d *Device) MostUnfetched() string {
	user, _ := find(d.Detected, mostUnfetchedLabel)
	return user
}

// awaitsRoomLabel is the device label with which an agent reports that the files of a job that it
// has refused with RefusalUnfetched still do not fit.
const awaitsRoomLabel = "rcd_awaits_space"

// AwaitsRoomLabels returns the labels that an agent sets on every device and CPU slot of its host
// while a refused job waits for disk space. Their removal lets the refused jobs try again.
func AwaitsRoomLabels(awaits bool) map[string]string {
	if !awaits {
		return nil
	}
	return map[string]string{awaitsRoomLabel: "true"}
}

// AwaitsRoom reports whether the device has the labels of AwaitsRoomLabels.
func (d *Device) AwaitsRoom() bool {
	_, ok := find(d.Detected, awaitsRoomLabel)
	return ok
}

// Pausable reports whether a queued job stays off the hosts that pause its submitter. That applies
// to a job with files, unless it is pinned to a host by its files or by a GPU reservation.
func (j *Job) Pausable() bool {
	pinnedByFiles := j.BoundTo() != "" || j.FilesHost != ""
	reserved := j.Hold != 0 || j.HeldAfter != 0 || j.Takeover != nil
	return j.Needs()&AbilityFiles != 0 && !pinnedByFiles && !reserved
}
