package fsm

import (
	"rcd/model"
	"rcd/scheduler"
)

// View is the immutable state at one index. It is safe for concurrent use. The caller must not
// modify the rows that it returns. A View that is kept uses memory for what has changed since.
type View struct {
	index  uint64
	digest Digest

	meta     metaRow
	settings model.Settings

	jobs     table[uint64, model.Job]
	leases   table[uint64, model.Lease]
	devices  table[string, model.Device]
	agents   table[string, model.Agent]
	requests table[string, model.Request]
	sheets   table[string, model.Sheet]  // by model.DeviceID(host, name)
	members  table[string, model.Member] // by ID
	webhooks table[uint64, model.Webhook]
	tokens   table[string, model.Token] // by hash
	quotas   table[string, model.Quota] // by user
	usage    table[string, model.Usage] // by day; see usageKey
	parts    table[uint64, model.BackupPart]
	arrays   table[uint64, model.Array]
	turns    table[string, model.Turn] // by user
	audit    table[uint64, AuditRecord]
	services table[string, model.Service] // by name
	groups   table[string, model.Group]   // by name
	problems table[string, model.Problem]
	issuers  table[string, model.Issuer] // by name
	people   table[string, model.Person] // by name
	revoked  table[string, revokedName]

	groupOf map[string]*model.Group // by host; replaced as a whole, and never iterated

	queue       index[scheduler.Order] // queued jobs, unless they are in lines
	gated       index[scheduler.Order] // queued jobs at a gate, which are not in queue
	claims      index[scheduler.Order] // jobs with a Claim, by number
	returned    index[scheduler.Order] // jobs with earlier attempts, by the end of the last one
	refused     index[scheduler.Order] // queued jobs with RefusedBy, by number
	gatedPins   index[namedKey]        // those of them that are pinned, by device
	dependents  dependents             // jobs at GateAfter, by their parents
	readers     dependents             // jobs that have not ended, by their sources
	repeats     dependents             // jobs by the job or array that they repeat
	directories index[namedKey]        // jobs by the host whose directory they need
	bound       index[namedKey]        // jobs by the host to which they are bound
	results     index[namedKey]        // jobs whose stored results are needed, by their owner and bundle
	receipts    index[namedKey]        // jobs with a Work.Receipt, by host, then by its serial
	spared      index[namedKey]        // finished jobs that must not be pruned, by submitter
	keptResults index[scheduler.Order] // finished jobs with stored results, by keptSinceMS
	keptByHost  index[namedKey]        // the same, by the host of their run
	retained    index[scheduler.Order] // those of keptResults with Work.Retained
	byWorth     index[namedKey]        // like byUserEnd, but first by worthOf
	byState     index[scheduler.Order] // jobs by state, then by number
	byEnd       index[scheduler.Order] // terminal jobs by the uptime of their end
	transfers   index[scheduler.Order] // those of byEnd that are transfers
	endedBare   index[scheduler.Order] // the other prunable jobs of byEnd, if they have no directory
	endedFiles  index[scheduler.Order] // and if they have one
	byStart     index[scheduler.Order] // queued jobs by their deadline to start
	byHold      index[scheduler.Order] // jobs by the hold that they run or ran inside
	copies      index[namedKey]        // active copies by host
	bundles     index[namedKey]        // jobs that have not ended, by their owner and bundle
	sessions    index[scheduler.Order] // jobs that end when their client is silent
	pinned      index[namedKey]        // queued jobs by the device that they are pinned to, in scheduling order
	bySelector  index[namedKey]        // the other queued jobs by selector, in scheduling order
	byDevice    index[namedKey]        // jobs by the devices that they were placed on, or are pinned to
	bySubmitter index[namedKey]
	byName      index[namedKey] // jobs that have a name
	away        index[namedKey] // jobs that wait for the files of a silent host
	earlierDirs index[namedKey] // jobs by the hosts that have directories of their earlier attempts
	byUserEnd   index[namedKey] // prunable jobs by submitter, then like byEnd
	lines       index[lineKey]  // queued jobs by submitter, only with fair_turns
	held        holdings
	tallies     tallies
	requestAge  index[requestKey] // requests by age

	queuedBytes   int64 // of queued jobs, by jobBytes
	finishedBytes int64 // of terminal jobs
	transferBytes int64 // the part of finishedBytes that transfers have

	marks []mark // newest last, not replicated; see Machine.DigestAt

	reservation *scheduler.Reservation // of devices for the first job that needs several; nil: none
	further     []scheduler.Reservation
	inLine      map[string]scheduler.NextInLine // by user
}

