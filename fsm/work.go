package fsm

import (
	"cmp"
	"slices"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/scheduler"
)

// This file records what happens to the results of a job: the start and the end of a program, and the
// reports of its host. Whether an upload is wanted follows from the row (model.Job.WantsUpload).
// work_wait.go derives from this how queued jobs wait.

// followsWork reports whether the row of a job gets a model.Work.
func (v *View) followsWork(j *model.Job) bool {
	return v.meta.Feature >= command.LevelResults && j.Kind == model.KindJob && j.HasDirectory()
}

func (t *txn) putWork(j *model.Job, w model.Work) *model.Job {
	row := *j
	row.Work = &w
	return t.putJob(row)
}

// emitResults reports a change of the results of a job. text is for users, and has no name of a file.
func (t *txn) emitResults(j *model.Job, text string) {
	t.emit(command.Event{Kind: command.EventResults, Job: j.Number, Host: j.Work.Run.Host, Reason: text})
}

// chooseDirectory decides whether a job that gets a host starts in the directory of its last attempt.
func (t *txn) chooseDirectory(row *model.Job) {
	if !t.followsWork(row) {
		return
	}
	w := row.WorkState()
	switch {
	case row.Files:
		w.Reuses = true
	case w.Run.IsZero():
		w.Reuses = row.Attempt > row.Refusals // a program may have started without a report
	case w.Run.Host != row.Host:
		w.Reuses = false
	case row.Hosts > 1: // only a new directory has the results of the other ranks
		w.Reuses = slices.ContainsFunc(t.Ranks(row), lacksResults)
	default:
		w.Reuses = true
	}
	// The host fetches the layers now. An upload that ends before the program starts comes too late.
	w.Lacks = nil
	if row.Rank == 0 {
		w.Lacks = t.missingOfSources(row)
	}
	row.Work = &w
}

// lacksResults reports whether a job has run, and the cluster does not have all that it has written.
func lacksResults(j *model.Job) bool {
	w := j.WorkState()
	return !w.Run.IsZero() && !w.Current()
}

// beginRun records in a row that its program has started. From then on, the upload of the attempt before is
// not wanted. prepared is nil if the host has not reported it.
func (t *txn) beginRun(row *model.Job, prepared *model.Prepared) {
	if !t.followsWork(row) {
		return
	}
	before := *row
	before.StartedAtMS = 0 // or WorkState would derive this attempt
	w := before.WorkState()
	before.Work = &w
	next := model.Work{Run: row.AsRun(), Stored: w.Stored, Reuses: w.Reuses, Read: w.Read, Notes: w.Notes}
	if prepared != nil && prepared.Lost {
		next.Stored = nil
	}
	if notes := t.startNotes(&before, prepared); len(notes) > 0 {
		all := slices.Concat(w.Notes, notes)
		next.Notes = all[max(len(all)-model.MaxWorkNotes, 0):]
	}
	row.Work = &next
}

// adoptRun is beginRun for a program that a lost lease table has started, with the files that it knew.
func (t *txn) adoptRun(row *model.Job) {
	if t.followsWork(row) {
		w := row.WorkState()
		row.Work = &model.Work{Run: row.AsRun(), Stored: w.Stored, Read: w.Read, Notes: w.Notes}
	}
}

// withUnreportedRun returns the row of an assigned job whose outcome shows that its program has run.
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

// endRun records in the row of a job with a lease that its attempt has ended.
func (t *txn) endRun(row *model.Job) {
	if !t.followsWork(row) {
		return
	}
	w := row.WorkState()
	if w.Run.Lease == row.Lease {
		w.Run.EndedAtMS = t.NowMS()
		w.Unsaved = t.uploadObstacle(row.Host)
		if a := t.agents.get(row.Host); a != nil && a.Silent {
			w.Unsaved = model.UnsavedHostLost
		}
	}
	row.Work = &w
}

// uploadObstacle returns why a host cannot store results, or 0.
func (v *View) uploadObstacle(host string) model.Unsaved {
	if a := v.agents.get(host); a == nil || a.WrittenOff {
		return model.UnsavedHostLost
	}
	if !v.storesResults(host) {
		return model.UnsavedOldHost
	}
	return 0
}

// storesResults reports whether the agent of a host has model.ProtocolResults.
func (v *View) storesResults(host string) bool {
	needs := &model.JobSpec{Resume: 1}
	return slices.ContainsFunc(v.DevicesOn(host), func(d *model.Device) bool { return !d.Absent && scheduler.Supports(d, needs) })
}

// abandonUploads gives up the uploads of a host that can no longer make them, which releases the jobs
// that wait for them.
func (t *txn) abandonUploads(host string, cause model.Unsaved) {
	for _, j := range t.jobsNamed(&t.directories, host) {
		if j.Work == nil || j.Work.Run.EndedAtMS == 0 || j.Work.Current() || j.Work.Unsaved.Final() {
			continue
		}
		w := *j.Work
		w.Unsaved = cause
		if t.putWork(j, w); j.WantsUpload() {
			t.emitResults(j, "its results are not stored, because "+cause.Text())
		}
	}
}

