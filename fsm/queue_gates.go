package fsm

import (
	"iter"

	"rcd/model"
	"rcd/scheduler"
)

// A gate is a condition that blocks a queued job, such as a dependency. A blocked job is shown as
// queued and counts toward queue size limits, but is not competing for devices. Invariant 6, quotas
// and reservations therefore ignore it. All ranks of a multi-node job have the same gates.

// openGate removes a gate from a queued job. When the last gate opens, the job competes from its
// original queue position, but the wait time reported in usage and metrics starts now.
func (t *txn) openGate(j *model.Job, gate model.Gates) {
	for _, each := range t.Ranks(j) {
		assert(each.State == model.JobQueued && each.Gates&gate != 0, "only a closed gate is opened")
		row := *each
		if row.Gates &^= gate; row.Gates == 0 {
			row.QueuedAtMS = t.NowMS()
		}
		t.putJob(row)
	}
}

// Gated yields the jobs that wait at a gate, in the order that they will have in the queue.
func (v *View) Gated() iter.Seq[*model.Job] {
	return func(yield func(*model.Job) bool) {
		v.gated.tree.Scan(func(o scheduler.Order) bool { return yield(v.jobs.get(o.Number)) })
	}
}

// AllQueued yields the jobs that users see as queued: those of Queued, then those of Gated.
func (v *View) AllQueued() iter.Seq[*model.Job] {
	return func(yield func(*model.Job) bool) {
		for _, part := range []iter.Seq[*model.Job]{v.Queued(), v.Gated()} {
			for j := range part {
				if !yield(j) {
					return
				}
			}
		}
	}
}

// indexGates updates the indexes of the jobs at gates. old is nil for a new row, now for a deleted
// one.
func (v *View) indexGates(old, now *model.Job) {
	v.dependents.move(old, now, awaitedParents, sharesParents)
	v.claims.move(claimKey(old), claimKey(now))
	was, is := gateKey(old), gateKey(now)
	if was == is {
		return
	}
	v.gated.move(was, is)
	if was.Number != 0 {
		for _, d := range old.PinnedDevices() {
			v.gatedPins.drop(namedKey{d, was})
		}
	}
	if is.Number != 0 {
		for _, d := range now.PinnedDevices() {
			v.gatedPins.add(namedKey{d, is})
		}
	}
}

// gateKey returns the key of a job in View.gated, or the zero key.
func gateKey(j *model.Job) scheduler.Order {
	if j == nil || !j.Gated() {
		return scheduler.Order{}
	}
	return scheduler.OrderOf(j)
}

// gateReasons returns a reason for each gate of a job.
func (v *View) gateReasons(j *model.Job) (reasons []WaitReason) {
	if j.Gates&model.GateAfter != 0 {
		reasons = append(reasons, v.afterReason(j))
	}
	if j.Gates&model.GateAtOnce != 0 {
		reasons = append(reasons, WaitReason{Code: WaitAtOnce, Message: v.atOnceText(j)})
	}
	if j.Gates&model.GateResults != 0 {
		reasons = append(reasons, v.resultsReason(j))
	}
	if j.Gates&model.GateClaim != 0 {
		reasons = append(reasons, v.claimReason(j))
	}
	if j.Gates&model.GateRestore != 0 {
		reasons = append(reasons, WaitReason{Code: WaitRestore, Message: restoreText})
	}
	return reasons
}

// gateNote returns why a job at a gate has no expected start.
func gateNote(gates model.Gates) string {
	if gates&model.GateRestore != 0 {
		return restoreText
	}
	if gates&model.GateAfter != 0 {
		return "it waits for other jobs to end"
	}
	if gates&model.GateResults != 0 {
		return "it waits for results to be stored, or for their host"
	}
	if gates&model.GateClaim != 0 {
		return "it waits for the jobs on its devices to stop"
	}
	return "it waits for earlier jobs of its array to end"
}
