package controller

import (
	"context"
	"log/slog"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"rcd/controller/copies"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/clock"
	"rcd/model"
	"rcd/wire"
)

// copiesDir is the directory for copies of output, inside the data directory.
const copiesDir = "output"

// Limits and intervals of copying.
const (
	maxCopying    = 64                     // concurrent copies; each connection needs about 150 KB
	copyTurn      = 5 * time.Second        // time slice for one output while others wait
	copyTick      = time.Second            // interval of checks for new work
	copyCleanup   = time.Minute            // interval of checks for pruned jobs and damaged copies
	copyRetry     = time.Hour              // interval at which all incomplete copies are tried again
	copyAlarmHold = 30 * time.Second       // time without a rejected write before the alarm is cleared
	copyFirst     = 100 * time.Millisecond // first pause after an attempt, doubled each time without progress
	copyLast      = 5 * time.Second        // maximum pause
	copyTries     = 10                     // attempts without progress after the end of a job
	maxCopyTasks  = 4096                   // outputs with a goroutine

	// maxResumed is the number of ended jobs whose copies start in one copyTick. Each copy needs a new
	// connection. Without a limit, a new controller opened 700 a second, and reads took 80 ms instead of 2 ms.
	maxResumed = 100
)

// copying maintains the output copies of this controller. The leader copies from the hosts, the
// others copy from the leader and, after a job has ended, from any controller that has more. Each
// output has a goroutine until its copy is complete or no source has more. It proposes no commands
// and never waits for Raft.
type copying struct {
	c      *Controller
	limit  atomic.Pointer[copies.Limit] // never nil
	perJob int64
	disk   func(dir string) (size, free int64, err error)
	log    *slog.Logger
	// store is nil until the cluster ID is known and the directory was read.
	store   atomic.Pointer[copies.Store]
	pace    pace
	slots   *semaphore.Weighted
	waiting atomic.Int64           // number of outputs that wait for a slot
	refused atomic.Pointer[string] // why the store rejected data since the last check
	pending atomic.Int64           // see countPending

	mu    sync.Mutex               // guards the fields below
	tasks map[uint64]chan struct{} // by job; the channel receives when the job has changed
	hosts map[string]bool          // hosts that have returned since the last check
	below uint64                   // all jobs with a smaller number are to be checked

	// Owned by run.
	backlog     []uint64 // ended jobs whose copies wait for their start, in order
	inBacklog   map[uint64]bool
	reported    string // last reported reason why copying has stopped; "" if it has not
	reportedAt  time.Time
	lastRefused time.Time // last time when there was a reason
}

func newCopying(c *Controller, config Config, deps Deps, log *slog.Logger) *copying {
	k := &copying{
		c: c, perJob: deps.CopyBytes, disk: deps.Disk, log: log, inBacklog: map[uint64]bool{},
		slots: semaphore.NewWeighted(maxCopying), tasks: map[uint64]chan struct{}{}, hosts: map[string]bool{}, below: math.MaxUint64,
	}
	k.limit.Store(&config.OutputCopies)
	return k
}

// applied is called for each entry by the goroutine of the state machine, and does not block.
func (k *copying) applied(events []command.Event) {
	if k.store.Load() == nil {
		return // all jobs are checked when it opens
	}
	for _, e := range events {
		switch e.Kind {
		case command.EventJobStarted, command.EventJobEnded, command.EventJobLateResult, command.EventJobRequeued:
			k.start(e.Job)
		case command.EventAgentRegistered, command.EventDeviceRecovered:
			k.attached(e.Host) // the leader can read from it again
		}
	}
}

// restored marks all jobs as changed.
func (k *copying) restored() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.below = math.MaxUint64
}

// attached records that a host has returned.
func (k *copying) attached(host string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.hosts[host] = true
}

// run starts copies and checks the disk until ctx ends.
func (k *copying) run(ctx context.Context) {
	cleaned, retried := time.Now(), time.Now()
	for clock.Tick(ctx, copyTick) == nil {
		store := k.openStore(ctx)
		if store == nil {
			continue
		}
		why := store.Stopped()
		if refused := k.refused.Swap(nil); refused != nil {
			why = *refused
		}
		k.report(why)
		if time.Since(cleaned) >= copyCleanup {
			cleaned = time.Now()
			k.cleanUp(store)
		}
		if time.Since(retried) >= copyRetry {
			retried = time.Now()
			k.restored()
		}
		k.resume(store)
		k.startBacklog()
		k.pending.Store(k.countPending())
	}
}

