package copying

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAThousandPrintingJobsEachGetATurnIn10Seconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		jobs, turns := make([]runningJob, 1000), map[uint64]int{}
		for i := range jobs {
			jobs[i].task = &task{job: uint64(i), turn: make(chan struct{}, 1)}
		}
		for round := 1; round <= 3; round++ {
			for range 10 * time.Second / copyTick {
				time.Sleep(copyTick) // virtual time
				grantTurns(jobs, maxTurns)
				for _, j := range jobs {
					if len(j.turn) > 0 && j.awaitTurn(t.Context()) {
						turns[j.job]++
					}
				}
			}
			for _, j := range jobs {
				if turns[j.job] != round {
					t.Fatalf("job %d has had %d turns after %d0 s, want %d", j.job, turns[j.job], round, round)
				}
			}
		}
	})
}

func TestASnapshotWakesTheJobsThatWaitForATurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		waiting := &task{job: 1, turn: make(chan struct{}, 1), changed: make(chan struct{}, 1)}
		k := &Copier{tasks: map[uint64]*task{1: waiting}}
		k.Restored()
		if waiting.awaitTurn(t.Context()) { // synctest reports it if this blocks
			t.Error("a snapshot must not count as a turn")
		}
	})
}
