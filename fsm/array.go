package fsm

import (
	"errors"
	"fmt"
	"slices"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/scheduler"
)

// arrayEnqueue atomically queues one job for each combination of parameter values. The shared
// specification is validated only once.
func (t *txn) arrayEnqueue(b *command.JobEnqueue, identity string) outcome {
	if len(b.Jobs) != 1 {
		return reject(command.BadRequest, "an array with values has one job, and this request has %d; submit them separately", len(b.Jobs))
	}
	template := &model.Template{Spec: b.Jobs[0], Each: b.Each}
	selectMemberHosts(&template.Spec, b.Resumes)
	size, a := t.checkTemplate(template, b.Only, identity)
	if a.Code != command.OK {
		return a
	}
	if a := t.acceptResumes(&template.Spec, b.Resumes, size, identity); a.Code != command.OK {
		return a
	}
	row := t.newJob(&template.Spec, identity)
	row.Array, row.Template = t.meta.LastJob+1, template
	row.Repeats = b.Again
	array := model.Array{
		Number: row.Array, Size: size, Template: template, Identity: identity,
		AtOnce: int(min(b.AtOnce, model.MaxMembers)), MaxFails: int(min(b.MaxFails, model.MaxMembers)),
	}
	if a := t.admitToQueue([]model.Job{row}, int64(size), int64(size)*jobBytes(&row)+templateBytes(template)); a.Code != command.OK {
		return a
	}
	t.readSources(&template.Spec)
	t.arrays.put(array)
	t.events = slices.Grow(t.events, size)
	for i := range size {
		t.meta.LastJob++
		row.Number, row.Combination = t.meta.LastJob, uint32(i)
		if len(b.Only) > 0 {
			row.Combination = b.Only[i]
		}
		if len(b.Resumes) > 0 {
			row.Resume, row.KeepsAll = b.Resumes[i], t.meta.Feature >= command.LevelServed
			t.readSources(&model.JobSpec{Resume: row.Resume})
		}
		row.VolumeSubdir = t.volumeSubdir(&row)
		// row is reused, so the gate also applies to all later members.
		if array.AtOnce > 0 && i == array.AtOnce {
			row.Gates |= model.GateAtOnce
		}
		t.emit(command.Event{Kind: command.EventJobQueued, Job: row.Number})
		t.putJob(row)
	}
	return outcome{array: array.Number}
}

// selectMemberHosts calls model.JobSpec.SelectHosts on an array template. If the members resume
// earlier jobs, it sets Resume temporarily so that host selection accounts for that.
func selectMemberHosts(s *model.JobSpec, resumes []uint64) {
	if len(resumes) > 0 && s.Resume == 0 {
		s.Resume = resumes[0]
		defer func() { s.Resume = 0 }()
	}
	s.SelectHosts()
}

// checkTemplate validates an array template and returns the member count, or a rejection.
func (t *txn) checkTemplate(template *model.Template, only []uint32, identity string) (int, outcome) {
	size, err := template.ValidateOptions()
	switch {
	case errors.Is(err, model.ErrArraySize):
		return 0, reject(command.ArrayTooLarge, "%s", err)
	case err != nil:
		return 0, reject(command.BadRequest, "%s", err)
	}
	for i, index := range only {
		outOfOrder := i > 0 && index <= only[i-1]
		if int(index) >= size || outOfOrder {
			return 0, reject(command.BadRequest, "the indexes of the combinations must ascend, from 0 to at most %d", size-1)
		}
	}
	if _, env := template.LargestBytes(); env > t.settings.MaxEnvBytes {
		return 0, reject(command.EnvTooLarge, "with its values, the environment of a job has %d bytes and the limit is %d; pass large values in a file", env, t.settings.MaxEnvBytes)
	}
	if len(only) > 0 {
		size = len(only)
	}
	if a := checkArrayVolumes(&template.Spec); a.Code != command.OK {
		return 0, a
	}
	return size, t.checkSpec(&template.Spec, identity)
}

// ownedArray returns an array and its members. It returns a rejection unless the caller is an
// administrator or owns every member.
func (t *txn) ownedArray(number uint64, by, identity string, admin bool) (*model.ArraySummary, []*model.Job, outcome) {
	s := t.Array(number)
	if s == nil {
		return nil, nil, t.notFound("array", model.ArrayID(number), steps.ListJobs)
	}
	members := t.ArrayMembers(number)
	for _, j := range members { // the jobs of a batch can have different submitters
		if !admin && !j.OwnedBy(identity, by) {
			return nil, nil, reject(command.NotJobOwner, "array %s: %s", s.ID(), NotOwnerAs(j, identity, by)).
				with(steps.ShowSelf, steps.ListOwnJobs)
		}
	}
	if badName(by) {
		return nil, nil, reject(command.BadRequest, submitterTooLong)
	}
	return s, members, outcome{}
}

