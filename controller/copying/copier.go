package copying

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

	"rcd/controller/api"
	"rcd/controller/api/peer"
	"rcd/controller/copies"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/clock"
	"rcd/model"
	"rcd/relay"
	"rcd/wire"
)

// copiesDir is the directory for copies of output, inside the data directory.
const copiesDir = "output"

// Limits and intervals of copying.
const (
	maxCopying    = 64                     // concurrent copies of running jobs; each connection needs about 150 KB
	maxFinishing  = 32                     // concurrent copies of ended jobs
	maxRetries    = 50                     // attempts a second that follow one without progress, for running and for ended jobs
	copyAwait     = time.Second            // how long the request of a follower waits for the copy of the leader
	copyTurn      = 5 * time.Second        // time slice for one output while others wait; least time between two turns
	copyTick      = time.Second            // interval of checks for new work
	copyCleanup   = time.Minute            // interval of checks for pruned jobs and damaged copies
	copyRetry     = time.Hour              // interval at which all incomplete copies are tried again
	copyAlarmHold = 30 * time.Second       // time without a rejected write before the alarm is cleared
	copyFirst     = 100 * time.Millisecond // first pause after an attempt, doubled each time without progress
	copyLast      = 5 * time.Second        // maximum pause
	copyTries     = 10                     // attempts without progress after the end of a job
	maxCopyTasks  = 1 << 15                // outputs with a goroutine; each running job has one

	// maxResumed is the number of ended jobs whose copies start in one copyTick. Without a limit, the
	// copies of a new controller slow down the reads of the leader.
	maxResumed = 100
)

// Controller is what a Copier needs from its controller. Its methods may be called concurrently, and
// only those with a context block.
type Controller interface {
	// View returns the current lease table.
	View() *fsm.View
	// Now returns the cluster time.
	Now() time.Time
	// Cluster returns the ID of the cluster and its generation. The ID is "" until this controller
	// has a vote.
	Cluster() (id string, generation uint64)
	Leader() api.Leader
	// Members returns the IDs of all controllers.
	Members() []string
	// Attached reports whether a host has a session with this controller.
	Attached(host string) bool
	// OutputLength returns the length of the output of a running job, if its host has reported one.
	OutputLength(row *model.Job) (length int64, reported bool)
	// Furthest returns the highest offset up to limit that a reader of a job has reached, or 0.
	Furthest(job uint64, limit int64) int64

	// OpenSpool opens a stream from the host of a job, and OpenCopy from another controller.
	OpenSpool(ctx context.Context, row *model.Job, offset int64, follow bool) (relay.Conn, error)
	OpenCopy(ctx context.Context, node string, want peer.CopyRequest) (relay.Conn, error)
	// OpenAttempt opens a stream of one earlier attempt from its host. Only on the leader.
	OpenAttempt(ctx context.Context, row *model.Job, host string, attempt uint32, offset int64) (relay.Conn, error)

	// Spawn runs f in a goroutine that the controller ends and waits for when it closes. It returns
	// false if the controller is already closed.
	Spawn(f func(context.Context)) bool
	// RaiseAlarm adds an alarm, or replaces the one with this code. Its message is title + rest.
	RaiseAlarm(code string, since time.Time, title, rest string)
	ClearAlarm(code string)
}

// Config configures a Copier.
type Config struct {
	NodeID  string
	DataDir string // of the controller
	Limit   copies.Limit
	// PerJob and Disk are those of copies.Options.
	PerJob int64
	Disk   func(dir string) (size, free int64, err error)
	Logger *slog.Logger
}

// Copier maintains the output copies of this controller. The leader copies from the hosts, the
// others copy from the leader and, after a job has ended, from any controller that has more. Each
// output has a goroutine until its copy is complete or no source has more. It proposes no commands
// and never waits for Raft.
type Copier struct {
	c      Controller
	node   string
	dir    string
	limit  atomic.Pointer[copies.Limit] // never nil
	perJob int64
	disk   func(dir string) (size, free int64, err error)
	log    *slog.Logger
	// store is nil until the cluster ID is known and the directory was read.
	store   atomic.Pointer[copies.Store]
	awaited chan chan struct{} // Run tries to open the store, and then closes what it has received
	pace    pace
	running *lane
	ended   *lane
	refused atomic.Pointer[string] // why the store rejected data since the last check
	pending atomic.Int64           // see countPending

	inTurns       atomic.Pointer[[]runningJob]     // the running jobs at the last check; nil while their output is followed
	leaderLengths atomic.Pointer[map[uint64]int64] // by job; see SetLeaderLengths

	mu    sync.Mutex       // guards the fields below
	tasks map[uint64]*task // by job
	hosts map[string]bool  // hosts that have returned since the last check
	below uint64           // all jobs with a smaller number are to be checked

	// Owned by Run.
	backlog     []uint64 // ended jobs whose copies wait for their start, in order
	inBacklog   map[uint64]bool
	reported    string // last reported reason why copying has stopped; "" if it has not
	reportedAt  time.Time
	lastRefused time.Time // last time when there was a reason
}

