package sim

import (
	"slices"

	"rcd/fsm/command"
	"rcd/model"
)

// This file has the orphaned processes that old feature levels cannot notice, and that hosts therefore avoid.

// noticesLoss reports whether the lease table can notice that a job has lost its record. Below the level of results,
// it does not for a job that shares its lease and whose start is not recorded. The rules of old levels cannot change.
func (w *World) noticesLoss(j *job) bool {
	v := w.checker.last
	row, lease := v.Job(j.key.Job), v.Lease(j.key.Lease)
	if v.FeatureLevel() >= command.LevelResults || row == nil || lease == nil {
		return true
	}
	return row.State != model.JobAssigned || len(lease.Jobs) == 1
}

// hidesOrphan is the other exception of noticesLoss: below the level of results, the table learns of an unrecorded
// start only from the fence, and an agent reports none for a device that it leaves out.
func (h *host) hidesOrphan(j *job) bool {
	if !j.alive || j.known || !slices.Contains(j.devices, h.leftOut) {
		return false
	}
	v := h.w.checker.last
	row := v.Job(j.key.Job)
	return v.FeatureLevel() < command.LevelResults && row != nil && row.State == model.JobAssigned
}
