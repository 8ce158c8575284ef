package fsm

import (
	"fmt"
	"slices"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/scheduler"
)

// A queued job waits for results in one of two ways: blocked at GateResults, or pinned ("bound") to
// the host that has them. needOf derives the wait from the rows, and settleWork applies it after
// each command.

// releaseAfterMS limits how long a job stays pinned to a host that cannot run it, or waits for an
// unreachable host.
const releaseAfterMS = 24 * 60 * minuteMS

// deferredWork is what settleWork must examine.
type deferredWork struct {
	unread  []model.Dependency // sources that lost a reader
	changed []model.Dependency // sources whose results have changed
	queued  []uint64           // queued jobs whose need may have changed
}

// noteWork records the work that a job change creates for settleWork. old is nil for a new row, and
// now is nil for a deleted one.
func (t *txn) noteWork(old, now *model.Job) {
	if was := sourcesOfReader(old); was != nil && sourcesOfReader(now) == nil {
		t.work.unread = appendNew(t.work.unread, was...)
	}
	if now == nil {
		return
	}
	if now.Work == nil && !now.HasSources() {
		return
	}
	parents := asParents(now)
	// One finished upload cannot unblock the array's readers while other members are still
	// uploading.
	if own, _ := t.tallies.all.Get(now.Array); now.InArray() && own.uploading > 0 && t.isStoredInContact(now) {
		parents = parents[:1]
	}
	t.deferWaits(now, parents)
}

func (v *View) isStoredInContact(j *model.Job) bool {
	return j.Work != nil && j.Work.Current() && (!j.Work.Run.Served || !v.unreachable(j.Work.Run.Host))
}

// deferWaits marks j for settleWork if it is queued. If j is a finished source, it marks the
// readers of parents instead.
func (t *txn) deferWaits(j *model.Job, parents []model.Dependency) {
	if j.State == model.JobQueued {
		t.work.queued = append(t.work.queued, j.FirstRank())
	}
	if j.State.Terminal() && j.Work != nil && j.Work.Read {
		t.work.changed = appendNew(t.work.changed, parents...)
	}
}

// appendNew appends sources, skipping any found near the end of list. This cheaply avoids the
// duplicates that consecutive array members produce.
func appendNew(list []model.Dependency, sources ...model.Dependency) []model.Dependency {
	last := list[max(len(list)-2*len(sources), 0):]
	for _, d := range sources {
		if !slices.Contains(last, d) {
			list = append(list, d)
		}
	}
	return list
}

// settleWork updates gates, host pinning and Work.Read after results change. It must run after
// settleAfter, because GateAfter opens before GateResults. It returns false if there was nothing to
// do.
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

