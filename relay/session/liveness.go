package session

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"rcd/fsm/command"
	"rcd/model"
)

// Table is the view of the lease table that is needed for evidence about hosts.
type Table interface {
	Agents() []*model.Agent
	DevicesOn(host string) []*model.Device
	LeasesOn(host string) []*model.Lease
	Settings() model.Settings
	// StillWithheld reports whether a mass silence was detected in the epoch of a term and nothing
	// has changed since.
	StillWithheld(term uint64) bool
	// WriteOffDue reports whether to mark a host or its jobs as lost after a silence of silenceMS,
	// in an epoch of the age epochMS.
	WriteOffDue(host string, epochMS, silenceMS int64) bool
	// Sessions returns the holds with a client session that have not ended, by number.
	Sessions() []*model.Job
	// EpochUptimeMS is the uptime at the start of the epoch. SweepAtMS is the uptime at which a
	// sweep is needed even without evidence; false: none.
	EpochUptimeMS() int64
	SweepAtMS() (uptimeMS int64, ok bool)
	Job(number uint64) *model.Job
	// These select the reports about services and idle GPUs that change the lease table, see fsm.View.
	ReadyReports(reports []model.ServiceReport, mayEnd bool) []model.ServiceReport
	IdleAndUnusedReports(idle []model.IdleJob, services []model.ServiceReport, uptimeMS int64, mayEnd bool) ([]model.IdleJob, []model.ServiceReport)
	// ReplaceDue is like WriteOffDue, for replacing the host's service jobs.
	ReplaceDue(host string, epochMS, silenceMS int64) bool
}

// Liveness contains the last contact with each agent and with the client of each hold, by the
// monotonic clock of the leader and not before the start of its epoch. It makes no decisions: it
// provides evidence, and the lease table checks all rules again. Methods may be called
// concurrently.
type Liveness struct {
	started time.Time // of the epoch

	mu       sync.Mutex            // guards the fields below
	since    time.Time             // earlier contacts do not count
	contacts map[process]time.Time // with any controller
	// reported is when an attached agent last reported a lease. Evidence removes ended leases, so
	// the size is limited.
	reported map[uint64]time.Time
	// admitted is when a host without a session yet was admitted.
	admitted map[string]time.Time
	// clients has the last heartbeat of the client of each hold. Heartbeats are accepted only for
	// holds that have not ended, and Evidence removes ended holds, so the size is limited.
	clients map[uint64]time.Time
	// judged is when the reports about idle GPUs were last compared with the lease table.
	judged time.Time
	// observed is the time of the last Evidence. Later silence may be a pause of this process.
	observed time.Time
	// duplicates has the refused agents of each registered host. Duplicates removes old ones.
	duplicates map[string]Duplicate
}

// process is one agent process. Messages of another process with the same host name, such as a
// rejected duplicate, do not count as contact with it.
type process struct{ host, instance string }

// maxProcesses limits the stored processes. Above it, those without contact for forgetAfter are
// removed, which is longer than any measured silence.
const (
	maxProcesses = 65_536
	forgetAfter  = time.Hour
)

// admitGrace is how long the silence of an admitted host without a session is ignored. It is longer
// than the processing of a hello.
const admitGrace = admitTimeout + 5*time.Second

// judgeIdleEvery is the interval at which reports about idle GPUs are compared with the lease table. That
// runs the scheduler on a copy of the queue, which takes up to 0.1 s on a large cluster.
const judgeIdleEvery = 5 * time.Second

// maxSilentClients limits the sessions in one sweep to 20 KB. The next sweep reports the rest.
const maxSilentClients = 1000

// NewLiveness returns an empty Liveness for an epoch that starts now.
func NewLiveness(now time.Time) *Liveness {
	l := &Liveness{started: now}
	l.Restart(now)
	return l
}

// Restart forgets all contacts, as after a pause of the process: silence during a pause proves
// nothing.
func (l *Liveness) Restart(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.since, l.contacts, l.reported = now, map[process]time.Time{}, map[uint64]time.Time{}
	l.admitted, l.clients = map[string]time.Time{}, map[uint64]time.Time{}
	l.observed, l.duplicates = now, map[string]Duplicate{}
}

// RecordContact records a contact of an agent process with any controller.
func (l *Liveness) RecordContact(host, instance string, at time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recordContact(process{host, instance}, at)
}

func (l *Liveness) recordContact(p process, at time.Time) {
	if at.Before(l.since) || !at.After(l.contacts[p]) {
		return
	}
	if len(l.contacts) >= maxProcesses {
		for other, last := range l.contacts {
			if at.Sub(last) > forgetAfter {
				delete(l.contacts, other)
			}
		}
		if _, known := l.contacts[p]; !known && len(l.contacts) >= maxProcesses {
			return
		}
	}
	l.contacts[p] = at
}

// Admit records that a host was admitted. Until its session is attached, its recorded silence is
// out of date. A verdict in that time would end or requeue a job that the new session still starts,
// and a requeued job would run twice.
func (l *Liveness) Admit(host string, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.admitted[host] = now
}

