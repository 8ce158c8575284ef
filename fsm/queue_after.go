package fsm

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/defect"
	"rcd/internal/sorted"
	"rcd/internal/text/steps"
	"rcd/model"
	"rcd/scheduler"
)

// A job with dependencies (a child) waits at GateAfter for its parents. The command that ends a
// parent also unblocks or cancels its children. A waiting child therefore needs no record of
// finished parents: any pruned parent must have met its condition. Parents are submitted before
// their children, so cycles are impossible.

// Verdict is the state of a dependency.
type Verdict uint8

// The verdicts.
const (
	VerdictUnknown Verdict = iota // the parent never existed, or was deleted
	VerdictPending                // the parent has not finished
	VerdictMet                    // the child can start
	VerdictUnmet                  // the child can never start
)

// Verdict returns the state of a dependency. For VerdictUnmet, it also returns the reason.
func (v *View) Verdict(d model.Dependency) (Verdict, string) {
	if d.Array {
		return v.arrayVerdict(d)
	}
	ranks := v.parentRanks(d.Job)
	if len(ranks) == 0 {
		return VerdictUnknown, ""
	}
	verdict := VerdictMet
	for _, j := range ranks {
		switch {
		case !j.State.Terminal():
			verdict = VerdictPending
		case j.State != model.JobSucceeded && !d.Any: // the other ranks are being killed
			return VerdictUnmet, d.ID() + " " + failureOf(j)
		}
	}
	// A parent that was canceled before it started does not satisfy even --after-any.
	if verdict == VerdictMet && !slices.ContainsFunc(ranks, func(j *model.Job) bool { return !j.CancelledUnstarted() }) {
		return VerdictUnmet, d.ID() + " " + failureOf(ranks[0])
	}
	return verdict, ""
}

func (v *View) arrayVerdict(d model.Dependency) (Verdict, string) {
	switch a := v.Array(d.Job); {
	case a == nil:
		return VerdictUnknown, ""
	case !a.Ended():
		return VerdictPending, ""
	case a.Started == 0:
		return VerdictUnmet, d.ID() + " " + wasCancelled
	case !d.Any && !a.AllSucceeded():
		return VerdictUnmet, fmt.Sprintf("%d of %d jobs of %s have not succeeded", a.Size-a.Succeeded, a.Size, d.ID())
	}
	return VerdictMet, ""
}

// parentRanks returns a job's remaining ranks, even if the rank with this number has been pruned.
func (v *View) parentRanks(number uint64) []*model.Job {
	for _, j := range v.jobs.from(number) {
		otherRank := j.Hosts > 1 && j.Array == number
		if j.Number == number || otherRank {
			return v.Ranks(j)
		}
		break
	}
	return nil
}

const wasCancelled = "was cancelled before its start"

// failureOf describes how a parent ended. It omits the parent's own reason, which would make the
// message grow at each step of a dependency chain.
func failureOf(j *model.Job) string {
	switch end := j.EndCode(); {
	case j.CancelledUnstarted():
		return wasCancelled
	case end == model.EndExited && j.ExitCode != nil:
		return fmt.Sprintf("failed with exit code %d", *j.ExitCode)
	case end == model.EndTimedOut:
		return "reached its time limit"
	case end == model.EndOutOfMemory:
		return "ran out of memory"
	case j.State == model.JobFailed:
		return "failed"
	}
	return "was " + j.State.String()
}

// ResolveAfter normalizes dependencies for storage: sorted, deduplicated, and referring to
// multi-node jobs by rank 0. It returns a rejection if a dependency is invalid.
func (v *View) ResolveAfter(after []model.Dependency) ([]model.Dependency, command.Result) {
	resolved, a := v.resolveAfter(after)
	return resolved, a.Result
}

