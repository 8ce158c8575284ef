package api

import (
	"slices"

	"rcd/fsm/command"
	"rcd/model"
)

// recorded returns r, the link from a rerun to the job or array that it repeats, for storing in the
// Raft command. It returns nil if the controllers do not all support such links yet.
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

// lastRepair returns the ID of the newest rerun of an array's failed jobs (rc again --failed). If
// that rerun's failures were rerun in turn, it returns the last rerun in the chain. It skips reruns
// that ended without any job succeeding, and returns "" if there is no other.
func (v *view) lastRepair(array uint64) string {
	for _, j := range slices.Backward(v.RepeatsOf(model.Dependency{Job: array, Array: true})) {
		if !j.Repeats.Failed || j.Number <= array {
			continue
		}
		counts := j.Tally() // the rerun is a standalone job if only one job of a batch had failed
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
