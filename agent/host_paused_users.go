package agent

import (
	"slices"

	"rcd/agent/workdir"
	"rcd/model"
)

// reportPausedUsers publishes the users whose unfetched results fill a disk, so that the leader
// sends none of their jobs with files. It reports whether there are any. It also publishes whether
// a refused job still lacks disk space, so that the leader knows when to send it again.
func (a *agent) reportPausedUsers() bool {
	users := append(a.files.Paused(a.ctx, a.usedRoots()...), a.files.JustPaused()...)
	users = slices.Compact(slices.Sorted(slices.Values(users)))
	awaitsRoom := a.files.AwaitsRoom(a.ctx)
	var most string
	if len(users) > 0 || awaitsRoom {
		most = a.files.MostUnfetched(a.ctx, a.usedRoots()...)
	}
	if a.ctx.Err() != nil { // checks that were cut short show nothing
		return false
	}
	a.facts.Pin("most unfetched", model.MostUnfetchedLabels(most))
	if a.facts.Pin("paused users", model.PausedUsersLabels(users)) {
		a.log.Info("changed the users whose jobs wait because of their unfetched results", "users", users)
	}
	a.facts.Pin("awaited room", model.AwaitsRoomLabels(awaitsRoom))
	return len(users) > 0
}

// examineLackOfRoom reports the paused users as soon as the host refuses a job for lack of disk
// space, so that the rest of the queue is not sent here. If there are any, it makes the job wait
// for their results to be fetched, and returns true. On a completely full disk, a start can fail at
// any step, including before the job's files are considered.
func (a *agent) examineLackOfRoom(j *job, o *model.Outcome) (changed bool) {
	if o.Refusal != model.RefusalNoRoom && o.Refusal != model.RefusalUnfetched {
		return false
	}
	pausesSomebody := a.reportPausedUsers()
	if !pausesSomebody || o.Refusal == model.RefusalUnfetched {
		return false
	}
	hasFiles := j.filesOf != 0 && j.kind != model.KindCopy
	hasImage := j.handle != nil && j.handle.Spec().Container != nil
	if !hasFiles && !hasImage { // it waits for disk space anyway, at any feature level
		return false
	}
	o.Refusal, o.Reason = model.RefusalUnfetched, "start: "+workdir.ErrKept.Error()
	return true
}