// task is the goroutine that copies one output.
type task struct {
	job      uint64
	lastTurn time.Time // or when the task began; owned by Run
	hadTurn  bool      // owned by Run
	// returned is when the job's host reconnected. It is reset once the host reports the log length
	// or the job is polled; see awaitsLength. It is owned by Run.
	returned time.Time
	turn     chan struct{} // receives when the job has a turn
	changed  chan struct{} // receives when the job has changed
	done     chan struct{} // closed when the task is removed
}

// New returns a Copier, which copies nothing until Run is called.
func New(c Controller, config Config) *Copier {
	k := &Copier{
		c: c, node: config.NodeID, dir: filepath.Join(config.DataDir, copiesDir),
		perJob: config.PerJob, disk: config.Disk, log: config.Logger, inBacklog: map[uint64]bool{},
		running: newLane(maxCopying), ended: newLane(maxFinishing),
		tasks: map[uint64]*task{}, hosts: map[string]bool{}, below: math.MaxUint64,
		awaited: make(chan chan struct{}),
	}
	k.SetLimit(config.Limit)
	return k
}

// SetLimit replaces the limit of all copies within copyTick. The zero limit deletes them.
func (k *Copier) SetLimit(limit copies.Limit) { k.limit.Store(&limit) }

// Store returns the copies, or nil if they are disabled or not open yet.
func (k *Copier) Store() *copies.Store { return k.store.Load() }

// AwaitStore waits until the copies on disk are loaded, unless they are disabled or cannot be
// opened, or ctx ends. Readers call it first, or they would report logs as missing after a restart.
func (k *Copier) AwaitStore(ctx context.Context) {
	if k.store.Load() != nil {
		return
	}
	tried := make(chan struct{})
	select {
	case k.awaited <- tried:
	case <-ctx.Done():
	}
	select {
	case <-tried:
	case <-ctx.Done():
	}
}

// Pending returns the number of ended jobs whose copies waited or were in progress at the last check.
func (k *Copier) Pending() int { return int(k.pending.Load()) }

// Progress returns the number of complete copies, and whether logs of ended jobs may remain to be
// copied. That includes the time before the store is open.
func (k *Copier) Progress() (complete int, copying bool) {
	store := k.store.Load()
	if store == nil {
		return 0, *k.limit.Load() != copies.Limit{}
	}
	return store.Usage().Complete, k.Pending() > 0
}

// Applied is called for each entry by the goroutine of the state machine, and does not block.
func (k *Copier) Applied(events []command.Event) {
	if k.store.Load() == nil {
		return // all jobs are checked when it opens
	}
	for _, e := range events {
		switch e.Kind {
		case command.EventJobStarted, command.EventJobEnded, command.EventJobLateResult, command.EventJobRequeued:
			if e.Host != "" { // thousands of jobs can end in the queue at once, without output
				k.start(e.Job)
			}
		case command.EventAgentRegistered, command.EventDeviceRecovered:
			k.Attached(e.Host) // the leader can read from it again
		}
	}
}

// Restored marks all jobs as changed.
func (k *Copier) Restored() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.below = math.MaxUint64
	for _, t := range k.tasks { // a snapshot has no events, and a job that is gone gets no turn
		signal(t.changed)
	}
}

// Attached records that a host has returned.
func (k *Copier) Attached(host string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.hosts[host] = true
}

// Run starts copies and checks the disk until ctx ends.
func (k *Copier) Run(ctx context.Context) {
	cleaned, retried := time.Now(), time.Now()
	for k.awaitTick(ctx) {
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
			k.Restored()
		}
		returned := k.resume(store)
		k.startBacklog()
		k.planTurns(store, returned)
		k.pending.Store(k.countPending())
	}
}

// awaitTick waits for the next copyTick, and returns false if ctx ends first. Meanwhile it opens
// the store for AwaitStore.
func (k *Copier) awaitTick(ctx context.Context) bool {
	tick := time.NewTimer(clock.UntilTick(copyTick))
	defer tick.Stop()
	for {
		select {
		case tried := <-k.awaited:
			k.openStore(ctx)
			close(tried)
		case <-tick.C:
			return true
		case <-ctx.Done():
			return false
		}
	}
}

