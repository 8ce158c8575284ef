package fsm

import (
	"cmp"
	"math"
	"slices"

	"rcd/model"
	"rcd/scheduler"
)

// MaxRepeats limits the result of View.RepeatsOf.
const MaxRepeats = 10

// repeatedBy returns the job or array that j reruns, as a key for View.repeats.
func repeatedBy(j *model.Job) []model.Dependency {
	if j == nil || j.Repeats == nil {
		return nil
	}
	return []model.Dependency{{Job: j.Repeats.Number, Array: j.Repeats.Array}}
}

func sharesSubmit(j *model.Job) bool { return j.Array != 0 }

// RepeatsOf returns the newest reruns of a job or array, oldest first, each represented by its
// first unpruned job. An array's reruns include those of individual members. The caller owns the
// slice.
func (v *View) RepeatsOf(of model.Dependency) []*model.Job {
	jobs := v.repeatsBetween(parentKey(of), parentKey(of))
	if a := v.Array(of.Job); of.Array && a != nil {
		jobs = append(jobs, v.repeatsBetween(int64(a.Number), int64(a.Number)+int64(a.Size)-1)...)
	}
	slices.SortFunc(jobs, func(a, b *model.Job) int { return cmp.Compare(a.Number, b.Number) })
	return jobs[max(len(jobs)-MaxRepeats, 0):]
}

// repeatsBetween returns one job from each of the last MaxRepeats index entries whose parentKey is
// between low and high, inclusive.
func (v *View) repeatsBetween(low, high int64) (jobs []*model.Job) {
	v.repeats.byParent.tree.Descend(scheduler.Order{At: high, Number: math.MaxUint64}, func(k scheduler.Order) bool {
		if k.At < low {
			return false
		}
		for _, j := range v.jobs.from(k.Number) {
			if j.Number == k.Number || j.Array == k.Number {
				jobs = append(jobs, j)
				break
			}
		}
		return len(jobs) < MaxRepeats
	})
	return jobs
}
