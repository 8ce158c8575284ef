package fetch

import (
	"cmp"
	"context"
	"path"
	"slices"
	"time"

	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/fetchplan"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/internal/files/checkpoint"
)

// This file updates the project's mirror.Record during a fetch.

// deliverMirrored plans and applies a --mirror fetch. The caller must hold the record's lock. Once
// files are being moved, Ctrl-C no longer interrupts the fetch.
func (t *transfer) deliverMirrored(ctx context.Context, record *mirror.Record) error {
	t.record = record
	if err := t.prepareInput(ctx); err != nil {
		return err
	}
	plan, gone := t.makePlan(), t.input.Gone()
	if err := t.recordIntent(plan, gone); err != nil || t.input.Job.Interrupted {
		return err
	}
	plan = t.apply(plan)
	t.recordOutcome(plan, gone)
	t.recordContinued(ctx, plan)
	t.reportFolders(plan)
	slices.Sort(t.report.Deleted)
	expireTrash(t.to.root, time.Now())
	if len(t.report.Deleted) > 0 {
		t.report.TrashBytes = trashSize(t.to.root)
	}
	return nil
}

// recordIntent marks folders as unfetched if they are about to change or will remain incomplete,
// and saves the record. If rc is killed while moving files, the marks prevent a half-updated folder
// from being uploaded.
func (t *transfer) recordIntent(plan fetchplan.Plan, gone []string) error {
	self := t.input.Job
	pending := map[string][]string{}
	for _, r := range t.input.Results {
		if r.Kind != fetchplan.Dir && r.State != fetchplan.Present && r.State != fetchplan.Unrequested {
			pending[r.Folder()] = append(pending[r.Folder()], r.Name)
		}
	}
	for _, f := range plan.Folders {
		switch {
		case len(pending[f.Name]) == 0, fetchplan.IsReserved(f.Name):
			continue
		case f.Diverted == "":
			// Create the folder before Await does, so that it receives the job's permissions. apply
			// reports any error.
			_ = t.to.MakeDirectories(f.Name)
		case f.Behind && self.Final:
			t.addSuccessor(pending[f.Name])
		default:
			continue
		}
		t.noteRivals(t.record, pending[f.Name], f.Behind)
		if err := t.record.Await(self.Job, f.Name, pending[f.Name]); err != nil {
			return err
		}
	}
	t.noteNoResults(t.record)
	t.expectSizes(t.record)
	for _, name := range gone {
		if self.InScope(name) && !self.Lost {
			t.record.ExpectSize(self.Job, name, 0)
		}
	}
	t.outdate(t.record)
	progress := t.record.Jobs[self.Job]
	progress.Failed = t.ended && !t.succeeded
	progress.Bundle = t.bundleID()
	if t.attempt != nil && t.attempt.Work != nil {
		progress.OutsideModel = t.attempt.Work.OutsideModel
	}
	t.record.Jobs[self.Job] = progress
	return t.record.Save()
}

// noteRivals handles files that also await download from a parallel job. Record.Unfetched remembers
// only the newer job, so the older one needs a flag for submissions to mention it.
func (t *transfer) noteRivals(record *mirror.Record, names []string, postponed bool) {
	self := t.input.Job
	for _, name := range names {
		rival, found := record.Unfetched[name]
		if !found || rival == self.Job || self.StartedFrom(rival, name) {
			continue
		}
		if rival.Before(self.Job) {
			if progress, mirrors := record.Jobs[rival]; mirrors {
				progress.Unmarked = true
				record.Jobs[rival] = progress
			}
		} else if postponed {
			t.unmarked = true
		}
	}
}

// noteNoResults records that the job ran with --no-results, so that no submission suggests it for --from.
func (t *transfer) noteNoResults(record *mirror.Record) {
	if t.job.NoResults {
		record.NoResults[t.writer()] = true
	}
}

// expectSizes records the sizes of the results that await download, so that a submission can tell
// whether they would fit in an upload.
func (t *transfer) expectSizes(record *mirror.Record) {
	self := t.writer()
	for _, r := range t.results {
		if name := t.inProject(r.name); record.Unfetched[name] == self {
			record.ExpectSize(self, name, r.Bytes)
		}
	}
}