// resumeUpload wants the results of a lost job after all, when its host has reported its end.
func (t *txn) resumeUpload(j *model.Job) {
	if j.Work == nil || j.Work.Unsaved != model.UnsavedHostLost || j.Work.Run.Lease != j.Lease || !t.storesResults(j.Host) {
		return
	}
	w := *j.Work
	w.Unsaved = 0
	t.emitResults(t.putWork(j, w), "")
}

// resultsSave records a request of rc save.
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

// WantsReport reports whether the table waits for the upload that a report ends.
func (v *View) WantsReport(b *command.ResultsReport) bool {
	j := v.jobs.get(b.Job)
	if j == nil || j.Work == nil {
		return false
	}
	w := j.Work
	if w.Run.Lease != b.Lease || w.Run.Host != b.Host {
		return false
	}
	if b.Request == 0 {
		return j.WantsUpload()
	}
	return j.WantsSave() && w.Answered < b.Request && b.Request <= w.Requested
}

// resultsReport records the end of an upload. After a failure, the previous version stays.
func (t *txn) resultsReport(b *command.ResultsReport) outcome {
	if !t.WantsReport(b) {
		return reject(command.UploadNotWanted, "the results of job %s under lease %s are not wanted; stop the upload", model.JobID(b.Job), model.LeaseID(b.Lease))
	}
	if err := b.Bundle.Check(); err != nil {
		return reject(command.BadRequest, "%s", err)
	}
	if b.Unsaved > model.UnsavedDeleted || b.Unsaved != 0 && b.Bundle != nil {
		return reject(command.BadRequest, "a report has a bundle or a known cause of its failure; upgrade the controllers")
	}
	j := t.mustJob(b.Job)
	w, final := *j.Work, b.Request == 0
	if final {
		w.Unsaved = b.Unsaved
	} else {
		w.Answered, w.SaveFailed = b.Request, b.Unsaved
	}
	if b.Unsaved == 0 {
		w.Stored = &model.Version{Bundle: b.Bundle, Lease: b.Lease, Attempt: w.Run.Attempt, AtMS: t.NowMS(), Final: final}
	}
	t.emitResults(t.putWork(j, w), reportText(b))
	return outcome{jobs: []uint64{j.Number}}
}

func reportText(b *command.ResultsReport) string {
	switch {
	case b.Unsaved != 0:
		return "its results are not stored, because " + b.Unsaved.Text()
	case b.Bundle == nil:
		return "it has no results to store"
	}
	return "its results are stored"
}

// markRestored notes for the jobs of a table that replaces a lost one that they may have run since.
func (t *txn) markRestored() {
	for _, j := range slices.Concat(t.jobsAt(&t.byState, int64(model.JobQueued)), t.Active()) {
		if t.followsWork(j) && j.Rank == 0 {
			w := j.WorkState()
			w.Restored = true
			t.putWork(j, w)
		}
	}
}

// confirmAttempts removes that mark from the jobs whose host still has the attempt of the backup.
func (t *txn) confirmAttempts(b *command.AgentRegister) {
	for _, ref := range b.Jobs {
		if j := t.jobs.get(ref.Job); j != nil && j.Work != nil && j.Work.Restored && j.State.Active() && j.Lease == ref.Lease {
			w := *j.Work
			w.Restored = false
			t.putWork(j, w)
		}
	}
}

// restoreWork corrects the row of a deleted job that returns from a backup. No job reads it, and its host
// may be gone.
func (t *txn) restoreWork(row *model.Job) {
	if row.Work == nil {
		return
	}
	w := *row.Work
	w.Read = false
	row.Work = &w
	if obstacle := t.uploadObstacle(w.Run.Host); obstacle != 0 && row.WantsUpload() {
		w.Unsaved = obstacle
	}
}

