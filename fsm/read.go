package fsm

import (
	"cmp"
	"errors"
	"iter"
	"slices"
	"strconv"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/scheduler"
)

// ErrNotFound means that there is no row with this ID.
var ErrNotFound = errors.New("not found")

// ErrAmbiguous means that several job IDs have this prefix.
var ErrAmbiguous = errors.New("ambiguous job ID prefix")

// Index returns the index of the last entry.
func (v *View) Index() uint64 { return v.index }

// LastJob returns the highest job number in use. It distinguishes pruned jobs from numbers that
// this replica does not know yet.
func (v *View) LastJob() uint64 { return v.meta.LastJob }

// Digest returns the digest of the rows.
func (v *View) Digest() Digest { return v.digest }

// Term returns the epoch, which is the last term that has begun.
func (v *View) Term() uint64 { return v.meta.Term }

// NowMS returns the cluster time in Unix milliseconds, for display.
func (v *View) NowMS() int64 { return v.meta.Now / nsPerMS }

// UptimeMS returns the uptime of the cluster, in which timeouts are measured.
func (v *View) UptimeMS() int64 { return v.meta.Uptime / nsPerMS }

// uptimeAt returns the uptime at a time in cluster time, which is later than that of the view if the
// log is idle.
func (v *View) uptimeAt(nowMS int64) int64 { return v.UptimeMS() + max(nowMS-v.NowMS(), 0) }

const nsPerMS = 1_000_000

// EpochUptimeMS returns the uptime at which the epoch began.
func (v *View) EpochUptimeMS() int64 { return v.meta.EpochUptime / nsPerMS }

// Settings returns the replicated settings.
func (v *View) Settings() model.Settings { return v.settings }

// Generation returns the generation of the cluster.
func (v *View) Generation() uint64 { return v.meta.Generation }

// FeatureLevel returns the current feature level.
func (v *View) FeatureLevel() uint32 { return v.meta.Feature }

// Job returns the job with this number, or nil.
func (v *View) Job(number uint64) *model.Job { return v.jobs.get(number) }

// ResolveJob returns the job with this ID, or for the prefixes "j" and "j-" the only job. A longer prefix
// is itself an ID, and never stands for another job. It returns ErrNotFound or ErrAmbiguous.
func (v *View) ResolveJob(idOrPrefix string) (*model.Job, error) {
	number, _ := model.ParseJobID(idOrPrefix)
	if idOrPrefix == "j" || idOrPrefix == "j-" {
		if v.jobs.len() > 1 {
			return nil, ErrAmbiguous
		}
		number, _, _ = v.jobs.tree.Min()
	}
	if j := v.jobs.get(number); j != nil {
		return j, nil
	}
	return nil, ErrNotFound
}

// GoneMessage returns the message for the ID of a job or an array that has left the history. It is
// zero if the number is in use, or was never issued.
func (v *View) GoneMessage(id string) suggest.Message {
	number, isArray := model.ParseArrayID(id)
	if !isArray {
		number, _ = model.ParseJobID(id)
	}
	switch {
	case number == 0 || number > v.meta.LastJob || v.jobs.get(number) != nil:
		return suggest.Message{}
	case isArray && v.Array(number) != nil:
		return suggest.Message{}
	case number <= v.meta.LostJob: // see replaceLost
		return suggest.Text(id + " has left the history, or was lost or skipped when the cluster was restored").With(steps.ListJobs)
	case isArray:
		return suggest.Text(id + " has left the history, or was no array").With(steps.ListJobs)
	}
	return suggest.Text(id + " has ended and has left the history").With(suggest.RC("Show what happened to it", "why", id))
}

// notFound rejects the ID of a job or an array without a row. kind is "job", "hold" or "array", and
// list is the step for an ID that never existed.
func (v *View) notFound(kind, id string, list suggest.Step) outcome {
	if gone := v.GoneMessage(id); !gone.IsZero() {
		return reject(command.NotFound, "%s", gone.Text).with(gone.Steps...)
	}
	return reject(command.NotFound, "no such %s %s", kind, id).with(list)
}

// Device returns the device with this ID, or nil.
func (v *View) Device(id string) *model.Device { return v.devices.get(id) }

// Devices returns all devices by ID, without slots. The caller owns the slice.
func (v *View) Devices() []*model.Device { return withoutSlots(v.devices.all()) }

