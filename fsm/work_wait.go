package fsm

import (
	"fmt"
	"slices"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/scheduler"
)

// A queued job waits for results in one of two ways: at GateResults, or bound to the host that has them.
// needOf derives which from the rows, and settleWork stores it after each command.

// releaseAfterMS is how long a job stays bound to a host that cannot run it.
const releaseAfterMS = 24 * 60 * minuteMS

// deferredWork is what settleWork must examine.
type deferredWork struct {
	unread  []model.Dependency // sources of which a reader has ended
	changed []model.Dependency // sources whose results have changed
	queued  []uint64           // jobs that may have to wait in another way
}

// noteWork defers what follows from the change of a row. old is nil for a new row, now for a deleted one.
func (t *txn) noteWork(old, now *model.Job) {
	if was := sourcesOfReader(old); was != nil && sourcesOfReader(now) == nil {
		t.work.unread = appendNew(t.work.unread, was...)
	}
	if now == nil || now.Work == nil && !now.HasSources() {
		return
	}
	if now.State == model.JobQueued {
		t.work.queued = append(t.work.queued, now.FirstRank())
	}
	if !now.State.Terminal() || now.Work == nil || !now.Work.Read {
		return
	}
	parents := asParents(now)
	// While other members are uploading, one more that is stored changes nothing for the readers of the array.
	if own, _ := t.tallies.all.Get(now.Array); now.InArray() && own.uploading > 0 && now.Work.Current() {
		parents = parents[:1]
	}
	t.work.changed = appendNew(t.work.changed, parents...)
}

// appendNew appends sources that are not among the last ones, as those of the members of an array are.
func appendNew(list []model.Dependency, sources ...model.Dependency) []model.Dependency {
	last := list[max(len(list)-2*len(sources), 0):]
	for _, d := range sources {
		if !slices.Contains(last, d) {
			list = append(list, d)
		}
	}
	return list
}

// settleWork brings gates, bindings and the marks of sources in line with the results. It must run after
// settleAfter, which opens the gate before this one. It returns false if there was nothing to do.
func (t *txn) settleWork() bool {
	work := t.work
	t.work = deferredWork{}
	for _, d := range work.unread {
		t.unread(d)
	}
	slices.SortFunc(work.changed, compareParents)
	for _, d := range slices.Compact(work.changed) {
		work.queued = append(work.queued, t.queuedReaders(d)...)
	}
	var needs needCache
	busy := len(work.unread)+len(work.queued) > 0
	for _, number := range takeAll(&work.queued) {
		if j := t.jobs.get(number); j != nil && awaitsResults(j) {
			t.applyNeed(j, t.needOf(j, &needs))
			t.updateBarred(t.mustJob(number))
		}
	}
	return busy
}

// queuedReaders returns the queued jobs that read a source, unless nothing can have changed for them.
func (t *txn) queuedReaders(d model.Dependency) (numbers []uint64) {
	if own, _ := t.tallies.all.Get(d.Job); d.Array && !own.Ended() { // they are at GateAfter
		return nil
	}
	for _, entry := range t.readers.of(d) {
		rows := []*model.Job{t.jobs.get(entry)}
		if rows[0] == nil || sharesSources(rows[0]) {
			rows = t.ArrayMembers(entry)
		}
		for _, j := range rows {
			if j.State == model.JobQueued {
				numbers = append(numbers, j.FirstRank())
			}
		}
	}
	return numbers
}

// awaitsResults reports whether results are the next thing for which a job can wait.
func awaitsResults(j *model.Job) bool {
	phase := j.Phase()
	return phase.Queued() && phase.Step != model.StepAwaitingRanks && phase.Gates&model.GateAfter == 0 && j.Rank == 0
}

// sharesSources reports whether a job has the same sources as the other members of its array.
func sharesSources(j *model.Job) bool { return j.Template != nil && j.Resume == 0 }

// needCache has the need of the last array with sources, which its members share.
type needCache struct {
	template *model.Template
	need
}

