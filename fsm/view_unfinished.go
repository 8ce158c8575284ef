package fsm

import (
	"cmp"
	"iter"
	"math"
	"slices"

	"rcd/model"
	"rcd/scheduler"
)

// UnfinishedFilter selects jobs by exact matches. Empty fields match all jobs.
type UnfinishedFilter struct {
	Submitter string
	Name      string
	Numbers   []uint64
}

func (f *UnfinishedFilter) all() bool {
	return f.Submitter == "" && f.Name == "" && len(f.Numbers) == 0
}

func (f *UnfinishedFilter) matches(j *model.Job) bool {
	return (f.Submitter == "" || j.Submitter == f.Submitter) && (f.Name == "" || j.Name == f.Name)
}

// Selects reports whether a job passes the filter, regardless of its state.
func (f *UnfinishedFilter) Selects(j *model.Job) bool {
	return f.matches(j) && (len(f.Numbers) == 0 || slices.Contains(f.Numbers, j.Number))
}

// Listed is an unfinished job with its position in the unfiltered queue.
type Listed struct {
	Job *model.Job
	// Place is the 1-based position among the jobs in View.Queued that are pinned to the same
	// devices, or likewise unpinned. It is 0 for jobs outside View.Queued.
	Place int
	// Position is the 1-based position in View.AllQueued, or 0 for a placed job.
	Position int
}

// Unfinished yields the matching jobs from Active, followed by those from AllQueued. Filters use
// the indexes, but computing positions scans the queue's keys up to the last match.
func (v *View) Unfinished(f UnfinishedFilter) iter.Seq[Listed] {
	return func(yield func(Listed) bool) {
		var active, queued []*model.Job
		if f.all() {
			active = v.Active()
		} else {
			active = append(v.matching(&f, model.JobAssigned), v.matching(&f, model.JobRunning)...)
			slices.SortFunc(active, newestFirst)
			queued = v.matching(&f, model.JobQueued)
		}
		for _, j := range active {
			if !yield(Listed{Job: j}) {
				return
			}
		}
		if f.all() {
			v.listQueue(yield)
		} else {
			v.listAmongQueue(queued, yield)
		}
	}
}

func newestFirst(a, b *model.Job) int { return cmp.Compare(b.Number, a.Number) }

// matching returns the jobs in a state that pass a filter, in any order.
func (v *View) matching(f *UnfinishedFilter, state model.JobState) (rows []*model.Job) {
	add := func(j *model.Job) {
		if j != nil && j.State == state && f.matches(j) {
			rows = append(rows, j)
		}
	}
	if len(f.Numbers) > 0 {
		for _, number := range slices.Compact(slices.Sorted(slices.Values(f.Numbers))) {
			add(v.jobs.get(number))
		}
		return rows
	}
	lists := v.lists(&JobFilter{State: &state, Submitter: f.Submitter, Name: f.Name})
	for at := uint64(math.MaxUint64); ; {
		last, ok := common(lists, at)
		if !ok {
			return rows
		}
		first := last
		if j := v.jobs.get(last); j.InArray() && state == model.JobQueued {
			first = j.Array // members are numbered consecutively, so one scan finds them all
		}
		for number, j := range v.jobs.from(first) {
			if number > last {
				break
			}
			add(j)
		}
		at = first - 1
	}
}

// listQueue yields all jobs of AllQueued.
func (v *View) listQueue(yield func(Listed) bool) {
	for number, at := range v.places {
		at.Job = v.jobs.get(number)
		if !yield(at) {
			return
		}
	}
	position := v.queueLen()
	for j := range v.Gated() {
		if position++; !yield(Listed{Job: j, Position: position}) {
			return
		}
	}
}

// listAmongQueue yields the given jobs in AllQueued order, skipping any that AllQueued omits.
func (v *View) listAmongQueue(jobs []*model.Job, yield func(Listed) bool) {
	sought := make(map[uint64]*model.Job, len(jobs)) // never iterated
	var gated []Listed
	for _, j := range jobs {
		if j.InQueue() {
			sought[j.Number] = j
		} else if j.Gated() {
			gated = append(gated, Listed{Job: j, Position: v.queueLen() + v.gated.rank(scheduler.OrderOf(j)) + 1})
		}
	}
	if left := len(sought); left > 0 {
		for number, at := range v.places {
			if at.Job = sought[number]; at.Job == nil {
				continue
			}
			if !yield(at) {
				return
			}
			if left--; left == 0 {
				break
			}
		}
	}
	slices.SortFunc(gated, func(a, b Listed) int { return a.Position - b.Position })
	for _, at := range gated {
		if !yield(at) {
			return
		}
	}
}

// places yields the number, Place and Position of each job in Queued, leaving Listed.Job nil.
func (v *View) places(yield func(uint64, Listed) bool) {
	position, unpinned := 0, 0
	pinned := map[string]int{} // never iterated
	next := func(number uint64, devices string) bool {
		position++
		if devices == "" {
			unpinned++
			return yield(number, Listed{Place: unpinned, Position: position})
		}
		pinned[devices]++
		return yield(number, Listed{Place: pinned[devices], Position: position})
	}
	switch {
	case v.settings.FairTurns:
		for k := range v.keysInTurns {
			if !k.pinned {
				k.target = ""
			}
			if !next(k.order.Number, k.target) {
				return
			}
		}
	case v.pinned.len() == 0:
		v.queue.tree.Scan(func(o scheduler.Order) bool { return next(o.Number, "") })
	default:
		v.queue.tree.Scan(func(o scheduler.Order) bool { return next(o.Number, v.jobs.get(o.Number).Pinned) })
	}
}
