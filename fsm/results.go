package fsm

import (
	"slices"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/scheduler"
)

// This file tracks a job's results as its program starts and ends and its host reports uploads.
// model.Job.WantsUpload derives from the row whether an upload is needed. results_wait.go uses this
// state to decide how queued jobs wait. See fsm/DESIGN.md, "Results" for the terms.

// followsWork reports whether the table tracks j's files in a model.Work.
func (v *View) followsWork(j *model.Job) bool {
	return v.meta.Feature >= command.LevelResults && j.Kind == model.KindJob && j.HasDirectory()
}

func (t *txn) putWork(j *model.Job, w model.Work) *model.Job {
	row := *j
	row.Work = &w
	return t.putJob(row)
}

// emitResults emits an event for a change to a job's results. text is shown to users and must not
// contain file names.
func (t *txn) emitResults(j *model.Job, text string) {
	t.emit(command.Event{Kind: command.EventResults, Job: j.Number, Host: j.Work.Run.Host, Reason: text})
}

// chooseDirectory decides at placement whether a job reuses an earlier attempt's directory.
func (t *txn) chooseDirectory(row *model.Job) {
	if !t.followsWork(row) {
		return
	}
	w := row.WorkState()
	row.Work = &w
	t.forgoUnavailable(row, &w)
	switch {
	case row.Files:
		w.Reuses = true
	case w.Run.IsZero(): // a program may have started without a report
		w.Reuses = row.Starts() > 0 && !t.needsOtherRanks(row)
	case w.Run.Host != row.Host:
		w.Reuses = t.returnsToFallback(row, &w)
	case row.Hosts > 1: // only a new directory has the results of the other ranks
		if slices.ContainsFunc(t.Ranks(row), cannotMove) {
			w.Reuses = true
		} else {
			w.Reuses = w.Run.Served && (t.lacksOwn(row) || isUnreadable(&w))
		}
	default:
		w.Reuses = true
	}
	// Record missing sources now, when the host fetches the layers. An upload that finishes between
	// now and the program's start is too late to be included.
	w.Lacks = nil
	if row.Rank == 0 || row.KeepsAll {
		w.Lacks = t.missingOfSources(row)
	}
}

// levelFreshRank is the feature level from which a rank that has never run receives the other
// ranks' results.
const levelFreshRank = 6

// needsOtherRanks reports whether any rank has results that a new directory would receive. All
// ranks use the same directory name, so an existing directory may be another rank's outdated one.
func (v *View) needsOtherRanks(j *model.Job) bool {
	return v.meta.Feature >= levelFreshRank && slices.ContainsFunc(v.Ranks(j), func(rank *model.Job) bool {
		w := rank.WorkState()
		return !w.Run.IsZero() && !cannotMove(rank)
	})
}

// cannotMove reports whether a job's latest files are unavailable to other hosts, because they are
// neither stored on the controllers nor served by their host.
func cannotMove(j *model.Job) bool {
	w := j.WorkState()
	return !w.Run.IsZero() && !w.Current() && !w.Run.Served
}

func isUnreadable(w *model.Work) bool {
	return w.Unsaved == model.UnsavedUnreadable || w.RestUnsaved == model.UnsavedUnreadable
}

// nextWork builds the Work for a starting attempt, carrying over the fields that outlive an
// attempt.
func (t *txn) nextWork(row *model.Job, before *model.Work) model.Work {
	w := model.Work{Run: row.AsRun(), Stored: before.Stored, Rest: before.Rest, Saved: before.Saved, Read: before.Read, Notes: before.Notes}
	w.Run.Served = row.KeepsAll && t.servesResults(row.Host)
	w.Run.ProgressMS, w.StoredProgressMS = before.Run.ProgressMS, before.StoredProgressMS
	return w
}

