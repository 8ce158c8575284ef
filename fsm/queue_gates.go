package fsm

import (
	"iter"

	"rcd/model"
	"rcd/scheduler"
)

// A job at a gate is queued for users and for the limits of the queue, but the scheduler does not
// have it. So it counts for neither law 6, quotas nor the reservation. All ranks of a job on several
// hosts have the same gates.

// openGate removes a gate from a queued job. After its last one, the job has the place in the queue
// that its submit gave it. Its wait for devices, which usage and metrics report, begins now.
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

// indexGates updates the indexes of the jobs at gates. old is nil for a new row, now for a deleted one.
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
