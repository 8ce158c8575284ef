package fsm

import (
	"slices"

	"rcd/fsm/command"
	"rcd/model"
)

// Below command.LevelPausedUsers, a job that no host has disk space for gets a second try, which
// model.Work.LastResort records. The flag has no other effect. These rules remain so that old Raft
// logs replay identically.

// levelOneLastResort is the feature level from which takeLastResort can apply to a job again only
// after all its ranks have run.
const levelOneLastResort = 6

// couldMakeRoom reports whether a refusal was due to a full disk on a host that serves results.
func (v *View) couldMakeRoom(r model.HostRefusal) bool {
	return r.Cause == model.RefusalNoRoom && v.servesResults(r.Host)
}

func (v *View) hasLastResort(j *model.Job) bool {
	if v.meta.Feature < command.LevelServed || v.meta.Feature >= command.LevelPausedUsers {
		return false
	}
	if j.Work == nil || j.Work.LastResort {
		return false
	}
	// Check every rank. A starting rank clears only its own LastResort flag, and another rank could
	// then be refused again, repeating the cycle forever.
	marked := func(rank *model.Job) bool { return rank.Work != nil && rank.Work.LastResort }
	if v.meta.Feature >= levelOneLastResort && slices.ContainsFunc(v.Ranks(j), marked) {
		return false
	}
	return slices.ContainsFunc(j.RefusedBy, v.couldMakeRoom)
}

// takeLastResort gives a job with no eligible host one more try on the hosts that refused it for
// lack of disk space.
func (t *txn) takeLastResort(j *model.Job) {
	for _, rank := range t.Ranks(j) {
		row := *rank
		row.RefusedBy = withRefusals(nil, slices.DeleteFunc(slices.Clone(j.RefusedBy), t.couldMakeRoom)...)
		w := row.WorkState()
		w.LastResort = true
		t.putWork(&row, w)
	}
}
