package api

import (
	"slices"

	"rcd/fsm/command"
	"rcd/model"
)

// recorded returns command.JobEnqueue.Again for a submit: nil until the cluster can store it.
func (v *view) recorded(r model.Repeat) *model.Repeat {
	if v.FeatureLevel() < command.LevelRepeats {
		return nil
	}
	return &r
}

// repeatedBy returns the IDs of the last submits that repeat a job or an array.
func (v *view) repeatedBy(of model.Dependency) (ids []string) {
	for _, j := range v.RepeatsOf(of) {
		ids = append(ids, j.SubmitID())
	}
	return ids
}

// lastRepair returns the ID of the newest submit that has repeated the failed members of an array, or those of
// such a submit in turn, and of which a job has succeeded or has not ended. It is "" if there is none.
func (v *view) lastRepair(array uint64) string {
	for _, j := range slices.Backward(v.RepeatsOf(model.Dependency{Job: array, Array: true})) {
		if !j.Repeats.Failed || j.Number <= array {
			continue
		}
		counts := j.Tally() // the only failed job of a batch is repeated without an array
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
