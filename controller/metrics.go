package controller

import (
	"context"
	"net/http"
	"time"

	"rcd/controller/api"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/metrics"
	"rcd/model"
	"rcd/wire"
)

// The metrics of each controller.
var (
	metricInfo      = metrics.Gauge("rc_controller_info", "1, with the ID and the version of the controller.", "node", "version")
	metricReady     = metrics.Gauge("rc_controller_ready", "1 if the controller can serve requests. If not, /readyz shows the reason.")
	metricSessions  = metrics.Gauge("rc_agent_sessions", "Hosts that are connected to this controller.")
	metricAlarms    = metrics.Gauge("rc_alarms", "1 for each alarm that this controller reports.", "code")
	metricLeader    = metrics.Gauge("rc_raft_leader", "1 if this controller is the leader.")
	metricTerm      = metrics.Gauge("rc_raft_term", "Raft term.")
	metricVoters    = metrics.Gauge("rc_raft_voters", "Controllers with a vote.")
	metricLast      = metrics.Gauge("rc_raft_last_log_index", "Index of the last log entry.")
	metricCommitted = metrics.Gauge("rc_raft_commit_index", "Index of the last committed entry that this controller knows.")
	metricApplied   = metrics.Gauge("rc_raft_applied_index", "Index of the last entry in the lease table.")
	metricSnapshot  = metrics.Gauge("rc_raft_snapshot_index", "Index of the last snapshot.")
	metricReplay    = metrics.Gauge("rc_raft_replay_remaining_entries", "Log entries that a replaying controller has yet to apply; 0 unless it is replaying.")
	metricStarved   = metrics.Gauge("rc_controller_cpu_starved", "1 if the controller was short of CPU time in the last minute.")
	metricCopied    = metrics.Total("rc_output_copied_bytes_total", "Job output that this controller has copied.")
	metricCopies    = metrics.Gauge("rc_output_copies_bytes", "Size of the copies of job output.")
	metricCopyLimit = metrics.Gauge("rc_output_copies_limit_bytes", "Maximum size of the copies of job output.")
)

// The metrics of the cluster. Only the leader has them, so that sums are correct and no value is old.
var (
	metricDevices     = metrics.Gauge("rc_devices", "Devices by what a new job can expect of them.", "state")
	metricAvailable   = metrics.Gauge("rc_devices_by_availability", "Devices by what a person can expect of them, as rc devices shows it.", "availability")
	metricParts       = metrics.Gauge("rc_gpu_parts", "Those of rc_devices_by_availability that are parts of divided GPUs.", "availability")
	metricPreemptible = metrics.Gauge("rc_devices_preemptible", "Busy devices whose job is preemptible.")
	metricFull        = metrics.Gauge("rc_devices_full", "Devices that are used outside rc and full, so that jobs wait instead of getting them.")
	metricJobs        = metrics.Gauge("rc_jobs", "Jobs that have not ended.", "state")
	metricSurvives    = metrics.Gauge("rc_survives_rack_loss", "1 if the cluster survives the loss of any one rack now, 0 if not; absent if that is not known.")
	metricLeases      = metrics.Gauge("rc_leases", "Live leases.")
	metricFirstWait   = metrics.Gauge("rc_queue_first_wait_seconds", "Time since the first ordinary job of the queue was submitted; 0 if there is none.")
	metricContact     = metrics.Gauge("rc_host_contact_age_seconds", "Time since the last contact with a host.", "host")
	metricUnable      = metrics.Gauge("rc_host_unable", "1 while a host in contact has no room for files, or cannot start containers; otherwise absent.", "host", "ability")
	metricClock       = metrics.Gauge("rc_host_clock_offset_seconds", "Clock of a host minus the median of those of the controllers; only from 0.1 s.", "host")
)