// needOf returns how a queued job of rank 0 waits for results.
func (v *View) needOf(j *model.Job, cache *needCache) need {
	if j.Work != nil && j.Work.Released {
		return need{}
	}
	if j.Hosts > 1 {
		ranks := v.Ranks(j)
		if i := slices.IndexFunc(ranks, (*model.Job).Uploading); i >= 0 {
			return need{upload: ranks[i]}
		}
	} else if j.WantsUpload() { // its directory also has the results of its sources
		return need{bound: j, host: j.Work.Run.Host}
	}
	if !j.HasSources() {
		return need{}
	}
	if !sharesSources(j) {
		return v.needOfSources(&j.JobSpec, j.Template != nil, v.requiredSources(j), (*model.Job).WorkState)
	}
	if j.Template != cache.template {
		*cache = needCache{j.Template, v.needOfSources(&j.JobSpec, true, j.From, (*model.Job).WorkState)}
	}
	return cache.need
}

// requiredSources returns the sources without which a job does not start.
func (v *View) requiredSources(j *model.Job) []model.Dependency {
	if j.Resume == 0 || v.hasRun(j) {
		return j.From
	}
	if failed := v.jobs.get(j.Resume); failed != nil && takesOver(j, failed) {
		return j.From
	}
	return j.Sources()
}

// applyNeed lets a queued job wait as it needs to, or cancels it.
func (t *txn) applyNeed(j *model.Job, n need) {
	if n.gone != "" {
		t.endJob(j, ending{end: model.EndDependency, reason: clip(n.gone), origin: model.OriginHost})
		return
	}
	gated := j.Gates&model.GateResults != 0
	if gated == (n.upload != nil) && j.BoundTo() == n.host {
		return
	}
	if len(j.Claim) > 0 && !claimServes(j, n) {
		t.giveUpClaim(j) // which defers the job again
		return
	}
	if j.BoundTo() != n.host {
		w := j.WorkState()
		w.BoundTo, w.BoundAtMS = n.host, 0
		if n.host != "" {
			w.BoundAtMS = t.NowMS()
		}
		j = t.putWork(j, w)
	}
	switch {
	case gated && n.upload == nil:
		t.openGate(j, model.GateResults)
	case !gated && n.upload != nil:
		for _, each := range t.Ranks(j) {
			row := *each
			row.Gates |= model.GateResults
			t.putJob(row)
		}
	}
}

// claimServes reports whether a job with a need can start on the devices of its claim.
func claimServes(j *model.Job, n need) bool {
	host, _ := model.SplitDeviceID(j.Claim[0])
	return n.upload == nil && (n.host == "" || n.host == host)
}

func (t *txn) giveUpClaim(j *model.Job) {
	if j.Preempts == nil {
		t.dropTakeover(j)
		return
	}
	t.dropClaim(j)
	t.returnTurn(j)
}

// releaseWork lets a row start without the results for which it waits. It gets a note then.
func (t *txn) releaseWork(row *model.Job) {
	if t.followsWork(row) {
		w := row.WorkState()
		w.Released = true
		row.Work = &w
	}
}

// releaseOverdue releases the jobs whose host has been unable to take them for releaseAfterMS.
func (t *txn) releaseOverdue() {
	var overdue []*model.Job
	for j, dueMS := range t.releasesDue {
		if dueMS <= t.NowMS() {
			overdue = append(overdue, j)
		}
	}
	for _, j := range overdue {
		row := *j
		t.releaseWork(&row)
		t.putJob(row)
		t.emit(command.Event{Kind: command.EventResults, Job: j.Number, Host: j.BoundTo(),
			Reason: "it is no longer bound to host " + j.BoundTo() + ", which has been unable to take it for a day"})
	}
}

// releasesDue yields the bound jobs whose host cannot take them, with the cluster time of their release.
func (v *View) releasesDue(yield func(*model.Job, int64) bool) {
	type request struct { // all that unableSince reads of a job, so that the members of an array share its result
		host, pinned, selector string
		devices                int
		slot                   bool
		runtimeS               int64
	}
	var last request
	var sinceMS int64
	var unable bool
	for _, j := range v.BoundJobs() {
		if r := (request{j.BoundTo(), j.Pinned, j.Selector, j.PerHost(), j.NoGPU, scheduler.Runtime(j)}); r != last {
			last = r
			sinceMS, unable = v.unableSince(j)
		}
		fromMS, due := max(sinceMS, j.Work.BoundAtMS), unable
		if atMS := j.Work.BarredAtMS; atMS != 0 && (!due || atMS < fromMS) && v.isBarred(j) {
			fromMS, due = atMS, true
		}
		if due && !yield(j, fromMS+releaseAfterMS) {
			return
		}
	}
}