// metaRow contains the state that is not in a table.
type metaRow struct {
	Generation  uint64 `cbor:"1,keyasint"`
	Feature     uint32 `cbor:"2,keyasint"`
	Term        uint64 `cbor:"3,keyasint"` // epoch
	EpochNode   string `cbor:"4,keyasint"`
	EpochIndex  uint64 `cbor:"5,keyasint"`
	EpochUptime int64  `cbor:"6,keyasint"` // uptime in ns when the epoch began
	Stamp       int64  `cbor:"7,keyasint"` // latest stamp of the epoch, Unix ns
	Now         int64  `cbor:"8,keyasint"` // Unix ns
	Uptime      int64  `cbor:"9,keyasint"` // ns
	LastJob     uint64 `cbor:"10,keyasint"`
	LastLease   uint64 `cbor:"11,keyasint"`

	CheckIndex uint64 `cbor:"12,keyasint"` // last checkpoint at which a majority agreed
	CheckHigh  uint64 `cbor:"13,keyasint"` // its digest
	CheckLow   uint64 `cbor:"14,keyasint"`

	// WithheldUptime is when a mass write-off was withheld (ns, 0: none is), and WithheldTerm the
	// first epoch that did so.
	WithheldTerm   uint64 `cbor:"15,keyasint"`
	WithheldUptime int64  `cbor:"16,keyasint"`
	WithheldLast   uint64 `cbor:"17,keyasint"` // last epoch that withheld it

	Webhooks    bool   `cbor:"18,keyasint"` // the leader of the epoch sends webhooks
	LastWebhook uint64 `cbor:"19,keyasint"`
	LastToken   uint64 `cbor:"20,keyasint"`

	// Recovered is the highest generation of a leader's identity; 0: the first. LostJob is the highest
	// job number that a lost lease table can have issued; 0: none was lost. Cluster is the ID of the
	// lost cluster that this one replaces, or "". The numbers of the fields differ from others in two
	// bits, so that a flipped bit in a snapshot is always an error.
	Recovered uint64 `cbor:"22,keyasint,omitempty"`
	LostJob   uint64 `cbor:"24,keyasint,omitempty"`
	Cluster   string `cbor:"26,keyasint,omitempty"`

	// The job that has the reservation with fair_turns; see scheduler.Kept.
	KeptJob     uint64 `cbor:"150,keyasint,omitempty"`
	KeptSinceMS int64  `cbor:"153,keyasint,omitempty"`
	KeptDevices int64  `cbor:"156,keyasint,omitempty"`

	// RestoreGates: jobs may be at model.GateRestore.
	RestoreGates bool `cbor:"281,keyasint,omitempty"`
	// Promised is scheduler.Scheduler.Promised.
	Promised uint64 `cbor:"313,keyasint,omitempty"`
	// InLine are the jobs of scheduler.Scheduler.InLine, sorted.
	InLine []uint64 `cbor:"708,keyasint,omitempty"`
	// Gaps are the jumps of Now, oldest first. SetBackMS is how far all times were moved back for a clock that may
	// have been behind. See cluster_time.go.
	Gaps      []gap `cbor:"890,keyasint,omitempty"`
	SetBackMS int64 `cbor:"893,keyasint,omitempty"`
}

// featureLevel is the highest feature level that this build supports. A new cluster starts at
// firstLevel in every build, so that all builds compute the same digests from its log.
const (
	featureLevel  = 12
	firstLevel    = 1
	levelFill     = 2 // scheduler.Scheduler.FillUnknown
	levelRetry    = 2 // which jobs are retried after the failure of a host
	levelLost     = 2 // how the jobs of a lost lease table are restored and adopted
	levelBlame    = 3 // a job that its host has stopped is retried and makes no device suspect; Job.Earlier
	levelChecks   = 3 // Device.NeedsProof
	levelPause    = 3 // Device.FailedUsers, scheduler.Scheduler.LastResort
	levelFair     = 3 // users share limits, see submit_admit.go
	levelGPUs     = 3 // scheduler.Scheduler.Hardware
	levelUnits    = 3 // scheduler.Scheduler.Units; unknown units are rejected
	levelCapacity = 3 // the changes of the capacity are recorded
	levelRacks    = 3 // scheduler.Scheduler.Racks; silent racks are reported
	levelArrays   = 3 // a batch keeps the results of its pruned jobs
	levelMembers  = 3 // the members of an array that works elsewhere can make a device suspect
	levelTurns    = 3 // the setting fair_turns; scheduler.Scheduler.LargeJobs
	levelQueue    = 4 // scheduler.Scheduler.Promises and Invisible; Job.Large; the setting max_priority
	levelReturn   = 3 // the return of a device with its lease obeys Agent.ManualClear, and is reported
)