// measurements count events that leave no state. Events of jobs are counted by the leader at that time, so the
// sum over all controllers is the number for the cluster.
type measurements struct {
	set             *metrics.Set
	commit, apply   metrics.Histogram
	wait            metrics.Histogram
	ended, returned metrics.Counter
	leaderChanges   metrics.Counter
	requests        *metrics.Requests
}

// causeRefused is the cause in rc_jobs_returned_total of a job that a host could not start.
const causeRefused = "refused"

func newMeasurements() *measurements {
	const ms, day = time.Millisecond, 24 * time.Hour
	set := metrics.New()
	return &measurements{
		set: set, requests: set.Requests(),
		commit: set.Histogram("rc_raft_commit_seconds", "Time in which the leader has committed and applied a change.",
			ms, 2*ms, 5*ms, 10*ms, 20*ms, 50*ms, 100*ms, 200*ms, 500*ms, time.Second, 2*time.Second, 5*time.Second),
		apply: set.Histogram("rc_raft_apply_seconds", "Time in which a log entry was applied to the lease table.",
			ms/10, ms/4, ms, 4*ms, 16*ms, 64*ms, 256*ms, time.Second),
		wait: set.Histogram("rc_queue_wait_seconds", "Time in the queue of ordinary jobs that got a device.",
			time.Second, 10*time.Second, time.Minute, 5*time.Minute, 15*time.Minute, time.Hour, 4*time.Hour, 12*time.Hour, day, 3*day, 7*day),
		ended: set.Counter("rc_jobs_ended_total", "Jobs that have ended.", "state",
			model.JobSucceeded.String(), model.JobFailed.String(), model.JobKilled.String(), model.JobLost.String()),
		returned: set.Counter("rc_jobs_returned_total", "Runs of jobs that were stopped or refused, and have returned to the queue.", "cause",
			model.EndPreempted.String(), model.EndRequeued.String(), causeRefused),
		leaderChanges: set.Counter("rc_raft_leader_changes_total", "Leader changes that this controller has witnessed. The causes silence and stepdown are timeouts.", "cause",
			string(command.ObservedTransfer), string(command.ObservedRefused), string(command.ObservedSilence), string(command.ObservedStepDown), string(command.ObservedStart)),
	}
}

// count counts the events of an entry. Jobs inside a hold and copies do not wait in the queue, and a job that
// is tried again has waited before.
func (m *measurements) count(view *fsm.View, events []command.Event) {
	for _, e := range events {
		if e.Kind != command.EventJobPlaced && e.Kind != command.EventJobEnded {
			continue
		}
		j := view.Job(e.Job)
		switch {
		case j == nil:
		case e.Kind == command.EventJobPlaced && j.Kind != model.KindCopy && j.Hold == 0 && j.Rank == 0 && j.Attempt == 0 && !j.Preemptible:
			// Only QueuedAtMS excludes the time at a gate, and only uptime the time without a leader.
			m.wait.Observe(time.Duration(min(view.UptimeMS()-j.QueuedUptimeMS, view.NowMS()-j.QueuedAtMS)) * time.Millisecond)
		case e.Kind == command.EventJobEnded && j.Kind == model.KindJob && j.State.Terminal():
			m.ended.Count(j.State.String())
		case e.Kind == command.EventJobEnded && j.Rank == 0 && len(j.Earlier) > 0:
			if last := &j.Earlier[len(j.Earlier)-1]; last.Refused {
				m.returned.Count(causeRefused)
			} else if cause := last.Kill.Cause; cause.Returns() {
				m.returned.Count(cause.End().String())
			}
		}
	}
}

// Metrics implements api.Backend.
func (c *Controller) Metrics(ready bool) http.Handler {
	return c.metrics.set.Handler(c.log, func(r *http.Request, emit metrics.Emit) {
		emit(metricReady, metrics.Bool(ready))
		c.ownMetrics(r.Context(), emit)
		c.bundleMetrics(emit)
		c.backupMetrics(emit)
		c.callMetrics(emit)
		c.problemMetrics(r.Context(), emit)
		if c.Leader().Self {
			c.clusterMetrics(emit)
			c.rackMetrics(r.Context(), emit)
		}
	})
}