func (v *View) resolveAfter(after []model.Dependency) ([]model.Dependency, outcome) {
	after = slices.Clone(after)
	for i, d := range after {
		if a := v.checkParent(d); a.Code != command.OK {
			return nil, a
		}
		if !d.Array {
			after[i].Job = v.Ranks(v.jobs.get(d.Job))[0].Number
		}
	}
	slices.SortFunc(after, compareParents)
	// For a repeated parent, the stricter condition sorts first and is the one retained.
	return slices.CompactFunc(after, func(a, b model.Dependency) bool { return parentKey(a) == parentKey(b) }), outcome{}
}

func compareParents(a, b model.Dependency) int {
	return cmp.Or(cmp.Compare(a.Job, b.Job), compareBool(a.Array, b.Array), compareBool(a.Any, b.Any))
}

func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

func (v *View) checkParent(d model.Dependency) outcome {
	j := v.jobs.get(d.Job)
	switch {
	case d.Array && v.Array(d.Job) != nil:
	case d.Array && j != nil && !j.InArray():
		return reject(command.NotFound, "cannot wait for %s: no such array; for the job, use %s", d.ID(), j.ID()).with(steps.ShowJob(j.ID()))
	case d.Array && j != nil && j.Array != j.Number:
		return reject(command.NotFound, "cannot wait for %s: no such array; %s is a job of %s", d.ID(), j.ID(), model.ArrayID(j.Array)).
			with(steps.ListMembers(model.ArrayID(j.Array)))
	case d.Job > v.meta.LastJob || d.Job == 0:
		return missingParent(d, "no such job or array", "; see: rc jobs")
	case d.Array || j == nil || len(v.Ranks(j)) < int(j.Hosts):
		return missingParent(d, "it has left the history, so its result is not known; omit it", ", or see: rc jobs")
	case j.Kind == model.KindCopy:
		return reject(command.BadRequest, "cannot wait for %s, which is a copy of files; name a job or an array", d.ID())
	case j.Kind == model.KindHold && !d.Any:
		return reject(command.BadRequest, "%s is a hold, which never succeeds; wait for its end with --after-any", d.ID())
	}
	return outcome{}
}

// missingParent rejects a dependency that has no row. A service that cannot restart stores the
// rejection, followed by storedAdvice, so replaying a Raft log needs both texts unchanged.
func missingParent(d model.Dependency, cause, storedAdvice string) outcome {
	a := reject(command.NotFound, "cannot wait for %s: %s", d.ID(), cause).with(steps.ListJobs)
	a.reason = a.Message + storedAdvice
	return a
}

// acceptAfter replaces the dependencies of a submitted job by their stored form, or rejects them.
// If a parent has already failed, the job is cancelled after the command.
func (t *txn) acceptAfter(s *model.JobSpec) outcome {
	if len(s.After) == 0 {
		return outcome{}
	}
	after, rejection := t.resolveAfter(s.After)
	if rejection.Code != command.OK {
		return rejection
	}
	s.After = after
	for _, d := range after {
		if verdict, _ := t.Verdict(d); verdict == VerdictUnmet {
			t.endedParents = append(t.endedParents, d)
			break
		}
	}
	return outcome{}
}

// verdictOfAll combines the verdicts of a job's dependencies. Pruned parents count as met, so the
// result is never VerdictUnknown.
func (v *View) verdictOfAll(after []model.Dependency) (all Verdict, reason string) {
	all = VerdictMet
	for _, d := range after {
		switch verdict, reason := v.Verdict(d); verdict {
		case VerdictUnmet:
			return verdict, reason
		case VerdictPending:
			all = verdict
		}
	}
	return all, ""
}

// afterGate returns GateAfter unless all dependencies are met.
func (v *View) afterGate(after []model.Dependency) model.Gates {
	if verdict, _ := v.verdictOfAll(after); verdict != VerdictMet && !defect.After {
		return model.GateAfter
	}
	return 0
}