// addSuccessor records that the job has a newer version of some outputs, so that jobs that start from it
// with --from can replace them too.
func (t *transfer) addSuccessor(names []string) {
	self := t.input.Job
	for _, name := range names {
		output, known := t.record.Outputs[name]
		if !known || slices.Contains(output.Heirs, self.Job) {
			continue
		}
		if self.Inherits(name, output) || t.wasSent(name, output.Contents) {
			output.Heirs = append(output.Heirs, self.Job)
			t.record.Outputs[name] = output
		}
	}
}

// recordOutcome records what apply has done. gone lists the paths that the job deleted.
func (t *transfer) recordOutcome(plan fetchplan.Plan, gone []string) {
	t.addOutputs(t.record)
	t.settle(plan, gone)
	// Only an error-free fetch of all of a finished job's results can mark the job as fetched.
	requestedAll := t.ended && !t.Saved && len(t.Paths) == 0
	everything := requestedAll && !t.incomplete && t.failed == nil
	behind := slices.ContainsFunc(plan.Folders, func(f fetchplan.Folder) bool { return f.Behind })
	diverted := slices.ContainsFunc(plan.Folders, func(f fetchplan.Folder) bool { return f.Diverted != "" })
	// Check this first, because recordAside replaces the recorded list of deletions.
	omitsDeletion := t.omitsDeletion()
	t.recordAside(gone, everything && !behind)

	progress := t.record.Jobs[t.input.Job.Job]
	if name := t.leftOutdated(); name != "" {
		progress.Outdated, progress.OutdatedContents = name, t.record.Outputs[name].Contents
	}
	if everything {
		progress.Unmarked = t.unmarked
		progress.Tried, progress.TracksAside = true, true
		progress.Outdated = ""
	}
	if everything && !diverted && !omitsDeletion && len(t.report.Warnings) == 0 {
		progress.Fetched = true
	}
	t.record.Jobs[t.input.Job.Job] = progress
}

// recordContinued sets Progress.Continued for the jobs whose training this one continued.
func (t *transfer) recordContinued(ctx context.Context, plan fetchplan.Plan) {
	wroteModel := slices.ContainsFunc(t.results, func(r *result) bool { return checkpoint.IsModel(r.name, r.Bytes) })
	hasConflict := slices.ContainsFunc(plan.Folders, func(f fetchplan.Folder) bool { return f.Diverted != "" && !f.Behind })
	if len(t.sources) == 0 || !t.ended || !wroteModel || hasConflict {
		return
	}
	var candidates []mirror.Job
	for j, progress := range t.record.Jobs {
		if !progress.Fetched && !progress.Continued {
			candidates = append(candidates, j)
		}
	}
	for _, j := range job.Continues(ctx, t.owner, t.job, candidates) {
		progress := t.record.Jobs[j]
		progress.Continued = true
		t.record.Jobs[j] = progress
	}
}

// leftOutdated returns an output that was not requested, although the job changed it and this fetch
// wrote other files in its folder. It returns "" if there is none.
func (t *transfer) leftOutdated() string {
	for _, r := range t.unchosen {
		isFile := t.record.Outputs[r.name].Contents != ""
		if isFile && r.at == "" && t.input.Started[r.planned().Folder()] {
			return r.name
		}
	}
	return ""
}

// settle clears the unfetched marks that this fetch has resolved, whether recordIntent or an
// earlier fetch set them.
func (t *transfer) settle(plan fetchplan.Plan, gone []string) {
	self := t.input.Job
	folders := map[string]fetchplan.Folder{}
	superseded, omitted := map[string]bool{}, map[string]bool{}
	for _, name := range gone {
		superseded[name] = self.InScope(name) && !self.Lost
		folders[mirror.FolderOf(name, false)] = fetchplan.Folder{}
	}
	for _, r := range t.results {
		superseded[r.name] = true
	}
	for _, r := range t.unchosen {
		omitted[r.name] = true
	}
	for _, f := range plan.Folders {
		folders[f.Name] = f
	}
	for folder, f := range folders {
		if f.Behind || f.Diverted == fetchplan.PartOfFolder || t.broken[folder] {
			continue
		}
		t.record.Settle(folder, func(name string, by mirror.Job) bool {
			if by == self.Job {
				return !omitted[name]
			}
			// Clear another job's mark only if this job started from that version, and replaced or
			// deleted it.
			return f.Diverted == "" && superseded[name] && self.StartedFrom(by, name)
		})
	}
}

