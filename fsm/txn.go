package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"rcd/fsm/command"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/scheduler"
)

// txn applies one entry. It holds the state that is being changed and the results. All changes of
// rows go through its put methods, which update the indexes, the scheduler and the digest.
type txn struct {
	*View
	sched    *scheduler.Scheduler
	raftTerm uint64
	atIndex  uint64
	entry    command.Entry

	lastSelector *lastSelector

	position int        // of the command that runs; see command.Event
	caller   model.Role // of that command
	outcomes []outcome
	noWait   []uint64 // no-wait jobs of this entry
	// notPlaced are the jobs of noWait that found no free device.
	notPlaced []uint64
	// userPaused are the jobs of notPlaced that a host with a free device has paused.
	userPaused []uint64
	// skippedShort are the jobs of notPlaced that skipped a free GPU for lack of a time limit.
	skippedShort []uint64
	evicted      []string // JobEnqueue.Evicted of the command that runs, sorted
	deferred
	// unknownLevel is the feature level that this entry sets, if this build does not support it, or
	// 0.
	unknownLevel uint32
	knows        uint32 // highest feature level that this machine supports
	results      []command.Result
	events       []command.Event
}

// outcome is the result of a command before scheduling.
type outcome struct {
	command.Result
	jobs    []uint64
	array   uint64
	device  string
	service string
	// known is the key of the stored request that this command repeats, or "", and firstCode the
	// code stored there. requests are the keys of the rows that this command added.
	known     string
	firstCode command.Code
	requests  []string
	// reason is the text with which the table stores this rejection, if it differs from Message.
	reason string
}

func (t *txn) emit(e command.Event) {
	e.Index, e.Term, e.Command = t.atIndex, t.raftTerm, t.position
	if t.events == nil {
		t.events = make([]command.Event, 0, len(t.entry.Commands)+7) // one for each command; a finish that places a job has six
	}
	t.events = append(t.events, e)
}

// reject returns a rejection: a code, and a message that says what happened and what to do.
func reject(code command.Code, format string, args ...any) outcome {
	return outcome{Result: command.Result{Code: code, Message: fmt.Sprintf(format, args...)}}
}

// with returns a rejection with the commands that the user can run next.
func (a outcome) with(next ...suggest.Step) outcome {
	a.Steps = a.Explanation().With(next...).Steps
	return a
}

// storedReason returns the text of a rejection for the table, which never contains its steps.
func (a outcome) storedReason() string { return cmp.Or(a.reason, a.Message) }

// abandon sets the results of an entry that was undone.
func (t *txn) abandon(name string, commands int) {
	t.events = nil
	t.emit(command.Event{Kind: command.EventInvariant, Reason: name})
	t.results = make([]command.Result, commands)
	for i := range t.results {
		t.results[i] = command.Result{
			Code:    command.InternalInvariant,
			Message: "internal error (" + name + "); nothing was changed. Report this to an administrator; the request may succeed if repeated",
		}
	}
}

// putJob stores a job and updates the indexes and the scheduler.
func (t *txn) putJob(row model.Job) *model.Job {
	if row.State != model.JobQueued {
		row.Gates, row.Claim, row.Preempts = 0, nil, nil
		endWait(&row)
	}
	t.setRetained(&row)
	now, old := t.jobs.put(row)
	t.indexJob(old, now)
	t.noteTurn(old, now)
	t.noteMember(old, now)
	t.followClaim(old, now)
	t.noteVictim(old)
	t.noteWork(old, now)
	t.noteRefused(now)
	if now.Serves != nil {
		t.changedServing = append(t.changedServing, now.Number)
	}
	was, is := old != nil && scheduler.Considers(old), scheduler.Considers(now)
	if was && is && samePlace(old, now) {
		return now
	}
	if was {
		t.sched.Remove(old)
	}
	if is {
		t.sched.Add(now)
	}
	return now
}

// samePlace reports whether the scheduler treats two rows of a queued job alike. Its selector does not change.
func samePlace(a, b *model.Job) bool {
	if !scheduler.SameRestriction(a, b) || a.FetchFrom() != b.FetchFrom() || a.Pausable() != b.Pausable() {
		return false
	}
	if a.StartByMS != b.StartByMS || a.AdminPriority != b.AdminPriority || scheduler.YieldsWhenIdle(a) != scheduler.YieldsWhenIdle(b) {
		return false
	}
	return a.Preempts == b.Preempts && a.QueueAtMS == b.QueueAtMS && scheduler.Runtime(a) == scheduler.Runtime(b) && a.BoundTo() == b.BoundTo()
}

// putDevice stores a device, updates the scheduler and emits events for visible changes.
func (t *txn) putDevice(row model.Device) *model.Device {
	t.updateOutages(&row)
	now, old := t.devices.put(row)
	t.countCapacity(old, now)
	t.noteAbilities(old, now)
	t.noteCard(old, now)
	t.noteParts(old, now)
	if now.ClaimedBy != 0 {
		t.changedClaims = append(t.changedClaims, now.ClaimedBy)
	}
	if now.AwaitedBy != 0 {
		t.changedClaims = append(t.changedClaims, now.AwaitedBy)
	}
	switch {
	case old == nil || old.MaxRuntimeS != now.MaxRuntimeS || old.Absent != now.Absent || old.Suspect != now.Suspect ||
		old.PauseEndUptimeMS != now.PauseEndUptimeMS || !slices.Equal(old.FailedUsers, now.FailedUsers) || !sameLabels(old, now),
		old.Display != now.Display || !slices.Equal(old.SparedUsers, now.SparedUsers):
		t.sched.PutDevice(now)
	default:
		t.sched.SetDeviceState(now)
	}
	if t.sched.HasLimits() {
		t.chargesOf(now).store(t.sched, now.ID)
	}
	if old == nil || old.State != now.State || old.Reason != now.Reason || old.Detail != now.Detail || old.Suspect != now.Suspect ||
		!old.Drain.Equal(now.Drain) || old.BlockedBy != now.BlockedBy {
		t.emit(command.Event{Kind: command.EventDeviceState, Device: now.ID, Host: now.Host, Lease: now.Lease, Reason: now.Reason.String()})
		t.deviceWebhook(old, now)
	}
	if old != nil && (!sameLabels(old, now) || old.Display != now.Display) {
		t.emit(command.Event{Kind: command.EventLabels, Device: now.ID, Host: now.Host})
	}
	return now
}

// sameLabels compares labels without their age.
func sameLabels(a, b *model.Device) bool {
	same := func(x, y model.Label) bool { return x.Key == y.Key && x.Value == y.Value }
	return slices.EqualFunc(a.Declared, b.Declared, same) && slices.EqualFunc(a.Detected, b.Detected, same)
}

// mustJob, mustLease and mustDevice return a row that another row references.
func (t *txn) mustJob(number uint64) *model.Job {
	return must(t.jobs.get(number), "a referenced job does not exist")
}

func (t *txn) mustLease(number uint64) *model.Lease {
	return must(t.leases.get(number), "a referenced lease does not exist")
}

func (v *View) mustDevice(id string) *model.Device {
	return must(v.devices.get(id), "a referenced device does not exist")
}

func must[V any](row *V, invariant string) *V {
	assert(row != nil, invariant)
	return row
}