// asParents returns the dependencies that can refer to j: the job itself and, for an array member,
// its array.
func asParents(j *model.Job) []model.Dependency {
	parents := []model.Dependency{{Job: j.Number}}
	if j.Hosts > 1 {
		parents[0].Job = j.Array
	} else if j.InArray() {
		parents = append(parents, model.Dependency{Job: j.Array, Array: true})
	}
	return parents
}

// noteEnd queues a finished job and its array for settleAfter, if other jobs depend on them.
func (t *txn) noteEnd(j *model.Job) {
	for _, d := range asParents(j) {
		// Avoid listing an array repeatedly when its members end together.
		repeated := len(t.endedParents) > 0 && t.endedParents[len(t.endedParents)-1] == d
		if !repeated && t.dependents.any(d) {
			t.endedParents = append(t.endedParents, d)
		}
	}
}

// settleAfter unblocks or cancels the children of finished parents, recursively. It must run after
// retryAll, because a retried parent has not finished.
func (t *txn) settleAfter() {
	for len(t.endedParents) > 0 {
		parent := t.endedParents[0]
		t.endedParents = t.endedParents[1:]
		if verdict, _ := t.Verdict(parent); verdict == VerdictPending {
			continue
		}
		for _, number := range t.dependents.of(parent) {
			t.settleChildren(t.children(number))
		}
	}
}

// children returns the jobs at GateAfter that an entry in dependents represents: a single job, or
// an array's members. The result is never empty.
func (v *View) children(number uint64) []*model.Job {
	if j := v.jobs.get(number); j != nil && j.Template == nil {
		return []*model.Job{j}
	}
	return slices.DeleteFunc(v.ArrayMembers(number), func(j *model.Job) bool { return j.Gates&model.GateAfter == 0 })
}

// settleChildren cancels or releases jobs with the same dependencies, unless they must still wait.
func (t *txn) settleChildren(children []*model.Job) {
	first := children[0]
	verdict, reason := t.verdictOfAll(first.After)
	if verdict == VerdictUnmet && first.Template != nil {
		array := *must(t.arrays.get(first.Array), "a member has its array")
		array.Stopped = cmp.Or(array.Stopped, reason)
		t.arrays.put(array)
		// Cancel every queued member, because one that was adopted and then retried is not at the
		// gate.
		children = slices.DeleteFunc(t.ArrayMembers(first.Array), func(j *model.Job) bool { return j.State != model.JobQueued })
	}
	for _, j := range children {
		switch verdict {
		case VerdictUnmet:
			t.endJob(j, ending{end: model.EndDependency, reason: reason, origin: model.OriginUser})
		case VerdictMet:
			t.openGate(j, model.GateAfter)
		}
	}
}

// namedParents is the maximum number of parents listed in a wait reason.
const namedParents = 3

// afterReason explains which parents a job at GateAfter is waiting for.
func (v *View) afterReason(j *model.Job) WaitReason {
	var pending []string
	verb := "succeed"
	for _, d := range j.After {
		switch verdict, reason := v.Verdict(d); verdict {
		case VerdictUnmet: // possible only for a hypothetical job
			return WaitReason{Code: WaitAfter, Message: "it would be cancelled, because " + reason}
		case VerdictPending:
			pending = append(pending, d.ID())
			if d.Any {
				verb = "end"
			}
		}
	}
	if more := len(pending) - namedParents; more > 0 {
		pending = append(pending[:namedParents], fmt.Sprintf("%d more", more))
	}
	if last := len(pending) - 1; last > 0 {
		pending = []string{strings.Join(pending[:last], ", "), pending[last]}
	}
	return WaitReason{Code: WaitAfter, Message: "waiting for " + strings.Join(pending, " and ") + " to " + verb}
}

// dependents indexes jobs by their parents or result sources. Array members that share a template
// also share one entry, identified by the array's number.
type dependents struct {
	byParent index[scheduler.Order]    // parentKey, and the number of the entry
	jobs     sorted.Map[uint64, int64] // how many jobs each entry stands for
}