// beginRun records that a job's program has started, which abandons the previous attempt's upload.
// prepared is the host's description of the directory, or nil if it sent none.
func (t *txn) beginRun(row *model.Job, prepared *model.Prepared) {
	if !t.followsWork(row) {
		return
	}
	before := *row
	before.StartedAtMS = 0 // make WorkState describe the previous attempt
	w := before.WorkState()
	before.Work = &w
	next := t.nextWork(row, &w)
	next.Reuses = w.Reuses
	if prepared != nil && prepared.Lost {
		next.Stored, next.Rest = nil, nil
	}
	if t.countsProgress() {
		next.Run.ProgressMS, next.StoredProgressMS = t.startProgress(&before, prepared)
	}
	t.passFallback(&before, &next, prepared)
	if notes := t.startNotes(&before, prepared); len(notes) > 0 {
		all := slices.Concat(w.Notes, notes)
		next.Notes = all[max(len(all)-model.MaxWorkNotes, 0):]
	}
	row.Work = &next
}

// adoptRun is like beginRun for a program that a lost lease table started. It adds no notes,
// because only that table knew which files the program received.
func (t *txn) adoptRun(row *model.Job) {
	if t.followsWork(row) {
		w := row.WorkState()
		row.Work = new(t.nextWork(row, &w))
	}
}

// withUnreportedRun returns j with its run recorded if the exit report shows that the program ran
// although no start was reported. The row is not stored.
func (t *txn) withUnreportedRun(j *model.Job, b *command.JobFinish) *model.Job {
	if j.State != model.JobAssigned || !t.followsWork(j) {
		return j
	}
	olderHostRan := !t.storesResults(j.Host) && b.Directory != "" && b.End != model.EndStartFailed
	if b.Prepared == nil && !olderHostRan {
		return j
	}
	row := *j
	setDirectory(&row, b.Directory)
	t.beginRun(&row, b.Prepared)
	return &row
}

// endRun updates a placed job's Work when its attempt ends. The caller stores the row.
func (t *txn) endRun(row *model.Job) {
	if !t.followsWork(row) {
		return
	}
	w := row.WorkState()
	if w.Run.Lease == row.Lease {
		if t.countsProgress() {
			w.Run.ProgressMS = t.runProgress(row, &w.Run)
		}
		w.Run.EndedAtMS = t.NowMS()
		setUnsaved(&w, t.uploadObstacle(row.Host))
		if w.Run.Served && w.Unsaved == model.UnsavedOldHost && !t.isDowngraded(row.Host) {
			setUnsaved(&w, 0)
		}
		if a := t.agents.get(row.Host); a != nil && a.Silent {
			setUnsaved(&w, model.UnsavedHostLost)
		}
	} else {
		// The program never started, so Run still describes an earlier attempt.
		t.reclaimForgone(&w)
	}
	row.Work = &w
}

// uploadObstacle returns why a host cannot upload results, or 0 if it can.
func (v *View) uploadObstacle(host string) model.Unsaved {
	if a := v.agents.get(host); a == nil || a.WrittenOff {
		return model.UnsavedHostLost
	}
	if !v.storesResults(host) {
		return model.UnsavedOldHost
	}
	return 0
}

// storesResults reports whether a host's agent supports model.ProtocolResults.
func (v *View) storesResults(host string) bool {
	// Test with a dummy job that requires this protocol.
	needs := &model.JobSpec{Resume: 1}
	return slices.ContainsFunc(v.DevicesOn(host), func(d *model.Device) bool { return !d.Absent && scheduler.Supports(d, needs) })
}

// abandonUploads marks a host's outstanding uploads as failed, so that jobs stop waiting for them.
// Served results are abandoned only when the host is removed; see abandonServed.
func (t *txn) abandonUploads(host string, cause model.Unsaved) {
	for _, j := range t.jobsNamed(&t.directories, host) {
		if j.Work == nil || j.Work.Run.EndedAtMS == 0 || j.Work.Current() || j.Work.Unsaved.Final() {
			continue
		}
		if j.Work.Run.Served {
			continue
		}
		w := *j.Work
		w.Unsaved = cause
		t.putWork(j, w)
		if j.WantsUpload() {
			t.emitResults(j, "its results are not stored, because "+cause.Text())
		}
	}
}

