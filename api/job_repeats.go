package api

import (
	"slices"

	"rcd/fsm/command"
	"rcd/model"
)

// recorded returns r, which says what job or array a submission reruns, for storing in the Raft
// command. It returns nil if the cluster's feature level is too low to store it.
func (v *view) recorded(r model.Repeat) *model.Repeat {
	if v.FeatureLevel() < command.LevelRepeats {
		return nil
	}
	return &r
}

// repeatedBy returns the IDs of the most recent reruns of a job or array.
func (v *view) repeatedBy(of model.Dependency) (ids []string) {
	for _, j := range v.RepeatsOf(of) {
		ids = append(ids, j.SubmitID())
	}
	return ids
}

// lastRepair returns the ID of the newest rerun of an array's failed jobs, following reruns of
// those reruns. It skips reruns that ended without any job succeeding, and returns "" if none
// remains.
func (v *view) lastRepair(array uint64) string {
	for _, j := range slices.Backward(v.RepeatsOf(model.Dependency{Job: array, Array: true})) {
		if !j.Repeats.Failed || j.Number <= array {
			continue
		}
		counts := j.Tally() // a batch's only failed job is rerun as a standalone job
		if j.InArray() {
			if later := v.lastRepair(j.Array); later != "" {
				return later
			}
			counts = v.Array(j.Array).ArrayCounts
		}
		if !counts.Ended() || counts.Succeeded > 0 {
			return j.SubmitID()
		}
	}
	return ""
}
