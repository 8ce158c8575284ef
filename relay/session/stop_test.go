package session

import (
	"testing"
	"time"

	"rcd/model"
	"rcd/wire"
)

// rows is a fake cluster state with the jobs of one host.
type rows []*model.Job

func (rows) Term() uint64                     { return 1 }
func (rows) ImageDigest(*model.Job) string    { return "" }
func (rows) AwaitsImage(*model.Job) bool      { return false }
func (rows) HostMayPause(*model.Job) bool     { return false }
func (rows) IsSelfChosen(string) bool         { return false }
func (rows) EpochUptimeMS() int64             { return 0 }
func (r rows) LiveJobsOn(string) []*model.Job { return r }
func (r rows) Job(number uint64) *model.Job {
	for _, j := range r {
		if j.Number == number {
			return j
		}
	}
	return nil
}

func (r rows) desired() []Desired {
	all, _ := DesiredJobs(r, "box", 1, 0)
	return all
}

func TestAStopIsOrderedOnceAndAKillOverridesIt(t *testing.T) {
	outer := &model.Job{Number: 1, Lease: 7, State: model.JobRunning, KillRequested: true, KillBy: "preempted for j-9", KillCause: model.KillPreempted}
	inside := &model.Job{Number: 2, Lease: 7, State: model.JobRunning, KillRequested: true, KillBy: "job j-1 ended", KillCause: model.KillWithHold}
	inside.Hold = 1
	table, now := rows{outer, inside}, time.Now()
	reported := []wire.ReportedJob{has(1, 7, wire.PhaseRunning), has(2, 7, wire.PhaseRunning)}
	book := NewOrderBook(reported)
	wantKills := func(book *OrderBook, causes ...model.KillCause) {
		t.Helper()
		due := book.Due(table.desired(), now)
		if len(due) != len(causes) {
			t.Fatalf("got %+v, want kills with the causes %v", due, causes)
		}
		for i, a := range due {
			if a.Kind != ActKill || a.Lease != 7 || a.Kill.Cause != causes[i] {
				t.Errorf("got %+v, want a kill under lease 7 with cause %d", a, causes[i])
			}
		}
	}
	wantKills(book, model.KillPreempted, model.KillPreempted)

	for i := range reported {
		reported[i].Killing, reported[i].Yielding = true, true
	}
	book.SetReported(reported)
	// A new leader has no record of the kills already sent. It must not repeat them, because the
	// host reports that both jobs are stopping.
	wantKills(NewOrderBook(reported))

	outer.KillBy, outer.KillCause = "killed by ann", model.KillByUser
	wantKills(book, model.KillByUser, model.KillWithHold)
}

func TestHostsSeeTheRetriesThatAreLeftAfterRequeues(t *testing.T) {
	j := &model.Job{Number: 1, Lease: 7, State: model.JobAssigned, Attempt: 6, Requeues: 2, Preemptions: 3}
	j.Retries = 2
	if start := (rows{j}).desired()[0].Start; start.Retries != start.Attempt+1 {
		t.Errorf("%d retries at attempt %d, want one left", start.Retries, start.Attempt)
	}
}