// unableSince returns since when the host of a bound job has too few devices in the pool for it.
func (v *View) unableSince(j *model.Job) (sinceMS int64, unable bool) {
	var outages []int64
	missing, suits := j.PerHost(), v.suitable(j)
	for _, d := range v.DevicesOn(j.BoundTo()) {
		switch {
		case d.IsSlot() != j.NoGPU, !suits(d), !scheduler.Tolerates(d.MaxRuntimeS, scheduler.Runtime(j)):
		case d.InPool():
			missing--
		case len(d.Outages) > 0:
			outages = append(outages, d.Outages[len(d.Outages)-1].StartMS)
		}
	}
	if missing <= 0 || missing > len(outages) {
		return 0, missing > 0
	}
	slices.Sort(outages)
	return outages[len(outages)-missing], true // the device whose loss has left too few
}

// suitable returns a test for the devices that a job names or selects. It ignores labels that change with the load.
func (v *View) suitable(j *model.Job) func(*model.Device) bool {
	if pinned := j.PinnedDevices(); pinned != nil {
		return func(d *model.Device) bool { return slices.Contains(pinned, d.ID) }
	}
	parsed, err := v.parseSelector(j.Selector)
	return func(d *model.Device) bool { return err == nil && parsed.MatchStable(d.Label) }
}

// resultsReason returns the reason of a job at GateResults.
func (v *View) resultsReason(j *model.Job) WaitReason {
	r := WaitReason{Code: WaitResults, Message: "waiting for results to be stored"}
	if first := v.jobs.get(j.FirstRank()); first != nil {
		if upload := v.needOf(first, &needCache{}).upload; upload != nil {
			r.Message = fmt.Sprintf("waiting for host %s to store the results of %s", upload.Work.Run.Host, upload.ID())
		}
	}
	return r
}

// boundReason returns the reason of a job that is bound to a host.
func (v *View) boundReason(j *model.Job) WaitReason {
	source := v.needOf(j, &needCache{}).bound
	whose := "its results"
	if source != j {
		whose = "the results of " + source.ID()
	}
	if source.Uploading() {
		return WaitReason{Code: WaitBound, Message: fmt.Sprintf("it is bound to host %s until that host has stored %s", j.BoundTo(), whose)}
	}
	return WaitReason{Code: WaitBound, Message: fmt.Sprintf(
		"it is bound to host %s, which cannot store %s, because %s; the host tries again every 10 minutes; to start elsewhere without them: rc change %s --no-results",
		j.BoundTo(), whose, source.Work.Unsaved.Text(), j.ID())}
}

// work verifies the Work of a row alone.
func (c *checker) work(j *model.Job) {
	switch w := j.Work; {
	case w == nil:
	case w.BoundTo != "" && (j.State != model.JobQueued || j.Hosts > 1):
		c.found("job %d (%s) is bound to a host", j.Number, j.State)
	case j.State == model.JobRunning && (w.Run.Lease != j.Lease || w.Run.EndedAtMS != 0):
		c.found("job %d runs, and its results are those of lease %d", j.Number, w.Run.Lease)
	case j.WantsUpload() && c.v.agents.get(w.Run.Host) == nil:
		c.found("job %d waits for an upload of host %s, which does not exist", j.Number, w.Run.Host)
	case w.Answered > w.Requested:
		c.found("job %d has more answers than requests to save", j.Number)
	}
}

// waits verifies what settleWork derives from several rows.
func (c *checker) waits() {
	var needs needCache
	isRead := c.v.sourceTest()
	for _, j := range c.v.jobs.scan {
		if read := j.Work != nil && j.Work.Read; read != slices.ContainsFunc(asParents(j), isRead) {
			c.found("job %d is marked as a source without a reader, or the reverse", j.Number)
		}
		if !awaitsResults(j) {
			continue
		}
		if n := c.v.needOf(j, &needs); n.gone != "" || n.host != j.BoundTo() || (n.upload != nil) != (j.Gates&model.GateResults != 0) {
			c.found("job %d is bound to %q at the gates %b, and needs %+v", j.Number, j.BoundTo(), j.Gates, n)
		}
	}
}
