package fsm

import (
	"slices"
	"testing"

	"rcd/model"
)

func TestAJobAtAGateCountsAsQueuedAndIsNotScheduled(t *testing.T) {
	v := emptyView()
	put := func(j model.Job) {
		now, old := v.jobs.put(j)
		v.indexJob(old, now)
	}
	gated := model.Job{Number: 1, JobSpec: pinned("box:gpu0"), Gates: model.GateAtOnce, StartByMS: 5}
	put(gated)
	put(model.Job{Number: 2, JobSpec: pinned("box:gpu0")})
	numbers := func(rows []*model.Job) (all []uint64) {
		for _, j := range rows {
			all = append(all, j.Number)
		}
		return all
	}
	if queue, all := numbers(slices.Collect(v.Queued())), numbers(slices.Collect(v.AllQueued())); !slices.Equal(queue, []uint64{2}) || !slices.Equal(all, []uint64{2, 1}) {
		t.Errorf("the scheduler has %v, and users see %v", queue, all)
	}
	if c := v.Counts(); c.Queued != 2 || c.Active != 0 || v.held.total[heldQueued] != 2 || v.byStart.len() != 1 || v.QueuePosition(2) != 1 {
		t.Errorf("counts %+v, holdings %v, %d deadlines, position %d", c, v.held.total, v.byStart.len(), v.QueuePosition(2))
	}
	if got := numbers((&txn{View: v}).pinnedTo("box:gpu0")); !slices.Equal(got, []uint64{2, 1}) {
		t.Errorf("the retirement of the device ends %v", got)
	}
	if r := v.WaitingAt(1, 0); len(r) != 1 || r[0].Code != WaitAtOnce {
		t.Errorf("reasons %+v", r)
	}
	gated.Gates = 0
	put(gated)
	if v.gated.len() != 0 || v.gatedPins.len() != 0 || v.held.total[heldQueued] != 2 || v.QueuePosition(1) != 1 {
		t.Errorf("after the gate: %d at gates, holdings %v, position %d", v.gated.len(), v.held.total, v.QueuePosition(1))
	}
}
