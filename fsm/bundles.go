package fsm

import "rcd/model"

// NeededBundle is a bundle that a job names which has not ended.
type NeededBundle struct {
	Owner string // see model.OwnerKey
	ID    string
	Job   *model.Job // the first of these jobs
}

// NeededBundles returns each needed bundle once for each owner. The caller owns the slice.
func (v *View) NeededBundles() []NeededBundle {
	var all []NeededBundle
	seen := map[[2]string]bool{}
	for _, j := range v.jobs.scan {
		if j.Bundle == nil || j.State.Terminal() {
			continue
		}
		if key := [2]string{j.OwnerKey(), j.Bundle.ID}; !seen[key] {
			seen[key] = true
			all = append(all, NeededBundle{key[0], key[1], j})
		}
	}
	return all
}
