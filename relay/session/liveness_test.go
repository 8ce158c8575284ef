package session

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// onlyTable is the lease table of one host, "box".
type onlyTable struct {
	agent    model.Agent
	devices  []*model.Device
	leases   []*model.Lease
	settings model.Settings
	withheld uint64 // term that detected a mass silence
	lost     bool   // jobs of the lost host are not retained any more
	holds    []*model.Job
	uptimeMS int64  // at the start of the epoch
	rank     uint32 // of all jobs but 1, which has not started
}

func (o *onlyTable) Agents() []*model.Agent           { return []*model.Agent{&o.agent} }
func (o *onlyTable) DevicesOn(string) []*model.Device { return o.devices }
func (o *onlyTable) LeasesOn(string) []*model.Lease   { return o.leases }
func (o *onlyTable) Settings() model.Settings         { return o.settings }
func (o *onlyTable) StillWithheld(term uint64) bool   { return o.withheld == term }
func (o *onlyTable) WriteOffDue(_ string, _, silenceMS int64) bool {
	return silenceMS >= o.settings.WriteOffAfterMS && (!o.agent.WrittenOff || o.lost)
}

func (o *onlyTable) Sessions() []*model.Job { return o.holds }
func (o *onlyTable) EpochUptimeMS() int64   { return o.uptimeMS }
func (o *onlyTable) Job(number uint64) *model.Job {
	if number == 1 {
		return &model.Job{Number: 1, JobSpec: model.JobSpec{Hosts: 2}}
	}
	return &model.Job{Number: number, Array: 1, Rank: o.rank}
}
func (o *onlyTable) IdleAndUnusedReports(reports []model.IdleJob, _ []model.ServiceReport, _ int64, mayEnd bool) ([]model.IdleJob, []model.ServiceReport) {
	if !mayEnd {
		return nil, nil
	}
	return reports, nil
}
func (o *onlyTable) ReadyReports([]model.ServiceReport, bool) []model.ServiceReport { return nil }
func (o *onlyTable) ReplaceDue(string, int64, int64) bool                           { return false }
func (o *onlyTable) SweepAtMS() (int64, bool)                                       { return 0, false }

// TestAJobThatWaitsForAnotherHostIsNotMissing: the host cannot report it before it is ordered.
func TestAJobThatWaitsForAnotherHostIsNotMissing(t *testing.T) {
	zero := time.Unix(1_000_000, 0)
	contacts := []Contact{{Host: "box", Instance: "i1", Attached: true, AttachedSince: zero, LastContact: zero}}
	for rank, missing := range []int{1, 0} {
		table := &onlyTable{agent: model.Agent{Host: "box", Instance: "i1"}, settings: model.DefaultSettings(), rank: uint32(rank),
			leases: []*model.Lease{{Number: 9, Jobs: []uint64{4}, Devices: []string{"box:gpu0"}, Term: 5}}}
		l := NewLiveness(zero)
		for _, at := range []time.Duration{0, time.Hour, time.Hour + time.Minute} {
			sweep, _ := l.Evidence(zero.Add(at), table, contacts, 5, func(uint64, uint64) bool { return false })
			if at == 0 {
				continue
			}
			if len(sweep.Missing) != missing {
				t.Errorf("rank %d after %v: %+v", rank, at, sweep.Missing)
			}
			table.rank = 0 // it was ordered just now
		}
	}
}

// scene is one call of Liveness.Evidence.
type scene struct {
	table    onlyTable
	contacts []Contact
	begun    time.Duration
	at       time.Duration
	ordered  bool
	before   func(l *Liveness, at func(time.Duration) time.Time)
}

