package fsm

import (
	"bytes"
	"slices"
	"sort"

	"rcd/internal/codec"
	"rcd/internal/sorted"
	"rcd/model"
	"rcd/scheduler"
)

// In memory, the members of a templated array are complete job rows that share the template's
// strings, slices and maps. Digests and snapshots omit the shared fields from each member.

// Array returns the array whose first job has this number, or nil. Its cost does not depend on the size
// of the array. The caller owns the summary, but not the rows in it.
func (v *View) Array(number uint64) *model.ArraySummary {
	own, ok := v.tallies.all.Get(number)
	if !ok {
		return nil
	}
	s := &model.ArraySummary{Array: model.Array{Number: number, Size: own.Total()}, Limited: own.limited}
	if row := v.arrays.get(number); row != nil {
		s.Array = *row
	}
	s.ArrayCounts = own.Plus(s.Pruned, 1)
	sorted.MapTree(v.jobs.tree).Ascend(number, func(_ uint64, c any) bool {
		s.First = &c.(*cell[model.Job]).row
		return s.First.Array != number // see ArrayMembers
	})
	return s
}

// Arrays returns the arrays that have not ended, by number. The caller owns the slice.
func (v *View) Arrays() []*model.ArraySummary {
	var all []*model.ArraySummary
	for number := range v.tallies.open.Scan {
		all = append(all, v.Array(number))
	}
	return all
}

// ArrayMembers returns an array's unpruned members, sorted by number. The caller owns the slice.
//
// The array's number range can contain a non-member: a job that a restore deleted and that was
// later adopted from its host. Code that scans the range must therefore check Job.Array.
func (v *View) ArrayMembers(number uint64) []*model.Job {
	own, ok := v.tallies.all.Get(number)
	if !ok {
		return nil
	}
	rows := make([]*model.Job, 0, own.Total())
	for _, j := range v.jobs.from(number) {
		if j.Array == number {
			rows = append(rows, j)
		}
		if len(rows) == own.Total() {
			break
		}
	}
	return rows
}

// membersOf returns the list of the members of an array.
func (v *View) membersOf(array uint64) list {
	members := v.ArrayMembers(array)
	return func(atMost uint64) (uint64, bool) {
		n := sort.Search(len(members), func(i int) bool { return members[i].Number > atMost })
		if n == 0 {
			return 0, false
		}
		return members[n-1].Number, true
	}
}

// tally counts an array's unpruned members by state.
type tally struct {
	model.ArrayCounts
	gated     int // at any gate
	limited   int // at GateAtOnce
	uploading int // finished, with results still uploading
}

// plus returns the tally with another added, or subtracted if sign is -1.
func (t tally) plus(o tally, sign int) tally {
	return tally{t.Plus(o.ArrayCounts, sign), t.gated + sign*o.gated, t.limited + sign*o.limited, t.uploading + sign*o.uploading}
}

func tallyOf(j *model.Job) (t tally) {
	if j == nil || !j.InArray() {
		return t
	}
	t.ArrayCounts = j.Tally()
	if j.Gated() {
		t.gated = 1
	}
	if j.Gates&model.GateAtOnce != 0 {
		t.limited = 1
	}
	if j.State.Terminal() && j.Uploading() {
		t.uploading = 1
	}
	return t
}

// tallies indexes member counts by array number. Arrays without member rows are omitted.
type tallies struct {
	all  sorted.Map[uint64, tally]
	open sorted.Map[uint64, struct{}] // unfinished arrays
}

func (x *tallies) clear() {
	*x = tallies{sorted.NewMap[uint64, tally](treeDegree), sorted.NewMap[uint64, struct{}](treeDegree)}
}

func (x *tallies) fork() { x.all, x.open = x.all.Clone(), x.open.Clone() }

func (x *tallies) equal(other keys) bool {
	o := other.(*tallies)
	return slices.Equal(x.all.Keys(), o.all.Keys()) && slices.Equal(x.all.Values(), o.all.Values()) && slices.Equal(x.open.Keys(), o.open.Keys())
}

// indexMember updates the tally of an array. old is nil for a new row, now for a deleted one.
func (v *View) indexMember(old, now *model.Job) {
	less, more := tallyOf(old), tallyOf(now)
	if less == more {
		return
	}
	j := now
	if j == nil {
		j = old
	}
	was, _ := v.tallies.all.Get(j.Array)
	is := was.plus(more, 1).plus(less, -1)
	if is.Total() == 0 {
		v.tallies.all.Delete(j.Array)
	} else {
		v.tallies.all.Set(j.Array, is)
	}
	switch {
	case was.Ended() && !is.Ended():
		v.tallies.open.Set(j.Array, struct{}{})
	case !was.Ended() && is.Ended():
		v.tallies.open.Delete(j.Array)
	}
	if j.Template != nil {
		v.indexTemplate(j, was, is)
	}
}

