package session

import (
	"testing"
	"time"

	"rcd/model"
	"rcd/wire"
)

// oneHost is a fake cluster state with a single host, named box. It implements HostTable, and the
// methods that Liveness.Evidence calls when there are no agents.
type oneHost struct {
	Table
	agent  model.Agent
	leases []*model.Lease
}

func (h *oneHost) Agent(string) *model.Agent      { return &h.agent }
func (h *oneHost) LeasesOn(string) []*model.Lease { return h.leases }
func (h *oneHost) EpochUptimeMS() int64           { return 0 }

func (h *oneHost) Settings() model.Settings {
	s := model.DefaultSettings()
	s.HoldoffMS, s.UnknownSilenceMS = 60_000, 30_000
	return s
}

func (h *oneHost) Agents() []*model.Agent    { return nil }
func (h *oneHost) Sessions() []*model.Job    { return nil }
func (h *oneHost) StillWithheld(uint64) bool { return false }
func (h *oneHost) SweepAtMS() (int64, bool)  { return 0, false }

func (h *oneHost) ReadyReports([]model.ServiceReport, bool) []model.ServiceReport { return nil }

func (h *oneHost) IdleAndUnusedReports([]model.IdleJob, []model.ServiceReport, int64, bool) ([]model.IdleJob, []model.ServiceReport) {
	return nil, nil
}

func busyHost() *oneHost {
	return &oneHost{
		agent:  model.Agent{Host: "box", MachineID: "m", BootID: "b1", Instance: "i1", Former: []string{"i0"}},
		leases: []*model.Lease{{Number: 1}},
	}
}

func epochSecond(n int) time.Time { return time.Unix(1_000_000+int64(n), 0) }

func TestANewBootIDReplacesABusyHostsAgentOnlyOnceItIsUnreachable(t *testing.T) {
	for name, c := range map[string]struct {
		boot           string
		idle, attached bool
		// When the first agent registered, when it was last heard from, and when the leader last
		// checked for unreachable hosts, in seconds since the leader was elected.
		registered, contact, observed int
		paused                        int // seconds from observed until the new agent connects
		refused                       bool
	}{
		"restart":                     {boot: "b1", attached: true},
		"clone":                       {boot: "b2", attached: true, contact: 100, observed: 100, refused: true},
		"reboot, a short silence":     {boot: "b2", contact: 100, observed: 129, refused: true},
		"reboot, a long silence":      {boot: "b2", contact: 100, observed: 130},
		"reboot without leases":       {boot: "b2", idle: true},
		"in the holdoff":              {boot: "b2", observed: 59, refused: true},
		"after the holdoff":           {boot: "b2", observed: 60},
		"the leader was paused":       {boot: "b2", contact: 100, observed: 100, paused: 600, refused: true},
		"the first agent is very new": {boot: "b2", registered: 100, observed: 100, refused: true},
		"no boot ID, the first ended": {contact: 100, observed: 100},
		"no boot ID, the first runs":  {attached: true, contact: 100, observed: 100, refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			l, view := NewLiveness(epochSecond(0)), busyHost()
			view.agent.RegisteredUptime = int64(c.registered) * 1000
			if c.idle {
				view.leases = nil
			}
			l.RecordContact("box", "i1", epochSecond(c.contact))
			l.Evidence(epochSecond(c.observed), view, nil, 1, nil)
			registration, refusal := l.Register(epochSecond(c.observed+c.paused), view, wire.Hello{Host: "box", MachineID: "m", BootID: c.boot, Instance: "i2"}, c.attached)
			if (registration == nil) != c.refused || (refusal != nil && refusal.Code == RefusedInUse) != c.refused {
				t.Errorf("registration %+v, refusal %v", registration, refusal)
			}
		})
	}
}

func TestDuplicatesAreReportedOnlyWhileBothAgentsRun(t *testing.T) {
	for name, hello := range map[string]wire.Hello{
		"host_in_use":    {Host: "box", MachineID: "m", BootID: "b2", Instance: "i2"},
		"stale_instance": {Host: "box", MachineID: "m", BootID: "b1", Instance: "i0"},
		"wrong_machine":  {Host: "box", MachineID: "other", BootID: "b2", Instance: "i2"},
	} {
		t.Run(name, func(t *testing.T) {
			l, view := NewLiveness(epochSecond(0)), busyHost()
			l.RecordContact("box", "i1", epochSecond(1))
			for _, at := range []int{2, 6} {
				if _, refusal := l.Register(epochSecond(at), view, hello, true); refusal == nil || refusal.Code != name {
					t.Fatalf("refusal %v", refusal)
				}
			}
			if list := l.Duplicates(epochSecond(6), view); len(list) != 0 {
				t.Errorf("while the first agent is silent: %+v", list)
			}
			l.RecordContact("box", "i1", epochSecond(7))
			if list := l.Duplicates(epochSecond(7), view); len(list) != 1 || list[0].Host != "box" {
				t.Errorf("while both run: %+v", list)
			}
			l.RecordContact("box", "i1", epochSecond(30))
			if list := l.Duplicates(epochSecond(30), view); len(list) != 0 {
				t.Errorf("after the second agent has stopped: %+v", list)
			}
		})
	}
}
