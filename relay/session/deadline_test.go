package session

import (
	"testing"
	"testing/synctest"
	"time"

	"rcd/model"
	"rcd/wire"
)

type rankBackend struct {
	Backend
	table rankTable
}

func (b rankBackend) Desired(host string, term uint64) ([]Desired, bool) {
	return DesiredJobs(b.table, host, term, 0)
}

// runningRanks returns a two-host job with a time limit of a day, and the sessions of its hosts.
func runningRanks() (table rankTable, sessions [2]*controlSession) {
	h := &Hub{hosts: map[string]*hostEntry{}}
	for rank, host := range []string{"a", "b"} {
		n := uint64(rank + 1)
		table[rank] = &model.Job{
			Number: n, Lease: n, Array: 1, Rank: uint32(rank), Host: host, State: model.JobRunning, MasterPort: 20000,
			JobSpec: model.JobSpec{Hosts: 2, MaxRuntimeS: 86400},
		}
		sessions[rank] = &controlSession{hub: h, hello: wire.Hello{Host: host}, role: Role{Term: 1}}
	}
	h.backend = rankBackend{table: table}
	return table, sessions
}

func (s *controlSession) reportRank(r wire.ReportedJob) {
	r.Job, r.MaxRuntimeS = uint64(s.hello.Host[0]-'a'+1), 86400
	r.Lease = r.Job
	s.hub.recordContact(s, &wire.Heartbeat{Jobs: []wire.ReportedJob{r}, WallMS: int64(r.Job) << 40})
}

func TestARankIsToldHowLongTheEarliestRankHasRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table, sessions := runningRanks()
		h := sessions[0].hub
		want := func(when, host string, kind ActionKind, ranMS int64) {
			t.Helper()
			desired, _ := DesiredJobs(table, host, 1, 0)
			actions := Reconcile(h.aligned(desired, host), h.entry(host).reported)
			if last := actions[len(actions)-1]; last.Kind != kind || last.Order().RanMS != ranMS {
				t.Errorf("%s: %v with %d ms, want %v with %d", when, last.Kind, last.Order().RanMS, kind, ranMS)
			}
		}
		sessions[0].reportRank(wire.ReportedJob{RanMS: 500})
		time.Sleep(time.Second)
		want("at the start", "b", ActStart, 1500)
		sessions[1].reportRank(wire.ReportedJob{RanMS: 1490})
		want("in step", "b", ActAdopt, 0)
		sessions[1].reportRank(wire.ReportedJob{RanMS: 1800})
		want("with a faster clock", "b", ActAdopt, 0)
		want("with a slower clock", "a", ActExtend, 1800)
	})
}

func TestTimeLimitCountsFromTheEarliestRankOfTheCurrentAttempt(t *testing.T) {
	others := []*model.Job{{Number: 2, Lease: 12, Host: "b"}, {Number: 3, Lease: 13, Host: "c"}}
	report := func(job, lease uint64, ran time.Duration) (r wire.ReportedJob) {
		r.Job, r.Lease, r.RanMS = job, lease, ran.Milliseconds()
		return r
	}
	for name, reports := range map[string][2]wire.ReportedJob{
		"b started first":              {report(2, 12, time.Minute), report(3, 13, time.Second)},
		"c started first":              {report(2, 12, time.Second), report(3, 13, time.Minute)},
		"c has not started":            {report(2, 12, time.Minute), report(3, 13, 0)},
		"c reports an earlier attempt": {report(2, 12, time.Minute), report(3, 3, time.Hour)},
		"c reports another job":        {report(2, 12, time.Minute), report(4, 13, time.Hour)},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := &Hub{hosts: map[string]*hostEntry{}}
			h.noteStart("b", reports[0])
			h.noteStart("c", reports[1])
			if got := h.aligned([]Desired{{others: others}}, "a")[0].ran; got != time.Minute {
				t.Errorf("%s: the job has used %v, want %v", name, got, time.Minute)
			}
		})
	}
}

func TestARankCountsAsWarnedOnlyIfAnotherWas(t *testing.T) {
	for name, c := range map[string]struct {
		own, other      wire.GraceStep
		preempted, want bool
	}{
		"at the limit":       {own: wire.GraceMissed, other: wire.GraceSent, want: true},
		"at a preemption":    {preempted: true, other: wire.GraceSent, want: true},
		"without a handler":  {own: wire.GraceMissed},
		"after an early end": {other: wire.GraceSent},
	} {
		synctest.Test(t, func(t *testing.T) {
			table, sessions := runningRanks()
			table[1].KillRequested, table[1].KillCause = c.preempted, model.KillPreempted
			sessions[0].reportRank(wire.ReportedJob{Phase: wire.PhaseRunning})
			sessions[1].reportRank(wire.ReportedJob{Phase: wire.PhaseEnded, Grace: c.own})
			late := time.AfterFunc(3*time.Second, func() { sessions[0].reportRank(wire.ReportedJob{Phase: wire.PhaseRunning, Grace: c.other}) })
			defer late.Stop()
			began := time.Now()
			if got, err := sessions[1].awaitWarning(t.Context(), jobKey{2, 2}); got != c.want || err != nil || time.Since(began) >= warningWait {
				t.Errorf("%s: %v, %v after %v; want %v at the next report", name, got, err, time.Since(began), c.want)
			}
		})
	}
}
