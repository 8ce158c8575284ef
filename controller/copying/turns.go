package copying

import (
	"context"
	"slices"
	"time"

	"rcd/controller/api/peer"
	"rcd/controller/copies"
	"rcd/model"
)

// In a small cluster, a controller streams the logs of every running job, so each line is copied
// immediately. That takes a connection per job, even for a job that prints nothing. In a large
// cluster, jobs take turns instead: each turn copies the available data and then ends. A job gets a
// turn only if its source has more data than the local copy. To that end, hosts report their log
// lengths in each heartbeat, and the leader reports the lengths of its copies to each follower.

const (
	// maxFollowed is the most running jobs for which a controller streams logs continuously. With
	// more jobs, it polls their logs in rotation. Up to this number, a job waits at most copyTurn
	// for one of the maxCopying connections, which is no longer than it would wait in the rotation.
	maxFollowed = 2 * maxCopying
	// maxTurns is how many jobs' logs the leader polls per copyTick. It limits the CPU time spent
	// on copying, while still serving each of 1,000 printing jobs every 10 s.
	maxTurns = 100
)

// runningJob is a running job whose logs are being copied.
type runningJob struct {
	*task
	row *model.Job
}

// Lengths returns how many bytes of each running job's logs this controller has copied. The leader
// sends the result to its followers, which pass it to SetLeaderLengths. Lengths omits jobs with
// nothing copied, and returns nil if logs are streamed continuously rather than polled in rotation.
func (k *Copier) Lengths() []peer.CopyLength {
	store, jobs := k.store.Load(), k.inTurns.Load()
	if store == nil || jobs == nil {
		return nil
	}
	lengths := []peer.CopyLength{}
	for _, j := range *jobs {
		if state, _ := store.State(j.row.Number); state.Length > 0 {
			lengths = append(lengths, peer.CopyLength{Job: j.row.Number, Length: state.Length})
		}
	}
	return lengths
}

// SetLeaderLengths tells a follower how much of each job's logs the leader has. If lengths is nil,
// the follower streams all logs instead of copying them in rotation.
func (k *Copier) SetLeaderLengths(lengths []peer.CopyLength) {
	if lengths == nil {
		k.leaderLengths.Store(nil)
		return
	}
	byJob := make(map[uint64]int64, len(lengths))
	for _, l := range lengths {
		byJob[l.Job] = l.Length
	}
	k.leaderLengths.Store(&byJob)
}

// takesTurns reports whether a job's logs are polled in rotation with those of other running jobs,
// rather than streamed continuously.
func (k *Copier) takesTurns(row *model.Job) bool {
	return row.State == model.JobRunning && k.inTurns.Load() != nil
}

// planTurns runs once per copyTick. It decides whether running jobs' logs are streamed or polled in
// rotation, and in the latter case picks the jobs to poll now. returned contains the hosts that
// have just reconnected.
func (k *Copier) planTurns(store *copies.Store, returned map[string]bool) {
	jobs, leads, ofLeader := k.runningJobs(), k.c.Leader().Self, k.leaderLengths.Load()
	switch {
	case store.Stopped() != "": // if the leader has no space, followers read from the hosts and need no lengths
		k.setInTurns(nil)
	case leads && len(jobs) > maxFollowed:
		k.setInTurns(&jobs)
		k.leaderLengths.Store(&map[uint64]int64{}) // non-nil, so that polling continues if leadership is lost
		grantTurns(k.dueOnLeader(store, jobs, returned), maxTurns)
	case !leads && ofLeader != nil:
		k.setInTurns(&jobs)
		grantTurns(dueOnFollower(store, jobs, *ofLeader), 2*maxTurns) // twice the leader's rate, to catch up
	default:
		k.setInTurns(nil)
	}
}

// grantTurns picks the n jobs in due whose logs were polled least recently, and signals each job's
// goroutine to poll now. It sorts due in place.
func grantTurns(due []runningJob, n int) {
	slices.SortFunc(due, func(a, b runningJob) int { return a.lastTurn.Compare(b.lastTurn) })
	for _, j := range due[:min(len(due), n)] {
		j.lastTurn, j.hadTurn, j.returned = time.Now(), true, time.Time{}
		signal(j.turn)
	}
}