// RecordClient records a heartbeat of the client of a hold.
func (l *Liveness) RecordClient(hold uint64, at time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at.After(l.clients[hold]) && !at.Before(l.since) {
		l.clients[hold] = at
	}
}

// RecordSessions records the contacts of the sessions of this controller.
func (l *Liveness) RecordSessions(contacts []Contact) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range contacts {
		c := &contacts[i]
		l.recordContact(process{c.Host, c.Instance}, c.LastContact)
		if !c.Attached {
			continue
		}
		delete(l.admitted, c.Host)
		for _, j := range c.Reported {
			if at := later(c.LastContact, l.since); at.After(l.reported[j.Lease]) {
				l.reported[j.Lease] = at
			}
		}
	}
}

// Ages returns the time since the last contact with each agent, by host. Agents without a recorded
// contact are missing.
func (l *Liveness) Ages(now time.Time, agents []*model.Agent) map[string]time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	ages := make(map[string]time.Duration, len(agents))
	for _, a := range agents {
		if at, ok := l.contacts[process{a.Host, a.Instance}]; ok {
			ages[a.Host] = max(0, now.Sub(at))
		}
	}
	return ages
}

// Evidence returns the sweep to propose in the epoch of a term, or false if none is needed. ordered
// reports whether an order for a job under a lease may have been sent in this
// epoch. Admit no agent between the call and the application of the sweep.
func (l *Liveness) Evidence(now time.Time, view Table, contacts []Contact, term uint64, ordered func(job, lease uint64) bool) (*command.Sweep, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.observed = now
	byHost := make(map[string]*Contact, len(contacts))
	for i := range contacts {
		byHost[contacts[i].Host] = &contacts[i]
	}
	settings := view.Settings()
	withheld := view.StillWithheld(term)
	sweep := &command.Sweep{EpochMS: now.Sub(l.since).Milliseconds()}
	reported := make(map[uint64]time.Time, len(l.reported))
	agents := view.Agents()
	expected := l.since.Add(ReconnectSpread(len(agents), settings))
	for _, agent := range agents {
		c, leases := byHost[agent.Host], view.LeasesOn(agent.Host)
		switch {
		case c != nil && c.Attached && c.Instance == agent.Instance:
			l.addAttached(sweep, now, view, leases, agent, c, settings)
		case c != nil && c.Attached:
			// Another instance of the agent is attached: its registration decides.
		case now.Sub(l.admitted[agent.Host]) < admitGrace:
			// The agent is being admitted, see Admit.
		case now.Before(expected):
			// The agent may be waiting for its turn to connect.
		default:
			l.addSilent(sweep, now, expected, view, leases, agent, c, settings, term, ordered, withheld)
		}
		for _, lease := range leases {
			if at, known := l.reported[lease.Number]; known {
				reported[lease.Number] = at
			}
		}
	}
	l.reported = reported
	// The uptime in the table does not advance while the log is idle.
	uptimeMS := view.EpochUptimeMS() + now.Sub(l.started).Milliseconds()
	sweep.Sessions = l.silentClients(now, view, uptimeMS)
	l.addReports(sweep, now, view, contacts, uptimeMS)
	due, ok := view.SweepAtMS()
	return sweep, len(sweep.Silent)+len(sweep.Contacts)+len(sweep.Missing)+len(sweep.Sessions)+len(sweep.Idle)+len(sweep.Services) > 0 || ok && uptimeMS >= due
}

// addReports adds the jobs whose GPUs are idle or in use again, and the services that are ready or unused, if that
// changes the lease table. It uses only the reports of attached agents, because a GPU without a recent report may
// be in use.
func (l *Liveness) addReports(sweep *command.Sweep, now time.Time, view Table, contacts []Contact, uptimeMS int64) {
	mayEnd, judges := sweep.EpochMS >= view.Settings().HoldoffMS, now.Sub(l.judged) >= judgeIdleEvery
	var idle []model.IdleJob
	var services []model.ServiceReport
	for i := range contacts {
		c := &contacts[i]
		if !c.Attached {
			continue
		}
		if judges {
			idle = append(idle, c.Idle...)
		}
		for _, r := range c.Services {
			if j := view.Job(r.Job); j != nil && j.Host == c.Host {
				services = append(services, r)
			}
		}
	}
	sweep.Services = view.ReadyReports(services, mayEnd)
	if !judges {
		return
	}
	l.judged = now
	slices.SortFunc(idle, func(a, b model.IdleJob) int { return cmp.Compare(a.Job, b.Job) })
	sweep.Idle, services = view.IdleAndUnusedReports(idle, services, uptimeMS, mayEnd)
	sweep.Services = append(sweep.Services, services...)
}