func (x *dependents) clear() {
	x.byParent.clear()
	x.jobs = sorted.NewMap[uint64, int64](treeDegree)
}

func (x *dependents) fork() {
	x.byParent.fork()
	x.jobs = x.jobs.Clone()
}

func (x *dependents) equal(other keys) bool {
	o := other.(*dependents)
	return x.byParent.equal(&o.byParent) && slices.Equal(x.jobs.Keys(), o.jobs.Keys()) && slices.Equal(x.jobs.Values(), o.jobs.Values())
}

// parentKey returns a parent's index key. Arrays use negative keys to distinguish them from jobs
// with the same number.
func parentKey(d model.Dependency) int64 {
	if d.Array {
		return ^int64(d.Job & math.MaxInt64)
	}
	return int64(d.Job & math.MaxInt64)
}

// awaitedParents returns the parents of a job at GateAfter.
func awaitedParents(j *model.Job) []model.Dependency {
	if j == nil || !j.Gated() || j.Gates&model.GateAfter == 0 {
		return nil
	}
	return j.After
}

func sharesParents(j *model.Job) bool { return j.Template != nil }

// move updates the index after a job changes. old is nil for a new job, and now is nil for a
// deleted one. parentsOf must return nil for jobs that should not be indexed, and otherwise a list
// that never changes for that job. shared reports whether all members of the job's array have the
// same list.
func (x *dependents) move(old, now *model.Job, parentsOf func(*model.Job) []model.Dependency, shared func(*model.Job) bool) {
	switch was, is := parentsOf(old), parentsOf(now); {
	case was != nil && is == nil:
		x.count(old, shared(old), was, -1, x.byParent.drop)
	case is != nil && was == nil:
		x.count(now, shared(now), is, 1, x.byParent.add)
	}
}

// count adds sign to the entry of a job. If that creates or deletes the entry, it calls change for
// each parent.
func (x *dependents) count(j *model.Job, shared bool, parents []model.Dependency, sign int64, change func(scheduler.Order)) {
	number := j.Number
	if shared {
		number = j.Array
	}
	if countKey(x.jobs, number, sign) {
		for _, d := range parents {
			change(scheduler.Order{At: parentKey(d), Number: number})
		}
	}
}

// any reports whether any job depends on parent.
func (x *dependents) any(parent model.Dependency) (found bool) {
	sorted.SetTree(x.byParent.tree).Ascend(scheduler.Order{At: parentKey(parent)}, func(k scheduler.Order) bool {
		found = k.At == parentKey(parent)
		return false
	})
	return found
}

// of returns the entries that wait for a parent, by number.
func (x *dependents) of(parent model.Dependency) (numbers []uint64) {
	sorted.SetTree(x.byParent.tree).Ascend(scheduler.Order{At: parentKey(parent)}, func(k scheduler.Order) bool {
		if k.At == parentKey(parent) {
			numbers = append(numbers, k.Number)
		}
		return k.At == parentKey(parent)
	})
	return numbers
}

// after verifies that a job at GateAfter still has pending dependencies and no failed ones. The
// converse need not hold: after state is lost, running jobs are adopted regardless of their
// parents' recorded state.
func (c *checker) after(j *model.Job) {
	arrayChecked := j.Template != nil && c.checkedArray == j.Array
	if j.Gates&model.GateAfter == 0 || arrayChecked {
		return
	}
	if j.Template != nil {
		c.checkedArray = j.Array
	}
	if verdict, _ := c.v.verdictOfAll(j.After); verdict != VerdictPending {
		c.found("job %d waits for its parents, although they have ended", j.Number)
	}
	if slices.ContainsFunc(j.After, func(d model.Dependency) bool { return d.Job >= j.Number }) {
		c.found("job %d waits for a parent that is not older", j.Number)
	}
}