// openStore returns the store for the current cluster and generation, with the current limit. It
// returns nil if the limit is 0, or if the store cannot be opened yet.
func (k *Copier) openStore(ctx context.Context) *copies.Store {
	store, limit := k.store.Load(), *k.limit.Load()
	cluster, generation := k.c.Cluster()
	switch {
	case limit == (copies.Limit{}):
		if store != nil {
			k.disable(store)
		}
		return nil
	case store != nil:
		if store.SetLimit(limit) {
			k.Restored() // jobs that did not fit may fit now
		}
		return store
	case cluster == "":
		// A new controller needs the log first. Copies of thousands of old jobs would delay its vote.
		return nil
	}
	store, err := copies.Open(ctx, copies.Options{
		Dir: k.dir, Cluster: cluster, Generation: generation,
		Limit: limit, PerJob: k.perJob, Disk: k.disk, Logger: k.log,
		User: func(job uint64) string {
			if row := k.c.View().Job(job); row != nil {
				return row.Submitter
			}
			return ""
		},
	})
	if err != nil && ctx.Err() == nil {
		k.report("cannot read the directory for log copies: " + err.Error())
	}
	if err != nil {
		return nil
	}
	k.store.Store(store)
	return store
}

// disable deletes all copies and clears the alarm, after a reload with the limit 0.
func (k *Copier) disable(store *copies.Store) {
	k.store.Store(nil)
	k.setInTurns(nil)
	for _, job := range store.Jobs() {
		store.Drop(job) // also ends the writing of the copy
	}
	k.Restored() // in case it is enabled again
	k.reported = ""
	k.c.ClearAlarm(wire.AlarmOutputCopies)
}

// report raises the alarm, or clears it if why is "". It clears it only after copyAlarmHold,
// because near a limit writes fail and succeed alternately, and each change of state processes all
// jobs again.
func (k *Copier) report(why string) {
	now := time.Now()
	if why != "" {
		k.lastRefused = now
	}
	if why == k.reported || k.reported != "" && now.Sub(k.reportedAt) < copyAlarmHold || why == "" && now.Sub(k.lastRefused) < copyAlarmHold {
		return
	}
	k.reportedAt = now
	if k.reported = why; why == "" {
		k.Restored() // jobs that did not fit may fit now
		k.c.ClearAlarm(wire.AlarmOutputCopies)
		k.log.Info("copying of output resumed")
		return
	}
	k.log.Warn("copying of output stopped", "reason", why)
	k.c.RaiseAlarm(wire.AlarmOutputCopies, k.c.Now(),
		"controller "+k.node+" has stopped copying job logs", ", so a host failure could lose them: "+why)
}

// cleanUp deletes the copies of pruned jobs and fetches damaged copies again. After a start without
// a leader, the lease table may be at its last snapshot, so jobs above its counter are kept.
func (k *Copier) cleanUp(store *copies.Store) {
	view := k.c.View()
	for _, job := range store.Jobs() {
		row := view.Job(job)
		if row != nil && row.State.Terminal() {
			store.Redate(job, row.FinishedAtMS)
		}
		if row == nil {
			if job <= view.LastJob() {
				store.Drop(job)
			}
		} else if state, ok := store.State(job); ok && state.Damaged {
			k.start(job)
		}
	}
}

// resume finds jobs whose logs still need copying, among the jobs on reconnected hosts and those
// numbered below k.below. It starts copying for running jobs, and adds finished jobs to the
// backlog. It begins with the newest jobs, because they have priority for disk space. It returns
// the hosts that have reconnected since the previous call.
func (k *Copier) resume(store *copies.Store) (returned map[string]bool) {
	k.mu.Lock()
	hosts, below := k.hosts, k.below
	k.hosts, k.below = map[string]bool{}, 0
	k.mu.Unlock()
	if len(hosts) == 0 && below == 0 {
		return hosts
	}
	view := k.c.View()
	for before := uint64(0); ; {
		rows := view.Jobs(fsm.JobFilter{Limit: fsm.MaxListed, Before: before})
		for _, row := range rows {
			switch {
			case row.Number >= below && !hosts[row.Host], k.inBacklog[row.Number], !needsCopy(store, row):
			case row.State.Terminal():
				k.backlog, k.inBacklog[row.Number] = append(k.backlog, row.Number), true
			case !k.start(row.Number):
				return hosts
			}
		}
		if len(rows) < fsm.MaxListed {
			return hosts
		}
		before = rows[len(rows)-1].Number
	}
}

