package scheduler

import (
	"slices"
	"testing"

	"rcd/model"
)

func TestTheNextInLineDoesNotDependOnFormerCeilings(t *testing.T) {
	job := func(number uint64, runtimeS int64) *model.Job {
		return &model.Job{Number: number, RuntimeRequested: true, JobSpec: model.JobSpec{Submitter: "ann", Pinned: "a:g0", MaxRuntimeS: runtimeS}}
	}
	inLine := func(formerCeilingS int64) []uint64 {
		s := New([]*model.Quota{{User: "ann", NoDevices: true, Max: 1, HasMax: true}})
		for _, ceilingS := range []int64{formerCeilingS, 0} {
			s.PutDevice(&model.Device{ID: "a:g0", Host: "a", State: model.DeviceBusy, Lease: 1, MaxRuntimeS: ceilingS})
		}
		s.Charge("b:g0", Charge{User: "ann"})
		s.Add(job(2, 6*hour))
		s.Place(0, nil)
		if !slices.Equal(s.JobsInLine(), []uint64{2}) {
			t.Fatalf("%v are in line, want the job at the limit", s.JobsInLine())
		}
		s.Charge("b:g0", Charge{})
		s.Add(job(1, 5*hour)) // it returns to the queue
		s.Place(0, nil)
		return s.JobsInLine()
	}
	if running, restored := inLine(5*hour), inLine(0); !slices.Equal(running, restored) {
		t.Errorf("%v are in line after a ceiling has gone, and %v without it", running, restored)
	}
}
