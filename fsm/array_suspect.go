package fsm

import (
	"cmp"
	"iter"
	"slices"

	"rcd/model"
	"rcd/scheduler"
)

// memberSample limits how many members worksElsewhere examines in each state, so that its cost does
// not depend on the array's size.
const memberSample = 100

// failedSubmit returns the number under which Device.QuickFailures records j's failure. An array's
// failures count once, under the array's number, because the program is the likely cause. They
// count separately if the program works on other devices.
func (v *View) failedSubmit(j *model.Job, device string) uint64 {
	if v.meta.Feature >= levelMembers && j.InArray() && v.worksElsewhere(j.Array, device) {
		return j.Number
	}
	return cmp.Or(j.Array, j.Number)
}

// worksElsewhere reports whether an array's program works on other devices. That is true if a
// member succeeded there. It is also true if a member has been running there for quickFailureMS and
// has outlasted the members that failed there.
//
// Recently started members prove nothing, because even an array that fails everywhere always has
// some. Running members with a setup command are ignored, because they may still be in setup.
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

// membersElsewhere examines an array's first memberSample members in the given state, and yields
// those that were placed on devices other than device.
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
