package fsm

import (
	"rcd/internal/defect"
	"rcd/model"
)

// A change of a row, such as the end of an attempt, has consequences for other rows. The code that
// makes the change only notes them in deferred. This file has the order in which they follow; each
// step is in the file of its topic.
//
// The order decides the effect of an entry, so a change of it needs a new feature level.

// deferred is what the steps must examine. Each step empties its fields.
// A note that a later step adds is dropped with the entry, so it must have no consequences.
type deferred struct {
	retries        []returning        // for retryAll
	unsettled      []uint64           // arrays for settleArrays
	endedParents   []model.Dependency // jobs and arrays for settleAfter
	work           deferredWork       // for settleWork
	changedServing []uint64           // jobs for settleServices
	finished       inheritance        // of the job that the command has finished, for settleServices
	refusals       deferredRefusals   // for settleRefused
	changedVictims []uint64           // leases for settleClaims
	changedClaims  []uint64           // jobs for settleClaims
	waitingClaims  []uint64           // jobs for signalVictims
	changedCards   []string           // hosts for settleDisplays
	leaving        []string           // parties for settleTurns
}

// settleCommand runs after each command, so that the next one sees its consequences.
func (t *txn) settleCommand() {
	t.settleDisplays()
	t.retryAll() // from here on, a job that has ended stays ended
	t.settleEnds()
	t.finished = inheritance{}
}

// settleEntry runs after the last command of an entry.
func (t *txn) settleEntry() {
	t.schedule()
	t.settleTurns()
	t.forgetSecrets() // no step after this one may end a job
}

// settleEnds passes the ends of jobs on to their arrays, dependents, readers and services.
func (t *txn) settleEnds() {
	t.settleLaterAttempts()
	t.settleArrays() // it can end an array for which others wait
	t.settleDependents()
	for t.settleServices() {
		t.settleDependents()
	}
}

// settleDependents releases or cancels the jobs that wait for others, and then for their results.
func (t *txn) settleDependents() {
	t.settleAfter()
	t.settleReaders()
}

// settleReaders updates the jobs that wait for results. One that it cancels can be a member of an
// array, or have dependents.
func (t *txn) settleReaders() {
	for t.settleWork() {
		t.settleArrays()
		t.settleAfter()
	}
}

// schedule ends the queued jobs that can no longer start, and places the others on free devices.
func (t *txn) schedule() {
	t.removeAbsentSlots()
	t.endLate()
	t.settleEnds()
	t.settleKept()
	t.settleReaders()
	for t.settleRefused() {
		t.settleEnds()
	}
	t.noteHosts()
	t.moveLeaving()
	t.placeQueued()

	t.endNotPlaced()
	t.settleDependents()
	t.placeQueued()       // a no-wait job may have had the reservation
	for t.moveLeaving() { // the reservation may have left devices
		t.placeQueued()
	}

	// A woken service queues last, so that it does not take the devices that it has just yielded.
	for t.startWoken(); len(t.changedServing) > 0; t.startWoken() {
		t.settleEnds()
		t.placeQueued()
	}
}

func (t *txn) placeQueued() {
	t.runPasses()
	t.publishPass(t.sched)
}

// runPasses runs the scheduler until no job can start, claim devices or signal its victims.
func (t *txn) runPasses() {
	if afterMS := t.settings.PreemptAfter(); t.sched.PreemptAfterMS != afterMS {
		t.sched.PreemptAfterMS = afterMS
		t.sched.Recheck()
	}
	for {
		t.settleClaims()
		switch {
		case t.sched.PendingAt(t.UptimeMS()):
			t.sched.PlaceOrClaim(t.UptimeMS(), t.start, t.preempt)
		case t.noWaitRemains(): // a claimant may still get the devices that are reserved for it
			if len(t.changedClaims)+len(t.changedVictims) == 0 {
				return
			}
		case len(t.waitingClaims) > 0:
			t.signalVictims()
		case len(t.changedClaims)+len(t.changedVictims) == 0:
			if changed := t.vacate() || t.endLoans(); !changed {
				return
			}
		}
	}
}

// endNotPlaced ends the no-wait jobs of the entry that got no device.
func (t *txn) endNotPlaced() {
	for _, number := range t.noWait {
		// A command of the same entry may have ended and pruned it.
		if j := t.jobs.get(number); j != nil && j.State == model.JobQueued {
			t.endJob(j, ending{end: model.EndNoDevice, reason: "no-wait: device busy", origin: model.OriginDevice})
			t.notPlaced = append(t.notPlaced, number)
		} else if defect.Rejected {
			t.notPlaced = append(t.notPlaced, number)
		}
	}
}
