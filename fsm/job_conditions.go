package fsm

import (
	"slices"

	"rcd/model"
)

// maxConditionText limits the texts in model.GPUConditions, in bytes. An agent sends far less.
const maxConditionText = 256

// boundedUse returns what a host has reported for a job with this many devices. Conditions that no agent
// sends are left out, so that a report cannot make the row grow.
func boundedUse(used *model.Resources, devices int) *model.Resources {
	tooLong := func(c model.GPUConditions) bool { return max(len(c.Name), len(c.Outsider)) > maxConditionText }
	if all := used.Conditions(); len(all) <= devices && !slices.ContainsFunc(all, tooLong) {
		return used
	}
	bounded := *used
	bounded.GPUs = nil
	return &bounded
}
