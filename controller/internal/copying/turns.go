package copying

import (
	"context"
	"slices"
	"time"

	"rcd/api"
	"rcd/controller/copies"
	"rcd/model"
)

// In a small cluster, a controller follows the output of each running job, so a line is copied at once. That needs
// a connection for each job, also for a silent one. In a large cluster, a job waits for a turn instead, which copies
// what is there and ends. Only a job whose source has more than the copy gets one: hosts report their lengths with
// each heartbeat, and the leader reports those of its copies to each follower.

const (
	// maxFollowed is the number of running jobs up to which their output is followed. Up to here, a job waits
	// at most one copyTurn for a slot, which is no longer than it waits between two turns.
	maxFollowed = 2 * maxCopying
	// maxTurns is the number of turns in one copyTick on the leader. It limits the CPU time for copies, and
	// copies each of 1,000 printing jobs every 10 s.
	maxTurns = 100
)

// runningJob is a running job whose output is copied.
type runningJob struct {
	*task
	row *model.Job
}

// Lengths returns the lengths of the copies of running jobs, for the SetLeaderLengths of a follower. It returns
// nil unless the jobs take turns. Empty copies are omitted.
func (k *Copier) Lengths() []api.CopyLength {
	store, jobs := k.store.Load(), k.inTurns.Load()
	if store == nil || jobs == nil {
		return nil
	}
	lengths := []api.CopyLength{}
	for _, j := range *jobs {
		if state, _ := store.State(j.row.Number); state.Length > 0 {
			lengths = append(lengths, api.CopyLength{Job: j.row.Number, Length: state.Length})
		}
	}
	return lengths
}

// SetLeaderLengths stores the Lengths of the leader. With nil, as from an older leader, this controller follows
// all outputs.
func (k *Copier) SetLeaderLengths(lengths []api.CopyLength) {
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

// takesTurns reports whether the output of a job is copied only in its turn.
func (k *Copier) takesTurns(row *model.Job) bool {
	return row.State == model.JobRunning && k.inTurns.Load() != nil
}

// planTurns decides whether running jobs take turns, and grants those of one copyTick. returned are the
// hosts that have a new session.
func (k *Copier) planTurns(store *copies.Store, returned map[string]bool) {
	jobs, leads, ofLeader := k.runningJobs(), k.c.Leader().Self, k.leaderLengths.Load()
	switch {
	case store.Stopped() != "": // followers of a leader without space read from the hosts, so they need no lengths
		k.setInTurns(nil)
	case leads && len(jobs) > maxFollowed:
		k.setInTurns(&jobs)
		k.leaderLengths.Store(&map[uint64]int64{}) // as a follower, take turns even before the next leader reports
		grantTurns(k.dueOnLeader(store, jobs, returned), maxTurns)
	case !leads && ofLeader != nil:
		k.setInTurns(&jobs)
		grantTurns(dueOnFollower(store, jobs, *ofLeader), 2*maxTurns) // to catch up with the leader
	default:
		k.setInTurns(nil)
	}
}

// grantTurns gives a turn to the n jobs whose last one is the oldest. It sorts due.
func grantTurns(due []runningJob, n int) {
	slices.SortFunc(due, func(a, b runningJob) int { return a.lastTurn.Compare(b.lastTurn) })
	for _, j := range due[:min(len(due), n)] {
		j.lastTurn, j.hadTurn, j.returned = time.Now(), true, time.Time{}
		signal(j.turn)
	}
}

// setInTurns stores the jobs that take turns. A change from or to nil ends the waits for a slot or for a turn.
func (k *Copier) setInTurns(jobs *[]runningJob) {
	if before := k.inTurns.Swap(jobs); (before == nil) == (jobs == nil) {
		return
	}
	for _, j := range k.runningJobs() {
		signal(j.changed)
	}
}

func (k *Copier) runningJobs() []runningJob {
	k.mu.Lock() // only briefly, because Applied needs it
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

// dueOnLeader returns the jobs whose hosts may have more than the copies. An older agent reports no lengths, so
// its jobs are always due.
func (k *Copier) dueOnLeader(store *copies.Store, jobs []runningJob, returned map[string]bool) (due []runningJob) {
	now := time.Now()
	for _, j := range jobs {
		length, reported := k.c.OutputLength(j.row)
		if j.awaitsLength(now, returned[j.row.Host], reported) {
			continue
		}
		first := reported && !j.hadTurn // without a length, the first heartbeat may still bring one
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

// awaitsLength reports whether a job gets no turn yet, because its host has returned and may still report a length.
// Otherwise each host would open a bytes session after a failover. Further sessions do not prolong the wait, and the
// job keeps its place, because a host with an unstable connection needs its copies most.
func (t *task) awaitsLength(now time.Time, returned, reported bool) bool {
	switch {
	case reported:
		t.returned = time.Time{}
	case returned && t.returned.IsZero():
		t.returned = now
	}
	return now.Sub(t.returned) < copyTurn
}

// dueOnFollower returns the jobs of which the leader has more.
func dueOnFollower(store *copies.Store, jobs []runningJob, ofLeader map[uint64]int64) (due []runningJob) {
	for _, j := range jobs {
		if isBehind(store, j.row, ofLeader[j.row.Number]) {
			due = append(due, j)
		}
	}
	return due
}

// isBehind reports whether the copy of a job's current attempt lacks any of the first length bytes.
func isBehind(store *copies.Store, row *model.Job, length int64) bool {
	if length == 0 {
		return false
	}
	state, _ := store.State(row.Number)
	return state.Length < length || state.Lease != row.Lease || state.Damaged
}

// grantTurn gives a job a turn outside of the plan.
func (k *Copier) grantTurn(job uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if t, ok := k.tasks[job]; ok {
		signal(t.turn)
	}
}

// awaitTurn waits for a turn. It returns false without one if the job changes first, or if ctx ends.
func (t *task) awaitTurn(ctx context.Context) bool {
	select {
	case <-t.turn:
		return true
	case <-t.changed:
	case <-ctx.Done():
	}
	return false
}

// signal sends to a channel with room for one value, unless it is full.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