func TestEvidenceContainsOnlyChanges(t *testing.T) {
	zero := time.Unix(1_000_000, 0)
	at := func(d time.Duration) time.Time { return zero.Add(d) }
	device := func(state model.DeviceState, lease uint64) []*model.Device {
		return []*model.Device{{ID: "box:gpu0", Host: "box", State: state, Lease: lease}}
	}
	lease := []*model.Lease{{Number: 9, Jobs: []uint64{4}, Devices: []string{"box:gpu0"}, Term: 5}}
	here := []Contact{{Host: "box", Instance: "i1", Attached: true, AttachedSince: at(0), LastContact: at(0)}}
	gone := []Contact{{Host: "box", Instance: "i1", DetachedSince: at(time.Second), LastContact: at(time.Second)}}
	silent := func(host bool) model.Agent {
		return model.Agent{Host: "box", Instance: "i1", Silent: host, WrittenOff: false}
	}
	off := model.Agent{Host: "box", Instance: "i1", Silent: true, WrittenOff: true}
	const minute = time.Minute

	cases := map[string]struct {
		scene
		want string // "", silent, contact, unnamed, with "unordered" added
	}{
		"attached agent":                             {scene{table: onlyTable{agent: silent(false), devices: device(model.DeviceReady, 0)}, contacts: here, at: minute}, ""},
		"contact after silence":                      {scene{table: onlyTable{agent: silent(true), devices: device(model.DeviceUnknown, 0)}, contacts: here, at: minute}, "contact"},
		"unknown device of an attached agent":        {scene{table: onlyTable{agent: silent(false), devices: device(model.DeviceUnknown, 0)}, contacts: here, at: minute}, ""},
		"detached for less than three seconds":       {scene{table: onlyTable{agent: silent(false), devices: device(model.DeviceReady, 0)}, contacts: gone, at: 3 * time.Second}, ""},
		"detached for three seconds":                 {scene{table: onlyTable{agent: silent(false), devices: device(model.DeviceReady, 0)}, contacts: gone, at: 4 * time.Second}, "silent"},
		"no contact in this epoch":                   {scene{table: onlyTable{agent: silent(false), devices: device(model.DeviceBusy, 9)}, at: 3 * time.Second}, "silent"},
		"reported already":                           {scene{table: onlyTable{agent: silent(true), devices: device(model.DeviceUnknown, 0)}, contacts: gone, at: minute}, ""},
		"silent for the long timeout":                {scene{table: onlyTable{agent: silent(true), devices: device(model.DeviceUnknown, 0)}, contacts: gone, at: 6 * minute}, "silent"},
		"withheld in this epoch":                     {scene{table: onlyTable{agent: silent(true), devices: device(model.DeviceUnknown, 0), withheld: 5}, contacts: gone, at: 6 * minute}, ""},
		"withheld in the previous epoch":             {scene{table: onlyTable{agent: silent(true), devices: device(model.DeviceUnknown, 0), withheld: 4}, contacts: gone, at: 6 * minute}, "silent"},
		"withheld, and contact again":                {scene{table: onlyTable{agent: silent(true), devices: device(model.DeviceUnknown, 0), withheld: 5}, contacts: here, at: 6 * minute}, "contact"},
		"withheld, with a device not yet unknown":    {scene{table: onlyTable{agent: silent(false), devices: device(model.DeviceReady, 0), withheld: 5}, contacts: gone, at: 6 * minute}, "silent"},
		"already marked as lost":                     {scene{table: onlyTable{agent: off, devices: device(model.DeviceUnhealthy, 0)}, contacts: gone, at: 60 * minute}, ""},
		"marked as lost, jobs not retained any more": {scene{table: onlyTable{lost: true, agent: off, devices: device(model.DeviceUnhealthy, 9), leases: lease}, contacts: gone, at: 60 * minute, ordered: true}, "silent"},
		"job with an unsent order":                   {scene{table: onlyTable{agent: silent(false), devices: device(model.DeviceBusy, 9), leases: lease}, contacts: gone, at: minute}, "silent unordered"},
		"copy placed during the sweep":               {scene{table: onlyTable{agent: silent(true), devices: device(model.DeviceUnknown, 0), leases: []*model.Lease{{Number: 9, Jobs: []uint64{4}, Term: 5}}}, contacts: gone, at: minute}, "silent unordered"},
		"job placed during the sweep":                {scene{table: onlyTable{agent: silent(true), devices: device(model.DeviceUnknown, 9), leases: lease}, contacts: gone, at: minute}, "silent unordered"},
		"job with a sent order":                      {scene{table: onlyTable{agent: silent(true), devices: device(model.DeviceUnknown, 9), leases: lease}, contacts: gone, at: minute, ordered: true}, ""},
		"new lease in an old session":                {scene{table: onlyTable{agent: silent(false), devices: device(model.DeviceBusy, 9), leases: lease}, contacts: here, at: 60 * minute}, ""},
		"lease not reported for a long time": {scene{table: onlyTable{agent: silent(false), devices: device(model.DeviceBusy, 9), leases: lease}, contacts: here, at: 60 * minute,
			before: func(l *Liveness, at func(time.Duration) time.Time) {
				c := here[0]
				c.Reported, c.LastContact = []wire.ReportedJob{{Job: 4, Lease: 9}}, at(50*minute)
				l.RecordSessions([]Contact{c})
			}}, "unnamed"},
		"being admitted": {scene{table: onlyTable{agent: silent(false), devices: device(model.DeviceBusy, 9), leases: lease}, contacts: gone, at: minute,
			before: func(l *Liveness, at func(time.Duration) time.Time) { l.Admit("box", at(minute)) }}, ""},
		"admitted long ago, never attached": {scene{table: onlyTable{agent: silent(false), devices: device(model.DeviceBusy, 9)}, contacts: gone, at: 2 * minute,
			before: func(l *Liveness, at func(time.Duration) time.Time) { l.Admit("box", at(minute)) }}, "silent"},
		"paused until a second ago": {scene{table: onlyTable{agent: silent(false), devices: device(model.DeviceBusy, 9)}, contacts: gone,
			begun: 60*minute - time.Second, at: 60 * minute}, ""},
		"contact with a follower, detached here": {scene{table: onlyTable{agent: silent(true), devices: device(model.DeviceUnknown, 0)}, contacts: gone, at: 6 * minute,
			before: func(l *Liveness, at func(time.Duration) time.Time) { l.RecordContact("box", "i1", at(5*minute)) }}, ""},
		"another process with the same host name": {scene{table: onlyTable{agent: silent(true), devices: device(model.DeviceUnknown, 0)}, at: 6 * minute,
			before: func(l *Liveness, at func(time.Duration) time.Time) { l.RecordContact("box", "impostor", at(6*minute)) }}, "silent"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			c.table.settings = model.DefaultSettings()
			l := NewLiveness(at(c.begun))
			if c.before != nil {
				c.before(l, at)
			}
			sweep, worth := l.Evidence(at(c.at), &c.table, c.contacts, 5, func(uint64, uint64) bool { return c.ordered })
			if got := words(sweep); got != c.want || worth != (c.want != "") {
				t.Errorf("evidence %q, worth proposing %v; want %q", got, worth, c.want)
			}
		})
	}
}