// openStore returns the store for the current cluster and generation, with the current limit. It
// returns nil if the limit is 0, or if the store cannot be opened yet.
func (k *copying) openStore(ctx context.Context) *copies.Store {
	store, self, limit := k.store.Load(), k.c.identity.Self(), *k.limit.Load()
	switch {
	case limit == (copies.Limit{}):
		if store != nil {
			k.disable(store)
		}
		return nil
	case store != nil:
		if store.SetLimit(limit) {
			k.restored() // jobs that did not fit may fit now
		}
		return store
	case self.ClusterID == "", !slices.Contains(k.c.voters(), self.NodeID):
		// A new controller needs the log first. Copies of thousands of old jobs would delay its vote.
		return nil
	}
	store, err := copies.Open(ctx, copies.Options{
		Dir: filepath.Join(k.c.config.DataDir, copiesDir), Cluster: self.ClusterID, Generation: self.Generation,
		Limit: limit, PerJob: k.perJob, Disk: k.disk, Logger: k.log,
	})
	if err != nil && ctx.Err() == nil {
		k.report("cannot read the directory for output copies: " + err.Error())
	}
	if err != nil {
		return nil
	}
	k.store.Store(store)
	return store
}

// disable deletes all copies and clears the alarm, after a reload with the limit 0.
func (k *copying) disable(store *copies.Store) {
	k.store.Store(nil)
	for _, job := range store.Jobs() {
		store.Drop(job) // also ends the writing of the copy
	}
	k.restored() // in case it is enabled again
	k.reported = ""
	k.c.alarms.clear(wire.AlarmOutputCopies)
}

// report raises the alarm, or clears it if why is "". It clears it only after copyAlarmHold,
// because near a limit writes fail and succeed alternately, and each change of state processes all
// jobs again.
func (k *copying) report(why string) {
	now := time.Now()
	if why != "" {
		k.lastRefused = now
	}
	if why == k.reported || k.reported != "" && now.Sub(k.reportedAt) < copyAlarmHold || why == "" && now.Sub(k.lastRefused) < copyAlarmHold {
		return
	}
	k.reportedAt = now
	if k.reported = why; why == "" {
		k.restored() // jobs that did not fit may fit now
		k.c.alarms.clear(wire.AlarmOutputCopies)
		k.log.Info("copying of output resumed")
		return
	}
	k.log.Warn("copying of output stopped", "reason", why)
	k.c.alarms.raise(wire.AlarmOutputCopies, k.c.now(k.c.machine.View()),
		"controller "+k.c.config.NodeID+" does not copy job output, so output may be lost with its host: "+why)
}

// cleanUp deletes the copies of pruned jobs and fetches damaged copies again. After a start without
// a leader, the lease table may be at its last snapshot, so jobs above its counter are kept.
func (k *copying) cleanUp(store *copies.Store) {
	view := k.c.machine.View()
	for _, job := range store.Jobs() {
		if view.Job(job) == nil {
			if job <= view.LastJob() {
				store.Drop(job)
			}
		} else if state, ok := store.State(job); ok && state.Damaged {
			k.start(job)
		}
	}
}

// resume checks the jobs on hosts that have returned, or all jobs. It starts the copies of running
// jobs, and adds ended jobs to the backlog. It begins with the newest, because they have priority for
// space.
func (k *copying) resume(store *copies.Store) {
	k.mu.Lock()
	hosts, below := k.hosts, k.below
	k.hosts, k.below = map[string]bool{}, 0
	k.mu.Unlock()
	if len(hosts) == 0 && below == 0 {
		return
	}
	view := k.c.machine.View()
	for before := uint64(0); ; {
		rows := view.Jobs(fsm.JobFilter{Limit: fsm.MaxListed, Before: before})
		for _, row := range rows {
			switch {
			case row.Number >= below && !hosts[row.Host], k.inBacklog[row.Number], !needsCopy(store, row):
			case row.State.Terminal():
				k.backlog, k.inBacklog[row.Number] = append(k.backlog, row.Number), true
			case !k.start(row.Number):
				return
			}
		}
		if len(rows) < fsm.MaxListed {
			return
		}
		before = rows[len(rows)-1].Number
	}
}

// startBacklog starts the next copies of the backlog.
func (k *copying) startBacklog() {
	for range min(maxResumed, len(k.backlog)) {
		if !k.start(k.backlog[0]) {
			return
		}
		delete(k.inBacklog, k.backlog[0])
		k.backlog = k.backlog[1:]
	}
}

