package fsm

import (
	"slices"

	"rcd/model"
)

// When a job ends, its successors can start competing for devices: the next array member, dependent
// jobs, or the job itself if it is requeued. Successors can be ahead of jobs that are already
// waiting, so a forecast simulates them too. It assumes that every parent succeeds, and does not
// report successors' start times.

// successors holds a forecaster's state for simulating successors. Its maps are never iterated.
type successors struct {
	begun  map[uint64]*model.Job     // the jobs that the forecast has placed
	over   map[model.Dependency]bool // finished parents; Any is false in every key
	opened map[uint64]model.Gates
	arrays map[uint64]*arrayProgress
	added  int
}

// arrayProgress is the state of an array in a forecast.
type arrayProgress struct {
	left    int          // members that have not ended
	atOnce  int          // as in model.Array
	limited []*model.Job // members blocked at GateAtOnce, in order
}

func newSuccessors() successors {
	return successors{
		begun: map[uint64]*model.Job{}, over: map[model.Dependency]bool{},
		opened: map[uint64]model.Gates{}, arrays: map[uint64]*arrayProgress{},
	}
}

// exhausted reports whether successors were omitted because there are too many. Start times
// predicted after that point could be too early.
func (s *successors) exhausted() bool { return s.added > MaxForecast }

// endLease ends r's lease and all jobs that share it.
func (t *forecaster) endLease(r release) {
	t.free(r.lease)
	t.endRun(r.job)
	t.endAttempt(r.job)
	for _, inside := range r.lease.Jobs[1:] {
		t.endAttempt(inside)
	}
}

// endAttempt queues the successors of a job, if it has left its devices on all hosts.
func (t *forecaster) endAttempt(number uint64) {
	j := t.begun[number]
	if j == nil {
		if j = t.v.jobs.get(number); j == nil || t.hasDevices(j) {
			return
		}
		j = t.v.Ranks(j)[0]
	}
	switch {
	case t.jobs[j.Number] != nil: // a preempted job that endRun has already requeued
	case returnsAtEnd(j):
		again := *j
		again.State, again.Devices, again.KillRequested, again.Retrying = model.JobQueued, nil, false, false
		again.Requeues++
		again.QueuedUptimeMS, again.QueueAtMS = t.uptimeMS, t.v.queueKey(t.uptimeMS, j.Priority)
		t.addSuccessor(&again)
	default:
		t.endParent(model.Dependency{Job: j.Number})
		if j.InArray() {
			t.endMember(j.Array)
		}
	}
}

// returnsAtEnd reports whether a job that is not preempted is queued again after its attempt.
func returnsAtEnd(j *model.Job) bool {
	if j.KillRequested {
		return j.KillCause.Returns()
	}
	return j.Requeue && j.Requeues < model.MaxRequeues
}

// hasDevices reports whether any rank of j still holds the lease that it had when the forecast
// began.
func (t *forecaster) hasDevices(j *model.Job) bool {
	return slices.ContainsFunc(t.v.Ranks(j), func(rank *model.Job) bool {
		return rank.State.Active() && len(rank.Devices) > 0 && t.device(rank.Devices[0]).Lease == rank.Lease
	})
}

// endMember records that an array member finished. It unblocks the next member if the concurrency
// limit allows, and the array's dependents once no members remain.
func (t *forecaster) endMember(array uint64) {
	p := t.arrays[array]
	if p == nil {
		p = t.v.progressOf(array)
		t.arrays[array] = p
	}
	p.left--
	if len(p.limited) > 0 && p.left-len(p.limited) < p.atOnce {
		t.open(p.limited[0], model.GateAtOnce)
		p.limited = p.limited[1:]
	}
	if p.left == 0 {
		t.endParent(model.Dependency{Job: array, Array: true})
	}
}

func (v *View) progressOf(array uint64) *arrayProgress {
	s := v.Array(array)
	p := &arrayProgress{left: s.Queued + s.Running, atOnce: s.AtOnce}
	if s.Limited > 0 {
		p.limited = slices.DeleteFunc(v.ArrayMembers(array), func(j *model.Job) bool { return j.Gates&model.GateAtOnce == 0 })
	}
	return p
}

// endParent opens the gate of the children whose last parent has ended.
func (t *forecaster) endParent(parent model.Dependency) {
	if !t.v.dependents.any(parent) {
		return
	}
	t.over[parent] = true
	for _, number := range t.v.dependents.of(parent) {
		children := t.v.children(number)
		if slices.ContainsFunc(children[0].After, t.isPending) {
			continue
		}
		for _, j := range children {
			t.open(j, model.GateAfter)
		}
	}
}

func (t *forecaster) isPending(d model.Dependency) bool {
	verdict, _ := t.v.Verdict(d)
	return verdict == VerdictPending && !t.over[model.Dependency{Job: d.Job, Array: d.Array}]
}

// open opens one of j's gates and queues the job if no others remain. It ignores GateResults,
// assuming that results are stored by then.
func (t *forecaster) open(j *model.Job, gate model.Gates) {
	if j.Rank != 0 || t.opened[j.Number]&gate != 0 {
		return
	}
	t.opened[j.Number] |= gate
	if j.Gates&^t.opened[j.Number]&^model.GateResults == 0 {
		row := *j
		row.Gates = 0
		t.addSuccessor(&row)
	}
}

func (t *forecaster) addSuccessor(j *model.Job) {
	t.added++
	if !t.exhausted() {
		t.trial.add(j)
		t.returned[j.Number] = true
	}
}

// joinRanks merges the simultaneous releases of a multi-node job's ranks, so that their devices
// become free together as in queue_hand_over.go.
func (v *View) joinRanks(ends releases) (joined releases) {
	at := map[release]int{} // the index in joined, by the time and the first rank; never iterated
	for _, end := range ends {
		j := v.jobs.get(end.job)
		if v.meta.Feature < levelQueue || j == nil || j.Hosts <= 1 || j.Preemptible {
			joined = append(joined, end)
			continue
		}
		key := release{atMS: end.atMS, job: j.FirstRank()}
		i, found := at[key]
		if !found {
			at[key], joined = len(joined), append(joined, end)
			continue
		}
		all := *joined[i].lease
		all.Devices = slices.Concat(all.Devices, end.lease.Devices)
		joined[i].lease = &all
	}
	return joined
}