func words(s *command.Sweep) string {
	out := ""
	for _, part := range []struct {
		word string
		n    int
	}{{"silent", len(s.Silent)}, {"contact", len(s.Contacts)}, {"unnamed", len(s.Missing)}, {"unordered", len(s.Unordered)}} {
		if part.n == 0 {
			continue
		}
		if out != "" {
			out += " "
		}
		out += part.word
	}
	return out
}

func TestAgesBeginWithTheEpoch(t *testing.T) {
	zero := time.Unix(1_000_000, 0)
	l := NewLiveness(zero)
	l.RecordContact("early", "i1", zero.Add(-time.Second))
	l.RecordContact("box", "i1", zero.Add(2*time.Second))
	l.RecordContact("box", "impostor", zero.Add(4*time.Second))
	ages := l.Ages(zero.Add(5*time.Second), []*model.Agent{{Host: "box", Instance: "i1"}, {Host: "early", Instance: "i1"}})
	if len(ages) != 1 || ages["box"] != 3*time.Second {
		t.Errorf("ages %v, want only box at 3 s: contacts before the epoch do not count", ages)
	}
}

// TestReportsOfEndedLeasesAreForgotten: an epoch may last for months and have many leases. Live
// leases are kept, also while their host is disconnected.
func TestReportsOfEndedLeasesAreForgotten(t *testing.T) {
	zero := time.Unix(1_000_000, 0)
	l := NewLiveness(zero)
	table := &onlyTable{agent: model.Agent{Host: "box", Instance: "i1"}, settings: model.DefaultSettings()}
	here := Contact{Host: "box", Instance: "i1", Attached: true, LastContact: zero, AttachedSince: zero}
	look := func(at time.Duration, c Contact) {
		l.RecordSessions([]Contact{c})
		l.Evidence(zero.Add(at), table, []Contact{c}, 1, func(uint64, uint64) bool { return true })
	}
	for n := range uint64(1000) {
		table.leases = []*model.Lease{{Number: n + 1, Begun: true}}
		here.Reported = []wire.ReportedJob{{Job: n + 1, Lease: n + 1}}
		here.LastContact = zero.Add(time.Duration(n) * time.Second)
		look(time.Duration(n)*time.Second, here)
	}
	away := here
	away.Attached, away.DetachedSince = false, here.LastContact
	look(1001*time.Second, away)
	if at := l.reported[1000]; len(l.reported) != 1 || !at.Equal(here.LastContact) {
		t.Errorf("%d leases stored, want only the live one; last reported at %v", len(l.reported), at)
	}
}

