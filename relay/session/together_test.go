package session

import (
	"testing"

	"rcd/model"
	"rcd/wire"
)

// rankTable is a fake cluster state with one multi-node job, whose parts are job 1 on host a and
// job 2 on host b.
type rankTable [2]*model.Job

func (rankTable) Term() uint64                          { return 1 }
func (rankTable) ImageDigest(*model.Job) string         { return "" }
func (rankTable) AwaitsImage(*model.Job) bool           { return false }
func (rankTable) HostMayPause(*model.Job) bool          { return false }
func (rankTable) IsSelfChosen(string) bool              { return false }
func (rankTable) EpochUptimeMS() int64                  { return 0 }
func (t rankTable) Job(number uint64) *model.Job        { return t[number-1] }
func (t rankTable) LiveJobsOn(host string) []*model.Job { return []*model.Job{t[host[0]-'a']} }

func TestNoRankStartsBeforeAllHaveFetchedTheirFiles(t *testing.T) {
	var table rankTable
	h := &Hub{hosts: map[string]*hostEntry{}}
	for rank, host := range []string{"a", "b"} {
		n := uint64(rank + 1)
		table[rank] = &model.Job{Number: n, Lease: n, Array: 1, Rank: uint32(rank), Host: host, State: model.JobAssigned, JobSpec: model.JobSpec{Hosts: 2}}
		h.hosts[host] = &hostEntry{control: &controlSession{hello: wire.Hello{Protocol: model.ProtocolServed}}}
	}
	orderOf := func(host string) string {
		desired, _ := DesiredJobs(table, host, 1, 0)
		switch actions := Reconcile(h.together(desired), h.hosts[host].reported); {
		case len(actions) == 0 || actions[0].Kind != ActStart:
			return "none"
		case actions[0].Start.PrepareOnly:
			return "prepare"
		}
		return "start"
	}
	want := func(when, orders string) {
		t.Helper()
		if got := orderOf("a") + " " + orderOf("b"); got != orders {
			t.Errorf("%s: the orders are %q, want %q", when, got, orders)
		}
	}
	want("without files", "start none")
	table[0].Bundle, table[1].Bundle = &model.Bundle{}, &model.Bundle{}
	want("at first", "prepare prepare")
	h.hosts["a"].reported = []wire.ReportedJob{{Job: 1, Lease: 1, AwaitsStart: true}}
	h.hosts["b"].reported = []wire.ReportedJob{{Job: 2, Lease: 2}}
	want("while rank 1 fetches", "none none")
	h.hosts["b"].reported[0].AwaitsStart = true
	want("after the fetch", "start none")
	h.hosts["a"].reported[0].AwaitsStart = false
	table[0].State = model.JobRunning
	table[0].MasterPort = 20000
	want("after the start of rank 0", "none start")
}