// setInTurns stores the jobs whose logs are polled in rotation, or nil to stream all logs. When the
// mode changes, it signals the goroutine that copies each running job's logs, so that none keeps
// waiting under the old mode.
func (k *Copier) setInTurns(jobs *[]runningJob) {
	if before := k.inTurns.Swap(jobs); (before == nil) == (jobs == nil) {
		return
	}
	for _, j := range k.runningJobs() {
		signal(j.changed)
	}
}

func (k *Copier) runningJobs() []runningJob {
	k.mu.Lock() // held only briefly, because Applied needs the lock
	tasks := make([]*task, 0, len(k.tasks))
	for _, t := range k.tasks {
		tasks = append(tasks, t)
	}
	k.mu.Unlock()
	view, jobs := k.c.View(), make([]runningJob, 0, len(tasks))
	for _, t := range tasks {
		if row := view.Job(t.job); row != nil && row.State == model.JobRunning {
			jobs = append(jobs, runningJob{t, row})
		}
	}
	return jobs
}

// dueOnLeader returns the jobs whose hosts may have log data that the leader has not copied. A
// job without a reported length is due once every copyTurn.
func (k *Copier) dueOnLeader(store *copies.Store, jobs []runningJob, returned map[string]bool) (due []runningJob) {
	now := time.Now()
	for _, j := range jobs {
		length, reported := k.c.OutputLength(j.row)
		if j.awaitsLength(now, returned[j.row.Host], reported) {
			continue
		}
		// Poll a new job at once if its log length is known. Otherwise wait, because the first
		// heartbeat may bring the length.
		first := reported && !j.hadTurn
		if !first && now.Sub(j.lastTurn) < copyTurn {
			continue
		}
		if reported && !isBehind(store, j.row, max(length, int64(j.row.OutputStart))) {
			continue
		}
		if k.c.Attached(j.row.Host) {
			due = append(due, j)
		}
	}
	return due
}

// awaitsLength reports whether to postpone polling a job's logs because its host has just
// reconnected (returned) and has not yet sent the log length (reported). Without this delay of up
// to copyTurn, every host would be asked for logs after a leader change, even if it had nothing
// new. Further reconnects do not extend the delay, and the job keeps its place in the rotation,
// because copying logs matters most for a host with an unstable connection.
func (t *task) awaitsLength(now time.Time, returned, reported bool) bool {
	switch {
	case reported:
		t.returned = time.Time{}
	case returned && t.returned.IsZero():
		t.returned = now
	}
	return now.Sub(t.returned) < copyTurn
}

// dueOnFollower returns the jobs for which the leader has more log data than this follower.
func dueOnFollower(store *copies.Store, jobs []runningJob, ofLeader map[uint64]int64) (due []runningJob) {
	for _, j := range jobs {
		if isBehind(store, j.row, ofLeader[j.row.Number]) {
			due = append(due, j)
		}
	}
	return due
}

// isBehind reports whether this controller still has to copy some of the first length bytes of a
// job's logs. That includes a local copy that is damaged or dates from an earlier run of the job.
func isBehind(store *copies.Store, row *model.Job, length int64) bool {
	if length == 0 {
		return false
	}
	state, _ := store.State(row.Number)
	return state.Length < length || state.Lease != row.Lease || state.Damaged
}

// grantTurn lets a job's logs be copied immediately, outside the rotation of planTurns.
func (k *Copier) grantTurn(job uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if t, ok := k.tasks[job]; ok {
		signal(t.turn)
	}
}

// awaitTurn waits until the job is selected to have its logs polled (see grantTurns). It returns
// false if the job changes first, or if ctx ends.
func (t *task) awaitTurn(ctx context.Context) bool {
	select {
	case <-t.turn:
		return true
	case <-t.changed:
	case <-ctx.Done():
	}
	return false
}

// signal notifies the receiver of c without blocking. c has capacity 1, so signals that are not yet
// received merge into one.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