// countPending returns the number of ended jobs whose copies wait or are in progress.
func (k *copying) countPending() int64 {
	view, n := k.c.machine.View(), int64(len(k.backlog))
	k.mu.Lock() // only briefly, because applied needs it
	jobs := slices.Collect(maps.Keys(k.tasks))
	k.mu.Unlock()
	for _, job := range jobs {
		if row := view.Job(job); row != nil && row.State.Terminal() && row.OutputLength > 0 && !k.inBacklog[job] {
			n++
		}
	}
	return n
}

// needsCopy reports whether more output of a job should be copied. It also updates the store with
// the state of the job.
func needsCopy(store *copies.Store, row *model.Job) bool {
	if row == nil || row.Host == "" || row.Kind != model.KindJob || row.Stdio.Attached() {
		return false
	}
	if !row.State.Terminal() {
		return row.State == model.JobRunning
	}
	store.Ended(row.Number, row.FinishedAtMS)
	if row.OutputKnown && row.OutputLength == 0 {
		store.Drop(row.Number)
		return false
	}
	if !row.OutputKnown && row.StartedAtMS == 0 {
		return false // no output is known
	}
	state, held := store.State(row.Number)
	if held && state.Lease == row.Lease {
		return !state.Complete
	}
	return store.Fits(row.FinishedAtMS, int64(row.OutputLength))
}

// start starts copying the output of a job, or reports to its goroutine that the job has changed. With
// too many goroutines it returns false, and the next check continues with this job.
func (k *copying) start(job uint64) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if changed := k.tasks[job]; changed != nil {
		select {
		case changed <- struct{}{}:
		default:
		}
		return true
	}
	if len(k.tasks) >= maxCopyTasks {
		k.below = max(k.below, job+1)
		return false
	}
	changed := make(chan struct{}, 1)
	if k.c.spawn(func() { k.copyJob(k.c.life.ctx, job, changed) }) {
		k.tasks[job] = changed
	}
	return true
}

// finish removes the task of a job, unless the job has changed since the last attempt.
func (k *copying) finish(job uint64) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.tasks[job]) > 0 {
		return false
	}
	delete(k.tasks, job)
	return true
}

// copyJob copies the output of a job until the copy is complete. After the end of the job, it gives
// up when no source has more.
func (k *copying) copyJob(ctx context.Context, job uint64, changed <-chan struct{}) {
	pause, tries := copyFirst, 0
	for {
		// The first pause is for short jobs: they need the processors themselves, and those without
		// output need no copy.
		timer := time.NewTimer(pause)
		select {
		case <-timer.C:
			pause = min(2*pause, copyLast)
		case <-changed:
			pause, tries = copyFirst, 0
		case <-ctx.Done():
			timer.Stop()
			return
		}
		timer.Stop()
		store, row := k.store.Load(), k.c.machine.View().Job(job)
		if tries == copyTries || store == nil || !needsCopy(store, row) {
			if k.finish(job) {
				return
			}
			continue // the job has changed
		}
		if k.attempt(ctx, store, row, tries) {
			pause, tries = copyFirst, 0
		} else if row.State.Terminal() {
			tries++
		}
	}
}

// attempt copies from one source when there is a free slot. It ends early if the leader changes,
// because two controllers that copy from each other would wait forever, and after copyTurn if other
// outputs wait. It reports whether it copied anything.
func (k *copying) attempt(ctx context.Context, store *copies.Store, row *model.Job, tries int) bool {
	k.waiting.Add(1)
	err := k.slots.Acquire(ctx, 1)
	k.waiting.Add(-1)
	if err != nil {
		return false
	}
	defer k.slots.Release(1)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	leader := k.c.Leader()
	go func() {
		turn := time.NewTicker(copyTurn)
		defer turn.Stop()
		for {
			select {
			case <-turn.C:
				if k.waiting.Load() == 0 {
					continue
				}
			case <-leader.Changed:
			case <-ctx.Done():
			}
			cancel()
			return
		}
	}()
	progress, err := k.fetch(ctx, store, row, leader, tries)
	if err != nil && ctx.Err() == nil {
		k.log.Debug("output not copied", "job", row.ID(), "err", err)
		if why := store.Stopped(); why != "" {
			k.refused.Store(&why)
		}
	}
	return progress
}