func (c *Controller) ownMetrics(ctx context.Context, emit metrics.Emit) {
	s := c.RaftStatus(ctx)
	emit(metricInfo, 1, s.Node, c.config.Version)
	emit(metricSessions, float64(s.Attached))
	raised := map[string]bool{} // a duplicate series would fail the scrape
	for _, alarm := range s.Alarms {
		raised[alarm.Code] = true
	}
	for code := range raised {
		emit(metricAlarms, 1, code)
	}
	emit(metricLeader, metrics.Bool(c.Leader().Self))
	emit(metricTerm, float64(s.Term))
	emit(metricVoters, float64(len(s.Voters)))
	emit(metricLast, float64(s.LastLog))
	emit(metricCommitted, float64(s.Commit))
	emit(metricApplied, float64(s.FSMIndex))
	emit(metricSnapshot, float64(s.LastSnapshot))
	remaining := uint64(0)
	if r := c.replay(); r != nil {
		remaining = max(r.Target-r.Applied, 1) // nonzero even while a snapshot is loading
	}
	emit(metricReplay, float64(remaining))
	emit(metricStarved, metrics.Bool(c.starvation.isRecent()))
	if store := c.copier.Store(); store != nil && s.OutputCopies != nil {
		emit(metricCopied, float64(store.Copied()))
		emit(metricCopies, float64(s.OutputCopies.Bytes))
		emit(metricCopyLimit, float64(s.OutputCopies.Limit))
	}
}

func (c *Controller) clusterMetrics(emit metrics.Emit) {
	view := c.machine.View()
	devices, parts := api.CountDevices(view)
	counts := view.Counts()
	emit(metricDevices, float64(devices.Free), "free")
	emit(metricDevices, float64(devices.Busy), "busy")
	emit(metricDevices, float64(devices.UsedOutside), "used_outside")
	emit(metricDevices, float64(devices.Claimed), "claimed")
	emit(metricDevices, float64(devices.Display), "display_card")
	emit(metricPreemptible, float64(devices.Preemptible))
	emit(metricFull, float64(devices.Full))
	emit(metricDevices, float64(devices.Drained), "drained")
	emit(metricDevices, float64(devices.OutOfService), "out_of_service")
	for _, a := range wire.Availabilities() {
		if a == wire.DeviceForeign { // it depends on the caller
			continue
		}
		emit(metricAvailable, float64(devices.Of(a)), string(a))
		emit(metricParts, float64(parts.Of(a)), string(a))
	}
	emit(metricJobs, float64(counts.Queued), "queued")
	emit(metricJobs, float64(counts.Active), "active")
	emit(metricLeases, float64(counts.Leases))
	wait := time.Duration(0)
	for first := range view.Queued() {
		if !first.Preemptible { // those are last
			wait = c.now(view).Sub(time.UnixMilli(first.QueuedAtMS))
		}
		break
	}
	emit(metricFirstWait, max(wait, 0).Seconds())
	c.silentRackMetrics(view, emit)
	c.serviceMetrics(view, emit)
	storageMetrics(c.hub.Contacts(), emit)
	ages, _ := c.contactAges(view)
	for host, age := range ages {
		emit(metricContact, age.Seconds(), host)
	}
	for _, h := range view.UnableHosts() {
		for _, n := range h.Inabilities {
			emit(metricUnable, 1, h.Host, n.Ability.String())
		}
	}
	for host, offset := range c.hostClocks() {
		emit(metricClock, offset.Seconds(), host)
	}
}

func (c *Controller) rackMetrics(ctx context.Context, emit metrics.Emit) {
	if s := api.RackSurvival(c.RaftPeers(ctx), c.machine.View()); s != nil && s.Verdict != wire.SurvivalUnknown {
		emit(metricSurvives, metrics.Bool(s.Verdict == wire.Survives))
	}
}
