package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func (l *log) addSlots(host string, n int) {
	l.tb.Helper()
	l.ok(withSlots(host, n))
}

func withSlots(host string, n int) *command.AgentRegister {
	r := register(host, "i1")
	for i := range n {
		r.Slots = append(r.Slots, model.DeviceSpec{Name: model.SlotName(i)})
	}
	return r
}

func inSlot(user string, limitS int64) model.JobSpec {
	return forS(model.JobSpec{NoGPU: true, Command: []string{"true"}, Submitter: user}, limitS)
}

func TestAnArrayInTheSlotsDoesNotKeepOtherUsersWaiting(t *testing.T) {
	l := withTurns(t, 1)
	l.addSlots("cpu", 2)
	l.ok(submit(slices.Repeat([]model.JobSpec{inSlot("ann", 60)}, 5)...))
	l.advanceMS(1000)
	bob := l.queued(inSlot("bob", 60))
	v := l.m.View()
	if start := v.Forecast(v.NowMS(), nil).StartOf(bob); v.QueuePosition(bob.Number) != 1 || start.After != 1 {
		t.Errorf("position %d, expected %+v", v.QueuePosition(bob.Number), start)
	}
	l.ok(exited(l.job(1), "i1", 0))
	l.wantJob(bob.Number, model.JobAssigned)
}

// TestJobsInSlotsDoNotChangeTheOrderOfOthers submits the same jobs with GPUs to two clusters. The jobs between
// them need a slot in one, and are cancelled at once in the other.
func TestJobsInSlotsDoNotChangeTheOrderOfOthers(t *testing.T) {
	orderOf := func(seed uint64, slots bool) (order []uint64) {
		l, r := withTurns(t, 2), rand.New(rand.NewPCG(seed, 2))
		l.addSlots("cpu", 2)
		l.check = false
		for range 40 {
			s := gpus(1, 1, 0)
			if r.IntN(2) == 0 {
				s = inSlot("", 0)
			}
			s.Submitter, s.Priority = fmt.Sprint("u", r.IntN(4)), []int8{0, 0, -3, 2}[r.IntN(4)]
			l.advanceMS(r.Int64N(20 * minuteMS))
			if j := l.queued(s); j.NoGPU && !slots {
				l.ok(&command.JobKill{Job: j.Number})
			}
		}
		l.addGPUs("large", 64)
		for _, e := range l.events {
			if e.Kind == command.EventJobPlaced {
				order = append(order, e.Job)
			}
		}
		return order
	}
	for seed := range uint64(10) {
		if with, without := orderOf(seed, true), orderOf(seed, false); len(with) < 5 || !slices.Equal(with, without) {
			t.Errorf("seed %d: started %v, and without jobs in slots %v", seed, with, without)
		}
	}
}