// TestIdleJobsAreReportedByAttachedHosts, every few seconds, and end only after the holdoff.
func TestIdleJobsAreReportedByAttachedHosts(t *testing.T) {
	zero := time.Unix(1_000_000, 0)
	idle := func(job uint64) []model.IdleJob { return []model.IdleJob{{JobRef: model.JobRef{Job: job}}} }
	contacts := []Contact{{Host: "away", Idle: idle(1)}, {Host: "box", Attached: true, Idle: idle(5)}, {Host: "far", Attached: true, Idle: idle(3)}}
	l, table := NewLiveness(zero), &onlyTable{agent: model.Agent{Host: "none"}, settings: model.DefaultSettings()}
	for _, c := range []struct {
		at   time.Duration
		want []uint64
	}{{29 * time.Second, nil}, {31 * time.Second, nil}, {34 * time.Second, []uint64{3, 5}}, {38 * time.Second, nil}, {39 * time.Second, []uint64{3, 5}}} {
		var got []uint64
		sweep, worth := l.Evidence(zero.Add(c.at), table, contacts, 1, nil)
		for _, j := range sweep.Idle {
			got = append(got, j.Job)
		}
		if !slices.Equal(got, c.want) || c.want != nil && !worth {
			t.Errorf("after %v: %v, %v; want %v", c.at, got, worth, c.want)
		}
	}
}