// startBacklog starts the next copies of the backlog.
func (k *Copier) startBacklog() {
	for range min(maxResumed, len(k.backlog)) {
		if !k.start(k.backlog[0]) {
			return
		}
		delete(k.inBacklog, k.backlog[0])
		k.backlog = k.backlog[1:]
	}
}

// countPending returns the number of ended jobs whose copies wait or are in progress.
func (k *Copier) countPending() int64 {
	view, n := k.c.View(), int64(len(k.backlog))
	k.mu.Lock() // only briefly, because Applied needs it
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
	if row == nil || row.Kind != model.KindJob || row.Stdio.Attached() {
		return false
	}
	if row.Host == "" {
		return needsEarlier(store, row)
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
func (k *Copier) start(job uint64) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if t, ok := k.tasks[job]; ok {
		signal(t.changed)
		return true
	}
	if len(k.tasks) >= maxCopyTasks {
		k.below = max(k.below, job+1)
		return false
	}
	t := &task{job: job, lastTurn: time.Now(), turn: make(chan struct{}, 1), changed: make(chan struct{}, 1), done: make(chan struct{})}
	if k.c.Spawn(func(ctx context.Context) { k.copyJob(ctx, t) }) {
		k.tasks[job] = t
	}
	return true
}

// finish removes the task of a job, unless the job has changed since the last attempt.
func (k *Copier) finish(job uint64) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.tasks[job].changed) > 0 {
		return false
	}
	close(k.tasks[job].done)
	delete(k.tasks, job)
	return true
}

// Await waits for a short time while the output of an ended job is about to be copied and the copy has
// nothing after offset. All controllers start at the same entry, so without it most first requests of
// followers would come too early.
func (k *Copier) Await(ctx context.Context, row *model.Job, offset int64) {
	k.mu.Lock()
	t, ok := k.tasks[row.Number]
	k.mu.Unlock()
	store := k.store.Load()
	if !ok || store == nil || !row.State.Terminal() {
		return
	}
	if state, _ := store.State(row.Number); state.Length > offset {
		return
	}
	timer := time.NewTimer(copyAwait)
	defer timer.Stop()
	select {
	case <-t.done:
	case <-timer.C:
	case <-ctx.Done():
	}
}

// copyJob copies the output of a job until the copy is complete. After the end of the job, it gives
// up when no source has more.
func (k *Copier) copyJob(ctx context.Context, t *task) {
	job, changed := t.job, t.changed
	// The first pause is for short jobs: they need the processors themselves, and those without
	// output need no copy.
	pause, tries := copyFirst, 0
	for ctx.Err() == nil {
		timer := time.NewTimer(pause)
		select {
		case <-timer.C:
			pause = min(max(2*pause, copyFirst), copyLast)
		case <-changed:
			pause, tries = copyFirst, 0
		case <-ctx.Done():
			timer.Stop()
			return
		}
		timer.Stop()
		store, row := k.store.Load(), k.c.View().Job(job)
		if tries == copyTries || store == nil || !needsCopy(store, row) {
			if k.finish(job) {
				return
			}
			continue // the job has changed
		}
		lane := k.running
		if row.State.Terminal() {
			lane = k.ended
		}
		retry := pause > 2*copyFirst || tries > 0
		if k.takesTurns(row) {
			if !t.awaitTurn(ctx) {
				pause, tries = 0, 0
				continue
			}
			retry = false // turns have their own limit
		}
		if !lane.acquire(ctx, changed, retry) {
			pause, tries = 0, 0 // the job has changed, and may belong to the other lane or need no copy
			continue
		}
		progress := k.attempt(ctx, lane, store, row, tries)
		lane.release()
		switch state, _ := store.State(job); {
		case progress && state.Complete && state.Lease == row.Lease:
			pause, tries = 0, 0 // requests in Await wait for the end of the task
		case progress:
			pause, tries = copyFirst, 0
		case row.State.Terminal() || row.Host == "":
			tries++
		}
	}
}

// attempt copies from one source, with a slot of lane. It ends early if the leader changes,
// because two controllers that copy from each other would wait forever, and after copyTurn if other
// outputs wait or take turns. It reports whether it copied anything.
func (k *Copier) attempt(ctx context.Context, lane *lane, store *copies.Store, row *model.Job, tries int) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	leader, length := k.c.Leader(), copyTurn
	if !leader.Self {
		length += copyTick // the turn of the leader ends first, which ends the stream and keeps its connection
	}
	go func() {
		turn := time.NewTicker(length)
		defer turn.Stop()
		for {
			select {
			case <-turn.C:
				if lane.waiting.Load() == 0 && !k.takesTurns(row) {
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
