package fsm

import (
	"slices"

	"rcd/model"
)

// maxConditionText limits the texts in model.GPUConditions, in bytes. An agent sends far less.
const maxConditionText = 256

// boundedUse returns a job's reported resource usage, without the GPU data if its conditions are
// too numerous or too long. A malformed report therefore cannot bloat the job row.
func boundedUse(used *model.Resources, devices int) *model.Resources {
	tooLong := func(c model.GPUConditions) bool { return max(len(c.Name), len(c.Outsider)) > maxConditionText }
	if all := used.Conditions(); len(all) <= devices && !slices.ContainsFunc(all, tooLong) {
		return used
	}
	bounded := *used
	bounded.GPUs = nil
	return &bounded
}
