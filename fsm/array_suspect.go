package fsm

import (
	"cmp"
	"iter"
	"slices"

	"rcd/model"
	"rcd/scheduler"
)

// memberSample is how many members in each state are compared with one that has failed, so that the cost
// does not depend on the size of the array.
const memberSample = 100

// failedSubmit returns the entry in Device.QuickFailures for a job that has failed quickly on a device. The
// members of an array share one, because their program is the likely cause, unless it works elsewhere.
func (v *View) failedSubmit(j *model.Job, device string) uint64 {
	if v.meta.Feature >= levelMembers && j.InArray() && v.worksElsewhere(j.Array, device) {
		return j.Number
	}
	return cmp.Or(j.Array, j.Number)
}

// worksElsewhere reports whether a member of an array has succeeded on other devices, or runs there for longer
// than a quick failure takes, and than those that have failed there. A member that has just started proves
// nothing: an array that fails everywhere always has some. Neither does one that may still build its environment.
func (v *View) worksElsewhere(array uint64, device string) bool {
	for range v.membersElsewhere(array, model.JobSucceeded, device) {
		return true
	}
	longest := int64(0)
	for j := range v.membersElsewhere(array, model.JobRunning, device) {
		if j.Setup == "" {
			longest = max(longest, v.NowMS()-j.StartedAtMS)
		}
	}
	if longest < quickFailureMS {
		return false
	}
	for j := range v.membersElsewhere(array, model.JobFailed, device) {
		if j.StartedAtMS != 0 && j.FinishedAtMS-j.StartedAtMS >= longest {
			return false
		}
	}
	return true
}

// membersElsewhere yields those of the first memberSample members in a state that have or had devices, but not
// this one.
func (v *View) membersElsewhere(array uint64, state model.JobState, device string) iter.Seq[*model.Job] {
	return func(yield func(*model.Job) bool) {
		end, left := scheduler.Order{At: int64(state), Number: array + uint64(v.Array(array).Size)}, memberSample
		v.byState.tree.Ascend(scheduler.Order{At: int64(state), Number: array}, func(k scheduler.Order) bool {
			if left--; left < 0 || !k.Less(end) {
				return false
			}
			j := v.jobs.get(k.Number)
			elsewhere := j.Array == array && model.CountDevices(j.Devices) > 0 && !slices.Contains(j.Devices, device)
			return !elsewhere || yield(j)
		})
	}
}