// arrayKill cancels the queued members of an array and kills the others. The scheduler runs later, so no
// member starts in between.
func (t *txn) arrayKill(b *command.JobKill) outcome {
	s, members, a := t.ownedArray(b.Job, b.By, b.Identity, b.Admin)
	switch {
	case s == nil:
		return a
	case s.Ended():
		return reject(command.NotCancellable, "array %s has already ended (%s)", s.ID(), resultText(s))
	}
	by := killReason("killed", s.First, b.By, b.Admin) + quotedReason(b.Reason)
	if s.Stopped == "" {
		s.Stopped = by
		t.arrays.put(s.Array)
	}
	a = outcome{array: s.Number}
	a.Kill = command.KillCancelled
	t.events = slices.Grow(t.events, s.Queued+s.Running)
	for _, j := range members {
		if j.State.Terminal() {
			continue
		}
		if j.Template == nil {
			by = killReason("killed", j, b.By, b.Admin) + quotedReason(b.Reason)
		}
		if kill := t.killOnRequest(j, by, b).Kill; kill != command.KillCancelled && a.Kill != command.KillOrdered {
			a.Kill = kill
		}
	}
	return a
}

// noteMember marks an array for settleArrays when a member ends or returns to the queue.
func (t *txn) noteMember(old, now *model.Job) {
	if now.Template == nil || old == nil || old.State == now.State || now.State.Active() {
		return
	}
	if n := len(t.unsettled); n == 0 || t.unsettled[n-1] != now.Array {
		t.unsettled = append(t.unsettled, now.Array)
	}
}

// settleArrays enforces the concurrency and failure limits of arrays whose members have ended. It
// runs after retryAll, so a retried member does not count as failed and keeps its turn.
func (t *txn) settleArrays() {
	for len(t.unsettled) > 0 {
		number := t.unsettled[0]
		t.unsettled = t.unsettled[1:]
		row := t.arrays.get(number)
		if row == nil {
			continue
		}
		if row.AtOnce == 0 && row.MaxFails == 0 && row.Stopped == "" {
			continue
		}
		switch s := t.Array(number); {
		case s.Queued == 0:
		case s.MaxFails > 0 && s.Failed >= s.MaxFails:
			t.cancelRest(s, fmt.Sprintf("%s of array %s failed", textfmt.Count(s.Failed, "job"), s.ID()))
		case s.Stopped != "": // a member has returned to the queue
			t.cancelRest(s, s.Stopped)
		default:
			t.applyAtOnce(s)
		}
	}
}

// cancelRest cancels an array's queued members. Placed members continue, because their work may be
// nearly done.
func (t *txn) cancelRest(s *model.ArraySummary, reason string) {
	if s.Stopped == "" {
		s.Stopped = reason
		t.arrays.put(s.Array)
	}
	t.events = slices.Grow(t.events, s.Queued)
	for _, j := range t.ArrayMembers(s.Number) {
		if j.State == model.JobQueued {
			t.endJob(j, ending{end: model.EndCancelled, reason: reason, origin: model.OriginUser})
		}
	}
}

// nextLimited returns the next member to release from GateAtOnce. Members pass that gate in order,
// so the blocked members are normally the last s.Limited queued ones. The search continues backward
// to handle two exceptions: an adopted member that is retried, and a member that returned to the
// queue after the limit changed.
func (t *txn) nextLimited(s *model.ArraySummary) *model.Job {
	end := t.byState.rank(scheduler.Order{At: int64(model.JobQueued), Number: s.Number + uint64(s.Size)})
	for at := end - s.Limited; ; at-- {
		key, _ := t.byState.tree.GetAt(at)
		j := t.mustJob(key.Number)
		assert(j.Array == s.Number, "an array has the members that it counts")
		if j.Gates&model.GateAtOnce != 0 {
			return j
		}
	}
}

// resultText summarizes the members' outcomes, such as "197 succeeded, 3 failed".
func resultText(s *model.ArraySummary) string {
	text := fmt.Sprint(s.Succeeded, " succeeded")
	if s.CutShort > 0 {
		text += fmt.Sprint(" (", s.CutShort, " cut short by the time limit; use --requeue)")
	}
	if s.Failed > 0 {
		text += fmt.Sprint(", ", s.Failed, " failed")
	}
	if s.Cancelled > 0 {
		text += fmt.Sprint(", ", s.Cancelled, " cancelled")
	}
	if lost := s.Size - s.Total(); lost > 0 {
		text += fmt.Sprint(", ", lost, " unknown")
	}
	return text
}

// firstStart reports whether j's start should trigger its array's only start notification. If so,
// it marks the array as announced.
func (t *txn) firstStart(j *model.Job) bool {
	row := *t.arrays.get(j.Array)
	if len(j.Notify) == 0 || row.Announced {
		return false
	}
	row.Announced = true
	t.arrays.put(row)
	return true
}

// notifyArrayEnd sends the array's completion notification if j was its last unfinished member.
func (t *txn) notifyArrayEnd(j *model.Job) {
	if own, _ := t.tallies.all.Get(j.Array); !own.Ended() {
		return
	}
	if slices.ContainsFunc(t.retries, func(r returning) bool { return t.mustJob(r.job).Array == j.Array }) {
		return
	}
	s := t.Array(j.Array)
	reason := resultText(s)
	if s.Stopped != "" {
		reason += " (" + s.Stopped + ")"
	}
	t.notify(j, model.WebhookJobEnded, reason)
}

// atOnceText returns why a member waits at GateAtOnce.
func (v *View) atOnceText(j *model.Job) string {
	limit := 1
	if a := v.arrays.get(j.Array); a != nil {
		limit = a.AtOnce
	}
	return fmt.Sprintf("array %s runs at most %s at once", model.ArrayID(j.Array), textfmt.Count(limit, "job"))
}