func emptyView() *View {
	v := &View{
		meta:     metaRow{Generation: 1, Feature: firstLevel},
		settings: model.DefaultSettings(),
		jobs:     newTable(tableJobs, func(j *model.Job) uint64 { return j.Number }),
		leases:   newTable(tableLeases, func(l *model.Lease) uint64 { return l.Number }),
		devices:  newTable(tableDevices, func(d *model.Device) string { return d.ID }),
		agents:   newTable(tableAgents, func(a *model.Agent) string { return a.Host }),
		requests: newTable(tableRequests, func(q *model.Request) string { return requestName(q.Scope, q.ID) }),
		sheets:   newTable(tableSheets, func(s *model.Sheet) string { return model.DeviceID(s.Host, s.Name) }),
		members:  newTable(tableMembers, func(m *model.Member) string { return m.ID }),
		webhooks: newTable(tableWebhooks, func(w *model.Webhook) uint64 { return w.Number }),
		tokens:   newTable(tableTokens, func(t *model.Token) string { return string(t.Hash) }),
		quotas:   newTable(tableQuotas, func(q *model.Quota) string { return q.User }),
		usage:    newTable(tableUsage, func(u *model.Usage) string { return usageKey(u.Day, u.By, u.Name) }),
		turns:    newTable(tableTurns, func(t *model.Turn) string { return t.User }),
		parts:    newTable(tableParts, func(p *model.BackupPart) uint64 { return p.Number }),
		arrays:   newTable(tableArrays, func(a *model.Array) uint64 { return a.Number }),
		audit:    newTable(tableAudit, func(r *AuditRecord) uint64 { return r.Number }),
		services: newTable(tableServices, func(s *model.Service) string { return s.Name }),
		groups:   newTable(tableGroups, func(g *model.Group) string { return g.Name }),
		problems: newTable(tableProblems, (*model.Problem).Key),
		issuers:  newTable(tableIssuers, func(i *model.Issuer) string { return i.Name }),
		people:   newTable(tablePeople, func(p *model.Person) string { return p.Name }),
		revoked:  newTable(tableRevoked, func(r *revokedName) string { return r.Name }),
	}
	v.jobs.stored = storedJob
	for _, x := range v.indexes() {
		x.clear()
	}
	return v
}

// Reservation returns the devices that are reserved for the first queued job that needs several, or
// nil. The caller must not modify it.
func (v *View) Reservation() *scheduler.Reservation { return v.reservation }

// FurtherReservations returns those for other hosts that keep a free or preemptible device. They are no promise. The
// caller must not modify them.
func (v *View) FurtherReservations() []scheduler.Reservation { return v.further }

// publishPass stores what readers need from the last pass of a scheduler.
func (v *View) publishPass(s *scheduler.Scheduler) {
	v.reservation, v.further, v.inLine = s.Reservation(), s.FurtherReservations(), s.InLine()
}

// tables lists every table, in the order of snapshots and of their IDs.
func (v *View) tables() []rows {
	return []rows{&v.jobs, &v.leases, &v.devices, &v.agents, &v.requests, &v.sheets, &v.members, &v.webhooks, &v.tokens, &v.quotas, &v.usage, &v.parts, &v.arrays, &v.turns, &v.audit, &v.services, &v.groups, &v.problems, &v.issuers, &v.people, &v.revoked}
}

// indexes lists every index.
func (v *View) indexes() []keys {
	return []keys{
		&v.queue, &v.byState, &v.byEnd, &v.byStart, &v.byHold, &v.sessions, &v.pinned, &v.bySelector, &v.byDevice, &v.bySubmitter, &v.requestAge, &v.copies,
		&v.byUserEnd, &v.bundles, &v.byName, &v.held, &v.lines, &v.tallies, &v.gated, &v.gatedPins, &v.claims, &v.dependents, &v.returned,
		&v.readers, &v.directories, &v.bound, &v.results, &v.spared, &v.refused, &v.repeats,
		&v.away, &v.earlierDirs, &v.receipts,
		&v.keptResults, &v.keptByHost, &v.retained, &v.byWorth, &v.transfers, &v.endedBare, &v.endedFiles,
	}
}

// clone returns a copy that does not change with v. Its cost does not depend on the size of the
// state.
func (v *View) clone() *View {
	c := *v
	for _, t := range c.tables() {
		t.fork()
	}
	for _, x := range c.indexes() {
		x.fork()
	}
	return &c
}

// seal computes the digest after an entry.
func (v *View) seal(h *hasher) {
	v.digest = hashRow(h, tableMeta, "", &v.meta)
	v.digest.add(hashRow(h, tableSettings, "", &v.settings))
	for _, t := range v.tables() {
		t.seal(h)
		v.digest.add(t.share())
	}
}
