package fsm

import (
	"math"
	"slices"
	"strings"

	"rcd/internal/sorted"
	"rcd/model"
	"rcd/scheduler"
)

// MaxListed is the maximum of JobFilter.Limit.
const MaxListed = 200

// JobFilter selects jobs by exact matches. Empty fields match all jobs.
type JobFilter struct {
	Limit     int    // 1 to MaxListed; other values are clamped
	Device    string // the ID of a GPU also matches its parts, and the name of a host its devices
	Submitter string
	Name      string
	State     *model.JobState
	Hold      uint64 // only jobs inside this hold; 0: all
	Array     uint64 // only members of this array; 0: all
	Before    uint64 // only jobs with a smaller number, to continue a list; 0: all
	// ByArray selects only the newest matching member of each array. Continue such a list with View.NextBefore.
	ByArray bool
	// NoTransfers omits transfers (model.JobSpec.IsTransfer). It has no index, so each of them is read.
	NoTransfers bool
}

// Jobs returns the matching jobs, newest first. The device of a job is the one it was placed on, or
// the one it is pinned to. The caller owns the slice.
//
// Each condition has an index by job number, and the search jumps to the next number that all
// indexes contain. The cost therefore depends on the rarest condition, not on the number of jobs.
func (v *View) Jobs(f JobFilter) []*model.Job {
	limit := min(max(f.Limit, 1), MaxListed)
	at := f.Before - 1 // with Before 0 the largest number
	lists := v.lists(&f)
	jobs := sorted.MapTree(v.jobs.tree)
	var rows []*model.Job
	for len(rows) < limit {
		number, ok := common(lists, at)
		if !ok {
			break
		}
		c, _ := jobs.Get(number)
		j := &c.(*cell[model.Job]).row
		listed := f.ByArray && j.InArray() && slices.ContainsFunc(rows, func(row *model.Job) bool { return row.Array == j.Array })
		omitted := f.NoTransfers && j.IsTransfer()
		if !listed && !omitted {
			rows = append(rows, j)
		}
		at = v.NextBefore(f, j) - 1
	}
	return rows
}

// NextBefore returns the JobFilter.Before with which a list continues after a job. With ByArray, it skips the
// other members of the job's array, unless another job is between them (see ArrayMembers).
func (v *View) NextBefore(f JobFilter, last *model.Job) uint64 {
	if !f.ByArray || !last.InArray() {
		return last.Number
	}
	a, rows := v.Array(last.Array), 0
	end := max(a.Number+uint64(a.Size), last.Number+1)
	for state := model.JobQueued; state <= model.JobLost; state++ {
		rows += v.byState.rank(scheduler.Order{At: int64(state), Number: end}) - v.byState.rank(scheduler.Order{At: int64(state), Number: a.Number})
	}
	if rows > a.Total()-a.Pruned.Total() {
		return last.Number
	}
	return a.Number
}

// list returns the largest job number in the list that is at most atMost.
type list func(atMost uint64) (uint64, bool)

// common returns the largest number that all lists contain and that is at most at.
func common(lists []list, at uint64) (uint64, bool) {
	for {
		top := at
		for _, next := range lists {
			number, ok := next(at)
			if !ok {
				return 0, false
			}
			at = number
		}
		if at == top {
			return at, true
		}
	}
}

// lists returns one list for each condition of a filter, or the list of all jobs.
func (v *View) lists(f *JobFilter) []list {
	var lists []list
	if f.State != nil {
		lists = append(lists, numbered(&v.byState, int64(*f.State)))
	}
	if strings.Contains(f.Device, ":") {
		lists = append(lists, v.historyOfGPU(f.Device))
	} else if f.Device != "" {
		lists = append(lists, v.historyOfHost(f.Device))
	}
	if f.Submitter != "" {
		lists = append(lists, v.history(&v.bySubmitter, f.Submitter))
	}
	if f.Name != "" {
		lists = append(lists, v.history(&v.byName, f.Name))
	}
	if f.Hold != 0 {
		lists = append(lists, numbered(&v.byHold, int64(f.Hold)))
	}
	if f.Array != 0 {
		lists = append(lists, v.membersOf(f.Array))
	}
	if lists == nil {
		lists = append(lists, v.allJobs)
	}
	return lists
}

// historyOfGPU returns the list of the jobs on a device, or on any part that it has ever had.
func (v *View) historyOfGPU(id string) list {
	var lists []list
	for parts := 1; parts <= model.MaxParts; parts++ {
		for _, name := range model.PartNames(id, parts) {
			jobs := v.history(&v.byDevice, name)
			if _, exists := jobs(math.MaxUint64); exists {
				lists = append(lists, jobs)
			}
		}
	}
	return union(lists)
}

// historyOfHost returns the list of the jobs on any device that a host has ever had.
func (v *View) historyOfHost(host string) list {
	var lists []list
	x, prefix := &v.byDevice, model.DeviceID(host, "")
	for at := x.rank(namedKey{prefix, firstOrder}); at < x.len(); {
		key, _ := x.tree.GetAt(at)
		if !strings.HasPrefix(key.name, prefix) {
			break
		}
		lists = append(lists, v.history(x, key.name))
		at = x.rank(namedKey{key.name, lastOrder})
	}
	return union(lists)
}

// union returns the list of the jobs that any of the lists contains.
func union(lists []list) list {
	return func(atMost uint64) (largest uint64, ok bool) {
		for _, next := range lists {
			if number, found := next(atMost); found {
				largest, ok = max(largest, number), true
			}
		}
		return largest, ok
	}
}

func (v *View) allJobs(atMost uint64) (number uint64, ok bool) {
	sorted.MapTree(v.jobs.tree).Descend(atMost, func(n uint64, _ any) bool {
		number, ok = n, true
		return false
	})
	return number, ok
}

// numbered returns the list of the jobs with this value in an index.
func numbered(x *index[scheduler.Order], at int64) list {
	return func(atMost uint64) (number uint64, ok bool) {
		sorted.SetTree(x.tree).Descend(scheduler.Order{At: at, Number: atMost}, func(k scheduler.Order) bool {
			number, ok = k.Number, k.At == at
			return false
		})
		return number, ok
	}
}

// named returns the list of the jobs with this name in an index.
func named(x *index[namedKey], name string) list {
	return func(atMost uint64) (number uint64, ok bool) {
		sorted.SetTree(x.tree).Descend(namedKey{name, scheduler.Order{Number: atMost}}, func(k namedKey) bool {
			number, ok = k.Number, k.name == name
			return false
		})
		return number, ok
	}
}