// resumeUpload requests a lost job's upload again after its host returns and reports the job's end.
func (t *txn) resumeUpload(j *model.Job) {
	if j.Work == nil || j.Work.Unsaved != model.UnsavedHostLost || j.Work.Run.Lease != j.Lease || !t.storesResults(j.Host) {
		return
	}
	w := *j.Work
	setUnsaved(&w, 0)
	t.emitResults(t.putWork(j, w), "")
}

// resultsSave records an rc save request, which asks the host to upload a running job's results.
func (t *txn) resultsSave(b *command.ResultsSave) outcome {
	c, runs := t.JobCaller(b.JobRef)
	if !runs {
		return attemptEnded(command.NoResults, b.JobRef)
	}
	j := c.For
	switch {
	case j.Kind != model.KindJob || !j.HasDirectory():
		return reject(command.NoResults, "job %s has no directory of its own, so it has no results; submit it with --sync or --results", j.ID())
	case j.NoResults:
		return reject(command.NoResults, "job %s has --no-results; submit it without", j.ID())
	case j.State != model.JobRunning:
		return reject(command.NoResults, "the start of job %s is not recorded yet; try again", j.ID())
	case !t.storesResults(j.Host):
		return reject(command.NoResults, "host %s has an older version of rcd, which cannot store results; ask an operator to upgrade it", j.Host)
	}
	w := j.WorkState()
	w.Requested++
	t.emitResults(t.putWork(j, w), "")
	return outcome{jobs: []uint64{j.Number}}
}

// WantsReport reports whether the table is still waiting for the upload that b describes.
func (v *View) WantsReport(b *command.ResultsReport) bool {
	j := v.jobs.get(b.Job)
	if j == nil || j.Work == nil {
		return false
	}
	w := j.Work
	if w.Run.Lease != b.Lease || w.Run.Host != b.Host {
		return false
	}
	switch {
	case b.Part > model.PartRest:
		return false
	case b.Part == model.PartRest && b.Request == 0:
		return j.WantsRest()
	case b.Part == model.PartRest:
		return j.WantsSavedRest() && b.Request == w.RestRequest
	case b.Request == 0:
		return j.WantsUpload()
	}
	return j.WantsSave() && w.Answered < b.Request && b.Request <= w.Requested
}

// resultsReport records an upload's outcome. A failed upload preserves the previous version.
func (t *txn) resultsReport(b *command.ResultsReport) outcome {
	if !t.WantsReport(b) {
		return reject(command.UploadNotWanted, "the results of job %s under lease %s are not wanted; stop the upload", model.JobID(b.Job), model.LeaseID(b.Lease))
	}
	if err := b.Bundle.Check(); err != nil {
		return reject(command.BadRequest, "%s", err)
	}
	failedWithBundle := b.Unsaved != 0 && b.Bundle != nil
	if b.Unsaved > model.UnsavedDeleted || failedWithBundle {
		return reject(command.BadRequest, "a report has a bundle or a known cause of its failure; upgrade the controllers")
	}
	j := t.mustJob(b.Job)
	// Request 0 is the upload after the attempt ended. Other numbers answer an rc save.
	w, final := *j.Work, b.Request == 0
	switch {
	case final:
		*unsavedOf(&w, b.Part) = b.Unsaved
	case b.Part == model.PartRest:
		w.RestRequest, w.RestSaveFailed = 0, b.Unsaved
	default:
		w.Answered, w.SaveFailed = b.Request, b.Unsaved
	}
	version := func(bundle *model.Bundle) *model.Version {
		made := &model.Version{Bundle: bundle, Lease: b.Lease, Attempt: w.Run.Attempt, AtMS: t.NowMS(), Final: final}
		if t.countsProgress() {
			made.ProgressMS = t.runProgress(j, &w.Run)
		}
		return made
	}
	switch {
	case b.Unsaved != 0:
	case b.Part == model.PartRest:
		w.Rest = version(b.Bundle)
	case !final && j.KeepsAll:
		w.Stored, w.Saved = version(b.Bundle), version(b.Bundle)
		// The --results paths are saved. Request the remaining files next, if there are any.
		if t.meta.Feature >= command.LevelSavedRest && j.HasRest() && w.Run.Served {
			w.RestRequest, w.RestSaveFailed = b.Request, 0
			if b.Sizes != nil && b.Sizes.RestFiles == 0 {
				w.RestRequest, w.Rest = 0, version(nil)
			}
		}
	default:
		w.Stored = version(b.Bundle)
	}
	if b.Sizes != nil && w.Run.Served {
		// If there are no files outside --results, that part needs no upload. Ignore a zero count
		// that follows a nonzero one, because the host may have deleted the files since.
		if final && b.Sizes.RestFiles == 0 && mayLackRest(j) && b.Part == model.PartPaths {
			w.Rest = version(nil)
		}
		w.Sizes = b.Sizes
	}
	if b.Unsaved == 0 && storesAll(j, &w, b) {
		w.StoredProgressMS = w.Stored.ProgressMS
	}
	markRestFetched(&w)
	t.emitResults(t.putWork(j, w), reportText(b, w.Run))
	return outcome{jobs: []uint64{j.Number}}
}