// silentClients lists the sessions of clients whose state changes the lease table, by job number: a
// client that has become silent, one that is active again, and one that was silent for so long that
// its hold ends. It omits what the table already knows, so that an idle log stays idle.
func (l *Liveness) silentClients(now time.Time, view Table, uptimeMS int64) (silences []command.SessionSilence) {
	afterHoldoff := now.Sub(l.since).Milliseconds() >= view.Settings().HoldoffMS
	clients := make(map[uint64]time.Time, len(l.clients))
	for _, hold := range view.Sessions() {
		last, known := l.clients[hold.Number]
		if known {
			clients[hold.Number] = last
		}
		if len(silences) == maxSilentClients || hold.KillRequested {
			continue
		}
		silence := min(now.Sub(later(l.since, last)).Milliseconds(), uptimeMS-hold.QueuedUptimeMS)
		bound := hold.SessionS * 1000
		switch {
		case silence >= bound && afterHoldoff, silence >= bound/2 && !hold.SessionSilent && !hold.SessionQueue:
			silences = append(silences, command.SessionSilence{Job: hold.Number, SilenceMS: silence})
		case silence < bound/2 && known && hold.SessionSilent:
			silences = append(silences, command.SessionSilence{Job: hold.Number})
		}
	}
	l.clients = clients
	return silences
}

// addAttached adds the return of an attached agent, and the leases that it does not report although
// their jobs may have been ordered.
func (l *Liveness) addAttached(sweep *command.Sweep, now time.Time, view Table, leases []*model.Lease, agent *model.Agent, c *Contact, settings model.Settings) {
	if agent.Silent {
		sweep.Contacts = append(sweep.Contacts, command.AgentContact{Host: agent.Host, Instance: agent.Instance})
	}
	bound := min(settings.LeaseUnstartedMS, settings.LeaseUnnamedMS)
	for _, lease := range leases {
		if l.reported[lease.Number].IsZero() || !lease.Begun && waiting(view, lease) {
			l.reported[lease.Number] = now // the agent could not report the lease before
		}
		last := later(l.since, later(c.AttachedSince, l.reported[lease.Number]))
		if ms := now.Sub(last).Milliseconds(); ms >= bound {
			sweep.Missing = append(sweep.Missing, command.MissingLease{Lease: lease.Number, MissingMS: ms})
		}
	}
}

// waiting reports whether the job of a lease has not been ordered because it waits for files or for rank
// 0.
func waiting(view Table, lease *model.Lease) bool {
	j := view.Job(lease.Jobs[0])
	_, waits := waitsForRank0(view, j)
	return waits || j.AwaitsFiles()
}

// addSilent adds an agent without a session to sweep.Silent, but only if that would change the
// lease table. An idle cluster must not append to the Raft log, even while many hosts are
// unreachable and await an operator's decision. No agent counts as detached before expected, when
// the ReconnectSpread period ends.
func (l *Liveness) addSilent(sweep *command.Sweep, now, expected time.Time, view Table, leases []*model.Lease, agent *model.Agent, c *Contact, settings model.Settings, term uint64, ordered func(job, lease uint64) bool, withheld bool) {
	detached := expected
	if c != nil {
		detached = later(expected, c.DetachedSince)
	}
	silence := command.AgentSilence{
		Host: agent.Host, Instance: agent.Instance,
		SilenceMS:  now.Sub(later(l.since, l.contacts[process{agent.Host, agent.Instance}])).Milliseconds(),
		DetachedMS: max(1, now.Sub(detached).Milliseconds()),
	}
	if silence.DetachedMS < settings.UnknownAfterMS && silence.SilenceMS < settings.UnknownSilenceMS {
		return
	}
	jobs := unordered(view, leases, term, ordered)
	due := !withheld && view.WriteOffDue(agent.Host, sweep.EpochMS, silence.SilenceMS)
	if !due {
		due = view.ReplaceDue(agent.Host, sweep.EpochMS, silence.SilenceMS)
	}
	copies := slices.ContainsFunc(leases, func(l *model.Lease) bool { // these end if they were not ordered
		return len(l.Devices) == 0 && slices.Contains(jobs, l.Jobs[0])
	})
	if !due && !copies && !needsVerdict(view.DevicesOn(agent.Host), len(jobs) > 0) {
		return
	}
	sweep.Silent = append(sweep.Silent, silence)
	sweep.Unordered = append(sweep.Unordered, jobs...)
}

// needsVerdict reports whether a device still counts as available. It also returns true for an
// unknown device with a job that can return to the queue: the job was placed while the sweep for
// the device was in progress.
func needsVerdict(devices []*model.Device, returnable bool) bool {
	for _, d := range devices {
		switch d.State {
		case model.DeviceReady, model.DeviceBusy:
			return true
		case model.DeviceUnknown:
			if returnable && d.Lease != 0 {
				return true
			}
		}
	}
	return false
}

// unordered lists the jobs that were placed on a host in this epoch and whose order was never sent.
// It omits those that stay on their host because of their files.
func unordered(view Table, leases []*model.Lease, term uint64, ordered func(job, lease uint64) bool) []uint64 {
	var jobs []uint64
	for _, lease := range leases {
		if lease.Term != term || lease.Begun {
			continue
		}
		for _, job := range lease.Jobs {
			if !ordered(job, lease.Number) && view.Job(job).FilesHost == "" {
				jobs = append(jobs, job)
			}
		}
	}
	return jobs
}