// queuedReaders returns the queued jobs that read a source, or nil if the source is an unfinished
// array.
func (t *txn) queuedReaders(d model.Dependency) (numbers []uint64) {
	if own, _ := t.tallies.all.Get(d.Job); d.Array && !own.Ended() { // readers are still at GateAfter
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

// awaitsResults reports whether needOf applies to j: a queued rank 0 that is not waiting for
// dependencies or other ranks.
func awaitsResults(j *model.Job) bool {
	phase := j.Phase()
	return phase.Queued() && phase.Step != model.StepAwaitingRanks && phase.Gates&model.GateAfter == 0 && j.Rank == 0
}

// sharesSources reports whether a job has the same sources as the other members of its array.
func sharesSources(j *model.Job) bool { return j.Template != nil && j.Resume == 0 }

// needCache caches the source needs of the most recently examined array, which its members share.
type needCache struct {
	template *model.Template
	need
}

// needOf returns how a queued job must wait for its own and its sources' results. j must be rank 0.
func (v *View) needOf(j *model.Job, cache *needCache) need {
	// Waiting for the job's own earlier files takes precedence over waiting for its sources.
	var own need
	ranks := v.Ranks(j)
	if !j.Files { // a job with directly copied files never changes hosts
		v.addServed(&own, j, ownInputs(ranks))
	}
	switch uploading := slices.IndexFunc(ranks, (*model.Job).Uploading); {
	case isReleased(j):
	case own.gated():
		return own.decide(&j.JobSpec)
	case own.bound != nil: // its directory also has the results of its sources
		return need{bound: j, host: own.host, cause: own.cause}
	case j.Hosts > 1 && uploading >= 0:
		return need{upload: ranks[uploading]}
	case j.Hosts <= 1 && j.WantsUpload() && !j.Work.Run.Served:
		return need{bound: j, host: j.Work.Run.Host, cause: j.Work.Unsaved}
	}
	if !j.HasSources() {
		return own
	}
	if !sharesSources(j) || isReleased(j) {
		cache = &needCache{need: v.needOfReader(j)}
	} else if j.Template != cache.template {
		*cache = needCache{j.Template, v.needOfReader(j)}
	}
	n := cache.need
	if n.gone != "" && canContinueInPlace(j) { // its directory still has the sources' files
		return need{bound: j, host: j.Work.Run.Host, cause: model.UnsavedDeleted}
	}
	if own.fetch != "" && !n.gated() {
		n.fetch = own.fetch
	}
	return n
}

// canContinueInPlace reports whether a single-host job's last directory is believed to still exist.
func canContinueInPlace(j *model.Job) bool {
	w := j.Work
	return j.Hosts <= 1 && w != nil && w.Run.Served && !w.Unsaved.Final()
}

// needOfReader returns how a queued job must wait for its sources' results. j must be rank 0.
func (v *View) needOfReader(j *model.Job) (n need) {
	if !isReleased(j) {
		n = v.needOfSources(&j.JobSpec, j.Template != nil, v.requiredSources(j), (*model.Job).WorkState)
	}
	if n.gone != "" || !j.KeepsAll {
		return n
	}
	v.addServed(&n, j, v.fromInputs(j))
	if failed := v.jobs.get(j.Resume); failed != nil && !takesOver(j, failed) {
		for _, rank := range v.Ranks(j) {
			paths, rest := v.resumedInputs(rank)
			v.addServed(&n, j, append(paths, rest...))
		}
	}
	return n.decide(&j.JobSpec)
}

// isApplied reports whether a queued job's gates and Work already reflect n.
func (n need) isApplied(j *model.Job) bool {
	if gated := j.Gates&model.GateResults != 0; gated != n.gated() {
		return false
	}
	return n.isStored(j)
}

// isStored reports whether j's Work reflects n, ignoring gates.
func (n need) isStored(j *model.Job) bool {
	return j.BoundTo() == n.host && j.FetchFrom() == n.fetch && awaitsHost(j) == (n.away != nil)
}

// awaitsHost reports whether a job is waiting for files on an unreachable host.
func awaitsHost(j *model.Job) bool { return j.Work != nil && j.Work.AwaySinceMS != 0 }

// AwaitedHost returns the unreachable host whose files a queued job needs, or "". j must be rank 0.
func (v *View) AwaitedHost(j *model.Job) string { return v.needOf(j, &needCache{}).awayHost }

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

// applyNeed updates a queued job's gate and host pinning to match n, or cancels the job if the
// results are gone.
func (t *txn) applyNeed(j *model.Job, n need) {
	if n.gone != "" {
		t.endJob(j, ending{end: model.EndDependency, reason: clip(n.gone), origin: model.OriginHost})
		return
	}
	gated := j.Gates&model.GateResults != 0
	if n.isApplied(j) {
		return
	}
	if len(j.Claim) > 0 && !claimServes(j, n) {
		t.giveUpClaim(j) // marks the job for settleWork again
		return
	}
	if !n.isStored(j) {
		if (j.FetchFrom() != "" || awaitsHost(j)) && n.fetch == "" { // hosts may have lacked room only for those files
			t.forgetRefusals(t.Ranks(j))
			j = t.mustJob(j.Number)
		}
		j = t.putWork(j, t.waiting(j.WorkState(), n))
	}
	switch {
	case gated && !n.gated():
		t.openGate(j, model.GateResults)
	case !gated && n.gated():
		for _, each := range t.Ranks(j) {
			row := *each
			row.Gates |= model.GateResults
			t.putJob(row)
		}
	}
}

// waiting returns w updated for n. An ongoing wait keeps its start time.
func (t *txn) waiting(w model.Work, n need) model.Work {
	if n.host == "" {
		w.BoundAtMS = 0
	} else if n.host != w.BoundTo {
		w.BoundAtMS = t.NowMS()
	}
	if n.away == nil {
		w.AwaySinceMS = 0
	} else if w.AwaySinceMS == 0 {
		w.AwaySinceMS = t.NowMS()
	}
	w.BoundTo, w.FetchFrom = n.host, n.fetch
	return w
}

// endWait clears the wait fields of a job that has left the queue. FetchFrom remains set while the
// job is assigned.
func endWait(row *model.Job) {
	fetched := row.FetchFrom() != "" && row.State != model.JobAssigned
	if row.BoundTo() == "" && !awaitsHost(row) && !fetched {
		return
	}
	w := *row.Work
	w.BoundTo, w.BoundAtMS, w.AwaySinceMS = "", 0, 0
	if fetched {
		w.FetchFrom = ""
	}
	row.Work = &w
}

// claimServes reports whether a job can still start on its claimed devices, given n.
func claimServes(j *model.Job, n need) bool {
	host, _ := model.SplitDeviceID(j.Claim[0])
	if n.fetch != "" && j.FetchFrom() == "" && j.Preempts != nil { // it may have claimed an older host, or reserved devices
		return false
	}
	return !n.gated() && (n.host == "" || n.host == host)
}

func (t *txn) giveUpClaim(j *model.Job) {
	if j.Preempts == nil {
		t.dropTakeover(j)
		return
	}
	t.dropClaim(j)
	t.returnTurn(j)
}

// releaseWork allows a job to start without the results that it is waiting for. The attempt then
// receives a note about the missing files. The caller stores the row.
func (t *txn) releaseWork(row *model.Job) {
	if t.followsWork(row) {
		w := row.WorkState()
		w.Released = true
		row.Work = &w
	}
}

// releaseOverdue lets jobs start without their files after waiting releaseAfterMS for a host.
func (t *txn) releaseOverdue() {
	var overdue []*model.Job
	for j, dueMS := range t.releasesDue {
		if dueMS <= t.NowMS() {
			overdue = append(overdue, j)
		}
	}
	var needs needCache
	for _, j := range overdue {
		host := j.BoundTo()
		reason := "it is no longer bound to host " + host + ", which has been unable to take it for a day"
		if host == "" {
			host = t.needOf(j, &needs).awayHost
			reason = "it no longer waits for the files on host " + host + ", which has been silent for a day"
		}
		for _, rank := range t.Ranks(j) {
			row := *rank
			t.releaseWork(&row)
			t.putJob(row)
		}
		t.emit(command.Event{Kind: command.EventResults, Job: j.Number, Host: host, Reason: reason})
	}
}

// releasesDue yields the jobs that wait for an unreachable host or are pinned to a host that cannot
// run them, each with the cluster time at which it stops waiting.
func (v *View) releasesDue(yield func(*model.Job, int64) bool) {
	for key := range v.away.tree.Scan {
		if j := v.jobs.get(key.Number); !yield(j, v.TimeAfter(j.Work.AwaySinceMS, releaseAfterMS)) {
			return
		}
	}
	type request struct { // cache key for unableSince, so that array members share one call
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
		if due && !yield(j, v.TimeAfter(fromMS, releaseAfterMS)) {
			return
		}
	}
}

// unableSince reports whether, and since when, the host to which j is pinned has too few matching
// devices in service. sinceMS is 0 if no recorded outage explains the shortage.
func (v *View) unableSince(j *model.Job) (sinceMS int64, unable bool) {
	var outages []int64
	missing, suits, skips := j.PerHost(), v.suitable(j), v.skippedAsShort(j)
	for _, d := range v.DevicesOn(j.BoundTo()) {
		switch {
		case d.IsSlot() != j.NoGPU, !suits(d), skips(d), !scheduler.Tolerates(d.MaxRuntimeS, scheduler.Runtime(j)):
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

// suitable returns a predicate for the devices that j names or selects, ignoring load-dependent
// labels.
func (v *View) suitable(j *model.Job) func(*model.Device) bool {
	if pinned := j.PinnedDevices(); pinned != nil {
		return func(d *model.Device) bool { return slices.Contains(pinned, d.ID) }
	}
	parsed, err := v.parseSelector(j.Selector)
	return func(d *model.Device) bool {
		return err == nil && parsed.MatchStable(d.Label) && !scheduler.SkipsDisplay(parsed, d)
	}
}

// resultsReason explains why a job is blocked at GateResults.
func (v *View) resultsReason(j *model.Job) WaitReason {
	r := WaitReason{Code: WaitResults, Message: "waiting for results to be stored"}
	if first := v.jobs.get(j.FirstRank()); first != nil {
		switch n := v.needOf(first, &needCache{}); {
		case n.away != nil:
			r.Message = fmt.Sprintf("waiting up to a day for host %s, which is unreachable and has the only copy of files from %s; to start without them: rc change %s --stop-waiting",
				n.awayHost, n.away.ID(), first.ID())
		case n.upload != nil:
			r.Message = fmt.Sprintf("waiting for host %s to store the results of %s", n.upload.Work.Run.Host, n.upload.ID())
		}
	}
	return r
}

// boundReason explains why a job is pinned to a host.
func (v *View) boundReason(j *model.Job) WaitReason {
	n := v.needOf(j, &needCache{})
	whose, flag := "its results", "--no-results"
	if n.bound != j {
		whose = "the results of " + n.bound.ID()
	}
	if j.KeepsAll {
		flag = "--stop-waiting"
	}
	why := fmt.Sprintf("which cannot store %s, because %s; the host tries again every 10 minutes", whose, n.cause.Text())
	switch n.cause {
	case 0:
		return WaitReason{Code: WaitBound, Message: fmt.Sprintf("it is bound to host %s until that host has stored %s", j.BoundTo(), whose)}
	case model.UnsavedDeleted:
		why = "where its directory has the only copy of the files of its sources"
	}
	return WaitReason{Code: WaitBound, Message: fmt.Sprintf(
		"it is bound to host %s, %s; to start elsewhere without them: rc change %s %s", j.BoundTo(), why, j.ID(), flag)}
}

// work verifies one job's Work. See waits for the checks that involve several jobs.
func (c *checker) work(j *model.Job) {
	switch w := j.Work; {
	case w == nil:
	case w.BoundTo != "" && (j.State != model.JobQueued || j.Hosts > 1):
		c.found("job %d (%s) is bound to a host", j.Number, j.State)
	case j.State == model.JobRunning && (w.Run.Lease != j.Lease || w.Run.EndedAtMS != 0):
		c.found("job %d runs, and its results are those of lease %d", j.Number, w.Run.Lease)
	case (j.WantsUpload() || j.WantsRest()) && c.v.agents.get(w.Run.Host) == nil:
		c.found("job %d waits for an upload of host %s, which does not exist", j.Number, w.Run.Host)
	case w.Retained && (!j.State.Terminal() || !c.v.hasLastCopy(j)):
		c.found("job %d (%s) is retained without a last copy", j.Number, j.State)
	case w.Answered > w.Requested:
		c.found("job %d has more answers than requests to save", j.Number)
	}
}

func (v *View) isUploadingArray(d model.Dependency) bool {
	members, _ := v.tallies.all.Get(d.Job)
	return d.Array && members.uploading > 0
}

// waits verifies that Work.Read, gates and host pinning match what settleWork would derive.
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
		n := c.v.needOf(j, &needs)
		if isReleased(j) && slices.ContainsFunc(j.From, c.v.isUploadingArray) {
			n.fetch = j.FetchFrom() // noteWork updates the preferred host only after the last upload
		}
		if n.gone != "" || !n.isApplied(j) {
			c.found("job %d is bound to %q at the gates %b, and needs %+v", j.Number, j.BoundTo(), j.Gates, n)
		}
	}
}
