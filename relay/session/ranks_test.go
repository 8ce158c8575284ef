package session

import (
	"net"
	"testing"
	"time"

	"rcd/model"
	"rcd/wire"
)

// jobsTable is a lease table with the jobs 1 and 2 on the hosts box1 and box2.
type jobsTable map[uint64]*model.Job

func (jobsTable) Term() uint64                   { return 5 }
func (jobsTable) ImageDigest(*model.Job) string  { return "" }
func (jobsTable) AwaitsImage(*model.Job) bool    { return false }
func (jobsTable) HostMayPause(*model.Job) bool   { return false }
func (jobsTable) IsSelfChosen(string) bool       { return false }
func (jobsTable) EpochUptimeMS() int64           { return 0 }
func (v jobsTable) Job(number uint64) *model.Job { return v[number] }
func (v jobsTable) LiveJobsOn(host string) []*model.Job {
	return []*model.Job{v[map[string]uint64{"box1": 1, "box2": 2}[host]]}
}

// TestTheOtherHostsStartWhenTheFirstHasReportedItsPort: their orders contain address and port.
func TestTheOtherHostsStartWhenTheFirstHasReportedItsPort(t *testing.T) {
	table := jobsTable{
		1: {Number: 1, Array: 1, State: model.JobAssigned, JobSpec: model.JobSpec{Hosts: 2}},
		2: {Number: 2, Array: 1, State: model.JobAssigned, JobSpec: model.JobSpec{Hosts: 2}, Rank: 1},
	}
	of := func(host string) Desired {
		t.Helper()
		all, known := DesiredJobs(table, host, 5, 0)
		if !known || len(all) != 1 {
			t.Fatalf("%v, %v", all, known)
		}
		return all[0]
	}
	if of("box1").Waiting || !of("box2").Waiting {
		t.Error("before the start on the first host")
	}
	table[1].MasterAddress, table[1].MasterPort = "10.0.0.5", 29500
	if d := of("box2"); d.Waiting || d.Start.Rank != 1 || d.Start.MasterAddress != "10.0.0.5" || d.Start.MasterPort != 29500 {
		t.Errorf("after it: %+v", d)
	}
	delete(table, 1)
	if !of("box2").Waiting {
		t.Error("the first job is gone")
	}
}

// TestTheLeaderAddsTheAddressOfTheFirstHost: to its order, and to the report of its start.
func TestTheLeaderAddsTheAddressOfTheFirstHost(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c1 := w.node("c1")
		d := want(1, 10, model.JobAssigned)
		d.Start.Hosts = 2
		c1.desired[1] = d
		w.lead(c1, 5)
		h := newHost()
		h.address = "ib0.box"
		h.obey = func(o wire.Order) wire.OrderAck {
			r := wire.ReportedJob{Job: o.Job, Lease: o.Lease, Phase: wire.PhaseRunning, MasterPort: 29500}
			h.jobs[jobKey{o.Job, o.Lease}] = r
			h.change()
			return wire.OrderAck{Job: &r}
		}
		w.agent("i1", h, "c1")
		time.Sleep(time.Second)
		c1.mu.Lock()
		defer c1.mu.Unlock()
		if len(c1.starts) == 0 || c1.starts[0].MasterAddress != "ib0.box" || c1.starts[0].MasterPort != 29500 {
			t.Errorf("reported: %+v", c1.starts)
		}
		if start := h.orders[0].Start; start.MasterAddress != "ib0.box" || c1.desired[1].Start.MasterAddress != "" {
			t.Errorf("ordered: %+v", start)
		}
	})
}

// TestAFirstHostThatSucceedsAtOnceLetsTheOthersStart: they wait for the report of its start.
func TestAFirstHostThatSucceedsAtOnceLetsTheOthersStart(t *testing.T) {
	for _, c := range []struct {
		hosts  uint32
		exit   int32
		starts int
	}{{2, 0, 1}, {2, 1, 0}, {1, 0, 0}} {
		bubble(t, func(t *testing.T, w *world) {
			c1 := w.node("c1")
			d := want(1, 10, model.JobAssigned)
			d.Start.Hosts = c.hosts
			c1.desired[1] = d
			w.lead(c1, 5)
			h := newHost()
			h.end(model.Outcome{JobRef: model.JobRef{Job: 1, Lease: 10}, End: model.EndExited, ExitCode: &c.exit})
			h.jobs[jobKey{1, 10}] = wire.ReportedJob{Job: 1, Lease: 10, Phase: wire.PhaseEnded, MasterPort: 29500}
			w.agent("i1", h, "c1")
			within(t, time.Second, "acked", func() bool { return h.pending() == 0 })
			c1.mu.Lock()
			defer c1.mu.Unlock()
			if len(c1.starts) != c.starts || c.starts > 0 && c1.starts[0].MasterPort != 29500 {
				t.Errorf("%+v: reported %+v", c, c1.starts)
			}
		})
	}
}

type remoteConn struct {
	net.Conn
	addr string
}

func (c remoteConn) RemoteAddr() net.Addr {
	a, err := net.ResolveTCPAddr("tcp", c.addr)
	if err != nil {
		panic(err)
	}
	return a
}

// TestAnAgentBesideItsControllerHasTheAddressOfThat: other hosts cannot use a loopback address.
func TestAnAgentBesideItsControllerHasTheAddressOfThat(t *testing.T) {
	hub := NewHub("c2", fixedControllers{}, quiet())
	for addr, want := range map[string]string{
		"10.0.0.9:5000": "10.0.0.9", "[fd00::9]:5000": "fd00::9", "127.0.0.1:5000": "10.0.0.2", "[::1]:5000": "10.0.0.2",
	} {
		if got := hub.RemoteHost(remoteConn{addr: addr}); got != want {
			t.Errorf("%s: %q, want %q", addr, got, want)
		}
	}
}

type fixedControllers struct{ Backend }

func (fixedControllers) Controllers() []wire.Controller {
	return []wire.Controller{{ID: "c1", Addr: "10.0.0.1:7400"}, {ID: "c2", Addr: "10.0.0.2:7400"}}
}