// DevicesWithPrefix yields the devices and slots whose IDs start with prefix, by ID.
func (v *View) DevicesWithPrefix(prefix string) iter.Seq[*model.Device] {
	return func(yield func(*model.Device) bool) {
		for id, d := range v.devices.from(prefix) {
			if !strings.HasPrefix(id, prefix) || !yield(d) {
				return
			}
		}
	}
}

// DevicesOn returns the devices of a host by ID, with its slots. The caller owns the slice.
func (v *View) DevicesOn(host string) []*model.Device {
	return rowsOn(&v.devices, host, func(d *model.Device) string { return d.Host })
}

// rowsOn returns the rows of a host from a table with device IDs as keys. It skips the rows of other
// hosts whose names start with the name of this host and a colon.
func rowsOn[V any](t *table[string, V], host string, hostOf func(*V) string) []*V {
	var rows []*V
	prefix := model.DeviceID(host, "")
	for id, row := range t.from(prefix) {
		if !strings.HasPrefix(id, prefix) {
			break
		}
		if hostOf(row) == host {
			rows = append(rows, row)
		}
	}
	return rows
}

// Agent returns the agent of a host, or nil.
func (v *View) Agent(host string) *model.Agent { return v.agents.get(host) }

// Registered reports whether an agent process is the registered one of its host. An operator can
// remove a host while it reconnects; its agent registers again only in a new session.
func (v *View) Registered(host, instance string) bool {
	a := v.Agent(host)
	return a != nil && a.Instance == instance
}

// Agents returns all agents by host. The caller owns the slice.
func (v *View) Agents() []*model.Agent { return v.agents.all() }

// Members returns the recorded controllers by ID. The caller owns the slice.
func (v *View) Members() []*model.Member { return v.members.all() }

// Lease returns the live lease with this number, or nil.
func (v *View) Lease(number uint64) *model.Lease { return v.leases.get(number) }

// Leases returns the live leases by number. The caller owns the slice.
func (v *View) Leases() []*model.Lease { return v.leases.all() }

// LeasesOn returns the live leases on a host by number. The caller owns the slice.
func (v *View) LeasesOn(host string) []*model.Lease {
	var numbers []uint64
	for _, d := range v.DevicesOn(host) {
		if d.Lease != 0 {
			numbers = append(numbers, d.Lease)
		}
	}
	for _, j := range v.copiesOn(host) {
		numbers = append(numbers, j.Lease)
	}
	slices.Sort(numbers)
	numbers = slices.Compact(numbers) // a lease can have several devices
	rows := make([]*model.Lease, len(numbers))
	for i, number := range numbers {
		rows[i] = v.leases.get(number)
	}
	return rows
}

// LiveJobsOn returns the jobs with a live lease on a host, sorted by lease. An agent must kill all
// other jobs. The caller owns the slice.
func (v *View) LiveJobsOn(host string) []*model.Job {
	var rows []*model.Job
	for _, l := range v.LeasesOn(host) {
		for _, number := range l.Jobs {
			rows = append(rows, v.jobs.get(number))
		}
	}
	return rows
}

// RequestFor returns the stored request with this ID, or nil.
func (v *View) RequestFor(scope, id string) *model.Request {
	return v.requests.get(requestName(scope, id))
}

// RecoveryHistory describes the automatic returns of a device from quarantine.
type RecoveryHistory struct {
	Recoveries []model.Recovery // within the window, newest first
	Remaining  int64            // automatic returns left; 0: the next quarantine requires an operator
	Limit      int64
	WindowMS   int64
}

// RecoveryHistory returns the automatic returns of a device within the window, or ErrNotFound.
func (v *View) RecoveryHistory(device string) (RecoveryHistory, error) {
	d := v.devices.get(device)
	if d == nil {
		return RecoveryHistory{}, ErrNotFound
	}
	h := RecoveryHistory{Limit: v.settings.FlapLimit, WindowMS: v.settings.FlapWindowMS}
	for i := len(d.Recoveries) - 1; i >= 0; i-- {
		if r := d.Recoveries[i]; r.UptimeMS > v.UptimeMS()-h.WindowMS {
			h.Recoveries = append(h.Recoveries, r)
		}
	}
	h.Remaining = max(0, h.Limit-int64(len(h.Recoveries)))
	return h, nil
}