// addOutputs records the results that are in place as outputs, and remembers the contents of the others.
func (t *transfer) addOutputs(record *mirror.Record) {
	self := t.writer()
	for _, r := range t.results {
		name := t.inProject(r.name)
		known := record.Outputs[name]
		switch {
		case r.at != r.name:
			if r.moved {
				record.Remember(self, r.contents, r.Bytes)
			}
		case r.Mode.IsDir():
			record.Add(name, self, "")
		case r.wasEdited():
			record.Outputs[name] = mirror.Output{By: self, Contents: r.original, Code: known.Code}
		case r.moved:
			if r.planned().IsData() && known.Contents != "" {
				record.AddPredecessor(self, known.By)
			}
			record.Add(name, self, r.contents)
		case known.Modified != r.Modified.UnixNano() || known.Size != r.Bytes: // the record was deleted or not saved
			if contents, err := t.to.ContentsOf(r.name); err == nil {
				record.Add(name, self, contents)
			}
		// The size and time are unchanged, but the download shows that the recorded contents are
		// outdated.
		case r.contents != "" && r.contents != known.Contents:
			record.Add(name, self, r.contents)
		}
		if output := record.Outputs[name]; r.at == r.name && output.By == self && t.isFinal(r) {
			output.Final = true
			record.Outputs[name] = output
		}
	}
}

// outdate calls Record.Outdate with the time of the newest result. It includes results that are not
// in place, because a later job can still receive them through --from.
func (t *transfer) outdate(record *mirror.Record) {
	var built time.Time
	for _, r := range t.results {
		if r.planned().IsData() && r.Modified.After(built) {
			built = r.Modified
		}
	}
	if !built.IsZero() {
		record.Outdate(t.bundleID(), built)
	}
}

// writer returns the job or array that the record lists as the source of the results. An array's
// files do not belong to its members: fetching a member alone writes other paths, and would take
// these for files that the member has deleted.
func (t *transfer) writer() mirror.Job {
	self := mirror.JobOf(t.job)
	self.ID = t.id
	return self
}

// inProject converts a path in the destination, which for an array is a directory such as a-12/, to
// a path in the project.
func (t *transfer) inProject(name string) string { return path.Join(t.projectPrefix, name) }

// recordArray records the fetch of an array, whose destination is below the current directory.
func (t *transfer) recordArray(record *mirror.Record) error {
	// Remembering the contents makes the files outputs wherever the user copies them.
	for _, r := range t.results {
		if r.moved && !r.isTable {
			record.Remember(mirror.Job{ID: r.JobID}, r.contents, r.Bytes)
		}
	}
	below, inside := localpath.Below(localpath.Real(t.origin.Dir), t.to.root.Name())
	if !inside {
		return nil
	}
	t.projectPrefix = below
	return t.recordPlain(record)
}

// recordPlain records a fetch without the rules of --mirror, in a project whose jobs use that flag.
func (t *transfer) recordPlain(record *mirror.Record) (err error) {
	self := t.writer()
	t.addOutputs(record)
	t.outdate(record)
	postponed, here := map[string][]string{}, map[string]bool{}
	for _, r := range t.results {
		name := t.inProject(r.name)
		folder := mirror.FolderOf(name, r.Mode.IsDir())
		here[name] = r.state == fetchplan.Present
		if r.state == fetchplan.Postponed {
			postponed[folder] = append(postponed[folder], name)
		} else if postponed[folder] == nil {
			postponed[folder] = []string{}
		}
	}
	for folder, names := range postponed {
		record.Settle(folder, func(name string, by mirror.Job) bool { return by == self && here[name] })
		t.noteRivals(record, names, true)
		err = cmp.Or(err, record.Await(self, folder, names))
	}
	t.noteNoResults(record)
	t.expectSizes(record)
	return err
}
