package copying

import (
	"testing"
	"testing/synctest"
	"time"

	"rcd/model"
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
		if waiting.awaitTurn(t.Context()) { // if this blocks, synctest reports a deadlock
			t.Error("a snapshot must not count as a turn")
		}
	})
}

// unreportedLengths is a fake Controller whose hosts are connected, but report no log lengths.
type unreportedLengths struct{ Controller }

func (unreportedLengths) Attached(string) bool                  { return true }
func (unreportedLengths) OutputLength(*model.Job) (int64, bool) { return 0, false }

func TestAHostThatKeepsReconnectingStillGetsItsTurns(t *testing.T) {
	for _, tc := range []struct {
		name  string
		jobs  int
		every int // ticks between reconnects
	}{
		{"faster than a turn", 1, 3},
		{"faster than a round of all jobs", 30 * maxTurns, 20},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				k, jobs := &Copier{c: unreportedLengths{}}, make([]runningJob, tc.jobs)
				for i := range jobs {
					jobs[i] = runningJob{&task{turn: make(chan struct{}, 1)}, &model.Job{Host: "steady"}}
				}
				flapping, turns := jobs[0], 0
				flapping.row.Host = "flapping"
				for tick := range 120 {
					grantTurns(k.dueOnLeader(nil, jobs, map[string]bool{"flapping": tick%tc.every == 0}), maxTurns)
					if len(flapping.turn) > 0 && flapping.awaitTurn(t.Context()) {
						turns++
					}
					if tick == 0 && turns > 0 {
						t.Error("a turn began before the host could report its lengths")
					}
					time.Sleep(copyTick) // virtual time
				}
				if turns < 3 {
					t.Errorf("%d turns in two minutes, want at least 3", turns)
				}
			})
		})
	}
}