// Counts are table sizes for status pages and metrics.
type Counts struct {
	Jobs, Queued, Active, Finished int
	Leases, Devices, Agents        int
	Requests                       int
}

// Counts returns the sizes of the tables. Its cost does not depend on them.
func (v *View) Counts() Counts {
	queued := v.queueLen() + v.gated.len()
	return Counts{
		Jobs: v.jobs.len(), Queued: queued, Active: v.jobs.len() - queued - v.byEnd.len(), Finished: v.byEnd.len(),
		Leases: v.leases.len(), Devices: v.devices.len(), Agents: v.agents.len(), Requests: v.requests.len(),
	}
}

// PruneNeeded reports whether a job.prune would delete anything except tokens; see TokensExpired.
func (v *View) PruneNeeded() bool {
	if _, ok := v.prunableJob(firstOrder); ok || v.prunableTransfer() != 0 || v.uploadStale() {
		return true
	}
	if len(v.expiredLastCopies(1)) > 0 {
		return true
	}
	oldest, ok := v.requestAge.tree.Min()
	return ok && v.requestsNearlyFull() && v.UptimeMS()-oldest.uptime >= v.settings.RequestMinAgeMS
}

// String describes the view for logs.
func (v *View) String() string {
	return "index " + strconv.FormatUint(v.index, 10) + " digest " + v.digest.String()
}

// Queued yields the queued jobs in scheduling order, without those at a gate; see AllQueued.
func (v *View) Queued() iter.Seq[*model.Job] {
	if v.settings.FairTurns {
		return v.inTurns
	}
	return func(yield func(*model.Job) bool) {
		v.queue.tree.Scan(func(o scheduler.Order) bool { return yield(v.jobs.get(o.Number)) })
	}
}

// Active returns the assigned and running jobs, newest first. The caller owns the slice.
func (v *View) Active() []*model.Job {
	rows := append(v.jobsAt(&v.byState, int64(model.JobAssigned)), v.jobsAt(&v.byState, int64(model.JobRunning))...)
	slices.SortFunc(rows, func(a, b *model.Job) int { return cmp.Compare(b.Number, a.Number) })
	return rows
}

// EndedAfter returns the jobs that ended after an uptime in milliseconds, newest first.
func (v *View) EndedAfter(uptimeMS int64) iter.Seq[*model.Job] {
	return func(yield func(*model.Job) bool) {
		v.byEnd.tree.Reverse(func(o scheduler.Order) bool { return o.At > uptimeMS && yield(v.jobs.get(o.Number)) })
	}
}

// Sessions returns the jobs that end when their client is silent, by number. The caller owns the
// slice.
func (v *View) Sessions() []*model.Job { return v.jobsAt(&v.sessions, 0) }

// jobsAt returns the jobs with this value in an index, by number.
func (v *View) jobsAt(x *index[scheduler.Order], at int64) []*model.Job {
	var rows []*model.Job
	x.tree.Ascend(scheduler.Order{At: at}, func(k scheduler.Order) bool {
		if k.At == at {
			rows = append(rows, v.jobs.get(k.Number))
		}
		return k.At == at
	})
	return rows
}

// QueuePosition returns the place of a job from 1, or 0 if it is not queued. It counts the jobs
// ahead that are pinned to the same device or, for a job with a selector, all jobs ahead. Without
// fair_turns, the cost does not depend on the length of the queue.
func (v *View) QueuePosition(number uint64) int {
	j := v.jobs.get(number)
	switch {
	case j == nil || !j.InQueue():
		return 0
	case v.settings.FairTurns:
		return v.positionInTurns(j)
	case j.Pinned == "" || j.PerHost() > 1:
		return v.queue.rank(scheduler.OrderOf(j)) + 1
	}
	return v.pinned.rank(namedKey{j.Pinned, scheduler.OrderOf(j)}) - v.pinned.rank(namedKey{j.Pinned, firstOrder}) + 1
}

// Cluster returns the ID of the lost cluster that this one replaces, or "".
func (v *View) Cluster() string { return v.meta.Cluster }

// HasLabel reports whether a device has a label, also a device that its host no longer declares.
func (v *View) HasLabel(key string) bool {
	for _, d := range v.devices.scan {
		if _, has := d.Label(key); has && !d.IsSlot() {
			return true
		}
	}
	return false
}