// indexTemplate updates the indexes that count a templated array once instead of per member:
// history, bundle, selector and template memory. was and is are the old and new tallies.
func (v *View) indexTemplate(j *model.Job, was, is tally) {
	if sign := begins(was.Total() > 0, is.Total() > 0); sign != 0 {
		v.indexHistory(j, sign)
	}
	if sign := begins(!was.Ended(), !is.Ended()); sign != 0 && j.Bundle != nil {
		key := namedKey{bundleName(j), scheduler.Order{Number: j.Array}}
		if sign > 0 {
			v.bundles.add(key)
		} else {
			v.bundles.drop(key)
		}
	}
	if sign := begins(was.Queued > 0, is.Queued > 0); sign != 0 {
		if key := selectorKey(j); key != "" && countKey(v.held.selectors, key, sign) {
			v.held.add(j.Submitter, amounts{heldSelectors: 1}, sign)
		}
	}
	if sign := begins(was.gated > 0, is.gated > 0); sign != 0 && selectorKey(j) != "" {
		countKey(v.held.gated, targetKey(j), sign)
	}
	if from, to := was.templateCounts(), is.templateCounts(); from != to {
		v.countTemplate(j.Template, from, -1)
		v.countTemplate(j.Template, to, 1)
	}
}

// begins returns 1 if a condition has become true, -1 if it has become false, and otherwise 0.
func begins(was, is bool) int64 {
	switch {
	case was == is:
		return 0
	case is:
		return 1
	}
	return -1
}

// firstUnended returns the first unfinished job numbered from or higher. Such a job must exist.
func (v *View) firstUnended(from uint64) *model.Job {
	first := v.meta.LastJob
	for _, state := range []model.JobState{model.JobQueued, model.JobAssigned, model.JobRunning} {
		sorted.SetTree(v.byState.tree).Ascend(scheduler.Order{At: int64(state), Number: from}, func(k scheduler.Order) bool {
			if k.At == int64(state) {
				first = min(first, k.Number)
			}
			return false
		})
	}
	return v.jobs.get(first)
}

// templateCounts returns the resource to which the template's memory is charged: queued bytes while
// any member is queued, and finished bytes once the array has ended. Otherwise it returns the
// sentinel resources, meaning no charge.
func (t tally) templateCounts() resource {
	switch {
	case t.Queued > 0:
		return heldQueuedBytes
	case t.Ended() && t.Total() > 0:
		return heldFinishedBytes
	}
	return resources
}

// countTemplate adds the memory of a template to a resource, or subtracts it if sign is -1.
func (v *View) countTemplate(template *model.Template, r resource, sign int64) {
	if r == resources {
		return
	}
	var by amounts
	by[r] = templateBytes(template)
	v.queuedBytes += sign * by[heldQueuedBytes]
	v.finishedBytes += sign * by[heldFinishedBytes]
	v.held.add(template.Spec.Submitter, by, sign)
}

// templateBytes is the approximate memory that the members of an array share.
func templateBytes(template *model.Template) int64 {
	n := jobBytes(&model.Job{JobSpec: template.Spec})
	for _, axis := range template.Each {
		n += int64(2*argBytes + len(axis.Name))
		for _, value := range axis.Values {
			n += int64(argBytes + len(value))
		}
	}
	return n
}

// withOwn returns s with the fields that can vary between array members copied from member.
func withOwn(s model.JobSpec, member *model.JobSpec) model.JobSpec {
	s.MaxRuntimeS, s.IdleTimeoutS, s.StartWithinMS = member.MaxRuntimeS, member.IdleTimeoutS, member.StartWithinMS
	s.Count, s.Hold, s.NoResults = member.Count, member.Hold, member.NoResults
	s.Resume = member.Resume
	s.VolumeSubdir = member.VolumeSubdir
	return s
}

// storedJob returns a job as it is encoded in digests and snapshots, without its template's fields.
// The result may point to scratch.
func storedJob(j, scratch *model.Job) *model.Job {
	if j.Template == nil {
		return j
	}
	*scratch = *j
	scratch.JobSpec, scratch.Identity = withOwn(model.JobSpec{}, &j.JobSpec), ""
	return scratch
}

// link fills in the fields that a member shares with its array. It is the inverse of storedJob.
func link(j *model.Job, a *model.Array) {
	if a != nil && a.Template != nil {
		j.JobSpec, j.Identity, j.Template = withOwn(a.Template.Spec, &j.JobSpec), a.Identity, a.Template
	}
}