func TestEvidenceOfClientsContainsOnlyChanges(t *testing.T) {
	zero := time.Unix(1_000_000, 0)
	at := func(s int) time.Time { return zero.Add(time.Duration(s) * time.Second) }
	const session, holdoff = 20, 30 // the holdoff is the default setting
	for name, c := range map[string]struct {
		at         int   // seconds into the epoch
		heartbeats []int // times of heartbeats
		submitted  int   // negative: before the epoch
		silent     bool
		ending     bool
		want       string
	}{
		"regular heartbeats":                       {at: 60, heartbeats: []int{0, 30, 55}, submitted: -60},
		"silent for less than half":                {at: 60, heartbeats: []int{51}, submitted: -60},
		"silent for half":                          {at: 60, heartbeats: []int{50}, submitted: -60, want: "silent 10000"},
		"silent for half, reported already":        {at: 60, heartbeats: []int{50}, submitted: -60, silent: true},
		"silent for all of it":                     {at: 60, heartbeats: []int{40}, submitted: -60, silent: true, want: "silent 20000"},
		"kill requested":                           {at: 60, heartbeats: []int{40}, submitted: -60, silent: true, ending: true},
		"within the holdoff, reported already":     {at: holdoff - 1, submitted: -60, silent: true},
		"within the holdoff, the warning":          {at: 10, submitted: -60, want: "silent 10000"},
		"at the end of the holdoff":                {at: holdoff, submitted: -60, silent: true, want: "silent 30000"},
		"no heartbeat since the epoch began":       {at: 9, submitted: -60},
		"submitted recently, no heartbeat":         {at: 60, submitted: 51},
		"submitted for half, no heartbeat":         {at: 60, submitted: 50, want: "silent 10000"},
		"heartbeat after silence":                  {at: 60, heartbeats: []int{20, 59}, submitted: -60, silent: true, want: "active"},
		"silent in an earlier epoch, no heartbeat": {at: 5, submitted: -60, silent: true},
		"heartbeat before the epoch":               {at: 5, heartbeats: []int{-2}, submitted: -60, silent: true},
		"late heartbeat of a delayed request":      {at: 60, heartbeats: []int{55, 30}, submitted: -60},
	} {
		t.Run(name, func(t *testing.T) {
			l := NewLiveness(zero)
			for _, s := range c.heartbeats {
				l.RecordClient(7, at(s))
			}
			table := &onlyTable{settings: model.DefaultSettings(), uptimeMS: 1_000_000, holds: []*model.Job{{
				Number: 7, JobSpec: model.JobSpec{Kind: model.KindHold, SessionS: session}, SessionSilent: c.silent, KillRequested: c.ending,
				QueuedUptimeMS: 1_000_000 + int64(c.submitted)*1000,
			}}}
			got := ""
			sweep, _ := l.Evidence(at(c.at), table, nil, 1, nil)
			for _, s := range sweep.Sessions {
				if got = fmt.Sprintf("silent %d", s.SilenceMS); s.SilenceMS == 0 {
					got = "active"
				}
				if s.Job != 7 {
					t.Errorf("evidence for job %d", s.Job)
				}
			}
			if got != c.want {
				t.Errorf("%q, want %q", got, c.want)
			}
		})
	}
}

// TestSilenceOfClientsRestartsAfterAPause: silence during a pause of the process proves nothing.
func TestSilenceOfClientsRestartsAfterAPause(t *testing.T) {
	zero := time.Unix(1_000_000, 0)
	l := NewLiveness(zero)
	l.RecordClient(7, zero.Add(time.Second))
	l.Restart(zero.Add(time.Hour))
	table := &onlyTable{settings: model.DefaultSettings(), holds: []*model.Job{{Number: 7, JobSpec: model.JobSpec{SessionS: 20}}}}
	if sweep, _ := l.Evidence(zero.Add(time.Hour+9*time.Second), table, nil, 1, nil); sweep.Sessions != nil {
		t.Errorf("%+v", sweep.Sessions)
	}
}

func TestStoredHeartbeatsAreLimitedByTheHolds(t *testing.T) {
	zero := time.Unix(1_000_000, 0)
	l := NewLiveness(zero)
	table := &onlyTable{settings: model.DefaultSettings()}
	for n := range uint64(2 * maxSilentClients) {
		table.holds = append(table.holds, &model.Job{Number: n + 1, JobSpec: model.JobSpec{SessionS: 20}})
		l.RecordClient(n+1, zero)
	}
	look := func() []command.SessionSilence {
		sweep, _ := l.Evidence(zero.Add(time.Minute), table, nil, 1, nil)
		return sweep.Sessions
	}
	if sessions := look(); len(sessions) != maxSilentClients || sessions[0].Job != 1 {
		t.Errorf("%d sessions reported at once", len(sessions))
	}
	table.holds = slices.Delete(table.holds, 0, maxSilentClients) // they have ended
	if sessions := look(); len(sessions) != maxSilentClients || sessions[0].Job != maxSilentClients+1 || len(l.clients) != maxSilentClients {
		t.Errorf("%d reported, %d stored", len(sessions), len(l.clients))
	}
}