// startNotes returns the notes for the start of a job. Its row still has the Work of the attempt before.
func (t *txn) startNotes(j *model.Job, prepared *model.Prepared) (notes []model.WorkNote) {
	add := func(n model.WorkNote) {
		n.Attempt, n.AtMS = j.Attempt+1, t.NowMS()
		notes = append(notes, n)
	}
	w := j.Work
	reused := w.Reuses // an older host does not report it
	if prepared != nil {
		reused = prepared.Reused
	}
	// Any other directory is that of an older attempt, or of one without a report and so without notes.
	reused = reused && w.Run.Host == j.Host
	if w.Restored && !j.NoResults {
		add(model.WorkNote{Kind: model.NoteRestored, WrittenAtMS: max(j.QueuedAtMS, w.Run.EndedAtMS)})
	}
	if note, ok := t.missingOwn(j, reused); ok {
		add(note)
	}
	if note, ok := t.missingUnreported(j, prepared); ok {
		add(note)
	}
	if reused {
		return notes
	}
	if prepared == nil { // its agent may have been downgraded since the job got the host
		if storedMS := max(t.storedAtMS(j), t.sourcesStoredAtMS(j)); storedMS != 0 {
			add(model.WorkNote{Kind: model.NoteOldHost, Host: j.Host, WrittenAtMS: storedMS})
		}
	} else if prepared.Lost {
		add(model.WorkNote{Kind: model.NoteLost, WrittenAtMS: t.storedAtMS(j)})
	}
	if j.Rank != 0 {
		return notes
	}
	if note := cmp.Or(t.missingOfSources(j), w.Lacks); note != nil {
		add(*note)
	}
	if prepared != nil && prepared.Replaced > 0 && w.Run.IsZero() {
		add(model.WorkNote{Kind: model.NoteReplaced, Count: prepared.Replaced})
	}
	return notes
}

// missingOwn returns the note about what the last attempt of a job has written and this one lacks. Rank 0
// starts first, and has the note for all.
func (v *View) missingOwn(j *model.Job, reused bool) (model.WorkNote, bool) {
	if j.Rank != 0 || j.NoResults && !j.Work.Released {
		return model.WorkNote{}, false
	}
	if j.Hosts > 1 {
		ranks := v.Ranks(j)
		ranks[0] = j
		if i := slices.IndexFunc(ranks, lacksResults); i >= 0 {
			return unsavedNote(ranks[i]), true
		}
		return model.WorkNote{}, false
	}
	if reused || !lacksResults(j) {
		return model.WorkNote{}, false
	}
	note := unsavedNote(j)
	if j.Work.Reuses {
		note.Cause = model.UnsavedDeleted
	}
	return note, true
}

// missingUnreported returns the note about an attempt since Work.Run that was lost before its start was reported,
// unless the job starts in the directory of that attempt. Rank 0 has the note for all.
func (v *View) missingUnreported(j *model.Job, prepared *model.Prepared) (model.WorkNote, bool) {
	if j.Rank != 0 || j.NoResults {
		return model.WorkNote{}, false
	}
	ranks := v.Ranks(j)
	ranks[0] = j
	for _, rank := range ranks {
		for _, a := range slices.Backward(rank.Earlier) {
			if a.Number <= rank.WorkState().Run.Attempt {
				break
			}
			lost := a.End == model.EndHostLost || a.End == model.EndSupervisorDied
			host, _ := model.SplitDeviceID(firstOf(a.Devices))
			reused := rank == j && host == j.Host && prepared != nil && prepared.Reused
			if lost && host != "" && !reused {
				return model.WorkNote{Kind: model.NoteUnreported, Host: host, WrittenAtMS: a.FinishedAtMS}, true
			}
		}
	}
	return model.WorkNote{}, false
}

// missingOfSources returns the note about the sources of a job that it does not get completely, or nil.
func (v *View) missingOfSources(j *model.Job) (note *model.WorkNote) {
	for _, d := range v.sourcesAtStart(j) {
		for _, source := range v.sourceRows(d) {
			if !lacksResults(source) || readsLocally(j, source) {
				continue
			}
			if note == nil {
				note = new(unsavedNote(source))
				note.Source = source.Number
			}
			note.Count++
		}
	}
	return note
}

func unsavedNote(j *model.Job) model.WorkNote {
	w := j.WorkState()
	note := model.WorkNote{Kind: model.NoteUnsaved, Host: w.Run.Host, WrittenAtMS: w.Run.EndedAtMS, Cause: w.Unsaved}
	if w.Stored != nil && w.Stored.Bundle != nil {
		note.VersionAtMS = w.Stored.AtMS
	}
	return note
}

// storedAtMS returns when a rank of a job has last stored files, or 0.
func (v *View) storedAtMS(j *model.Job) (atMS int64) {
	for _, each := range v.Ranks(j) {
		if storedBundle(each) != nil {
			atMS = max(atMS, each.Work.Stored.AtMS)
		}
	}
	return atMS
}

// sourcesStoredAtMS returns when a source of a job has last stored files, or 0.
func (v *View) sourcesStoredAtMS(j *model.Job) (atMS int64) {
	for _, d := range v.sourcesAtStart(j) {
		for _, source := range v.sourceRows(d) {
			atMS = max(atMS, v.storedAtMS(source))
		}
	}
	return atMS
}

// storedBundle returns the bundle with the stored results of a job, or nil.
func storedBundle(j *model.Job) *model.Bundle {
	if j.Work == nil || j.Work.Stored == nil {
		return nil
	}
	return j.Work.Stored.Bundle
}