// linkMembers restores the template fields of array members that were read from a snapshot.
func (v *View) linkMembers() {
	for number, a := range v.arrays.scan {
		for _, j := range v.jobs.from(number) {
			if j.Number >= number+uint64(a.Size) {
				break
			}
			if j.Array == number { // see ArrayMembers
				link(j, a)
			}
		}
	}
}

// deleteJob deletes a job without updating the scheduler. A finished member's outcome is added to
// Array.Pruned, and the array row is deleted with its last member.
func (t *txn) deleteJob(number uint64) {
	j := t.mustJob(number)
	if j.InArray() && (j.Template != nil || t.meta.Feature >= levelArrays) {
		switch s := t.Array(j.Array); {
		case s.Total()-s.Pruned.Total() == 1:
			t.arrays.remove(s.Number)
		case j.State.Terminal():
			s.Pruned = s.Pruned.Plus(j.Tally(), 1)
			fallthrough
		default:
			t.arrays.put(s.Array)
		}
	}
	t.indexJob(t.jobs.remove(number), nil)
	t.noteWork(j, nil)
}

// hidesSuccess reports whether a pruned member must not be restored from a backup. A waiting job
// assumes that the pruned array met its dependency. Restoring the array from a backup taken before
// it finished would bring back only some outcomes and contradict that assumption.
func (t *txn) hidesSuccess(backup *View, j *model.Job) bool {
	return j.InArray() && t.dependents.any(model.Dependency{Job: j.Array, Array: true}) && t.Array(j.Array) == nil && !backup.Array(j.Array).Ended()
}

// restoreMember updates or recreates the array row for a pruned member that is restored from a
// backup, and links the member to that row.
func (t *txn) restoreMember(backup *View, j *model.Job) {
	if !j.InArray() {
		return
	}
	row := t.arrays.get(j.Array)
	if row == nil {
		if j.Template == nil && (t.meta.Feature < levelArrays || t.Array(j.Array) != nil) {
			return // a batch needs no array row while its members give its size
		}
		// The whole array was pruned. Members that ended after the backup have unknown outcomes.
		s := backup.Array(j.Array)
		s.Pruned = model.ArrayCounts{Succeeded: s.Succeeded, Failed: s.Failed, Cancelled: s.Cancelled, Started: s.Started, CutShort: s.CutShort}
		row = &s.Array
	}
	array := *row
	if less := array.Pruned.Plus(j.Tally(), -1); min(less.Succeeded, less.Failed, less.Cancelled, less.Started, less.CutShort) >= 0 {
		array.Pruned = less
	} else if t.Array(j.Array).Total() >= array.Size { // an older version pruned it uncounted
		array.Size++
	}
	now, _ := t.arrays.put(array)
	link(j, now)
}

// array verifies the row of an array against its tally.
func (c *checker) array(a *model.Array) {
	s := c.v.Array(a.Number)
	switch {
	case s == nil:
		c.found("array %d has no members", a.Number)
	case s.Total() > a.Size || !a.Pruned.Ended() || s.First.Template != a.Template:
		c.found("array %d of size %d has the members %+v, or not their template", a.Number, a.Size, s.ArrayCounts)
	case s.Limited > 0 && (a.AtOnce == 0 || s.Queued+s.Running-s.Limited < a.AtOnce):
		c.found("array %d holds back members and has fewer than %d others", a.Number, a.AtOnce)
	case s.Queued > 0 && (a.Stopped != "" || (a.MaxFails > 0 && s.Failed >= a.MaxFails)):
		c.found("array %d is stopped and has queued members", a.Number)
	case a.Template != nil:
		c.secrets("array", a.Number, &a.Template.Spec, s.Ended())
	}
}

// member verifies that a job matches its array's template and survives a snapshot unchanged.
func (c *checker) member(j *model.Job) {
	a, restored := c.v.arrays.get(j.Array), *storedJob(j, new(model.Job))
	link(&restored, a)
	switch {
	case restored.Template != nil && (a == nil || a.Template != j.Template || j.Number < a.Number || j.Number >= a.Number+uint64(a.Size)):
		c.found("job %d is no member of array %d, or has another template", j.Number, j.Array)
	case j.Template != nil && !bytes.Equal(codec.MustMarshal(j), codec.MustMarshal(&restored)):
		c.found("job %d differs from the template of its array", j.Number)
	case j.Template == nil && (j.Combination != 0 || j.Gates&model.GateAtOnce != 0):
		c.found("job %d has a combination or a limit, and no template", j.Number)
	}
}