// mayLackRest reports whether a job's files outside --results are unstored, and no earlier report
// shows that any exist.
func mayLackRest(j *model.Job) bool {
	return j.HasRest() && !j.Work.RestCurrent() && (j.Work.Sizes == nil || j.Work.Sizes.RestFiles == 0)
}

func reportText(b *command.ResultsReport, run model.Run) string {
	files := "its results"
	if b.Part == model.PartRest {
		files = "its files outside of --results"
	}
	served := run.Served && b.Request == 0 && !b.Unsaved.Final() && b.Unsaved != model.UnsavedUnreadable
	switch {
	case b.Unsaved != 0 && served:
		return "host " + run.Host + " serves " + files + ", because " + b.Unsaved.Text()
	case b.Unsaved != 0:
		return files + " are not stored, because " + b.Unsaved.Text()
	case b.Bundle == nil && b.Part == model.PartPaths:
		return "it has no results to store"
	}
	return files + " are stored"
}

// markRestored flags unfinished jobs after a restore, because they may have run and written newer
// files since the backup.
func (t *txn) markRestored() {
	for _, j := range slices.Concat(t.jobsAt(&t.byState, int64(model.JobQueued)), t.Active()) {
		if t.followsWork(j) && j.Rank == 0 {
			w := j.WorkState()
			w.Restored = true
			t.putWork(j, w)
		}
	}
}

// confirmAttempts clears Work.Restored for jobs whose host still runs the attempt in the backup.
func (t *txn) confirmAttempts(b *command.AgentRegister) {
	for _, ref := range b.Jobs {
		if j := t.jobs.get(ref.Job); j != nil && j.Work != nil && j.Work.Restored && j.State.Active() && j.Lease == ref.Lease {
			w := *j.Work
			w.Restored = false
			t.putWork(j, w)
		}
	}
}

// restoreWork adjusts the Work of a pruned job that is restored from a backup. The job no longer
// has readers, and its host may be gone.
func (t *txn) restoreWork(row *model.Job) {
	if row.Work == nil {
		return
	}
	w := *row.Work
	w.Read, w.Retained = false, false
	row.Work = &w
	if obstacle := t.uploadObstacle(w.Run.Host); obstacle != 0 && (row.WantsUpload() || row.WantsRest()) {
		setUnsaved(&w, obstacle)
	}
}

// storedBundle returns the bundle with the stored results of a job, or nil.
func storedBundle(j *model.Job) *model.Bundle {
	if j.Work == nil || j.Work.Stored == nil {
		return nil
	}
	return j.Work.Stored.Bundle
}

// maxDirectory limits model.Job.Directory, in bytes. A longer path is dropped, because a truncated
// path would be wrong.
const maxDirectory = 1024

// setDirectory records where the host has put the files of a job.
func setDirectory(row *model.Job, reported string) {
	if reported != "" && len(reported) <= maxDirectory && row.Kind == model.KindJob {
		row.Directory = reported
	}
}
