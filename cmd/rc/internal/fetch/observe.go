package fetch

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"rcd/cmd/rc/internal/local/fetchplan"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/internal/files/checkpoint"
	"rcd/internal/files/worktree"
)

// This file gathers the input of a plan. It changes nothing outside the staging directory.

// collect hashes the downloaded results, and creates symlink results in the staging directory.
func (t *transfer) collect(ctx context.Context) {
	for i, r := range t.results {
		if ctx.Err() != nil {
			return
		}
		switch {
		case r.state == fetchplan.Aside:
			t.collectAside(r)
		case r.state != fetchplan.Missing:
		case r.Target != "":
			t.collectLink(r, t.stage.Of("", fmt.Sprint("link-", i)))
		case r.paged:
			r.state, r.at = fetchplan.Staged, pagedPath(t.stage.Name, r)
			t.confirm(r)
		default:
			t.collectStaged(r, t.stage.Of(r.JobID, r.Path))
			t.confirm(r)
		}
	}
}

func (t *transfer) collectStaged(r *result, staged string) {
	contents, err := t.to.ContentsOf(staged)
	if err == nil {
		r.state, r.at, r.contents = fetchplan.Staged, staged, contents
	} else if !errors.Is(err, fs.ErrNotExist) { // the download reports missing files
		t.note(fmt.Sprintf("cannot read %s: %v", localpath.Quoted(r.name), err))
	}
}

// collectAside sets the hash of a set-aside result. It uses the ledger's hash if possible, so that
// --watch does not reread a checkpoint in every round.
func (t *transfer) collectAside(r *result) {
	last := t.ledger.Get(t.to.Absolute(r.at))
	info, err := t.to.root.Lstat(r.at)
	if err == nil && last.Stamps == stampsOf(r, info) {
		r.contents = last.Contents
	} else if r.contents, err = t.to.ContentsOf(r.at); err != nil {
		r.state = fetchplan.Missing
	}
}

func (t *transfer) collectLink(r *result, staged string) {
	switch err := t.stageLink(r, staged); {
	case err == nil:
		t.collectStaged(r, staged)
	case lacksLinks(err):
		r.state = fetchplan.Unrequested
		t.report.refuse(r.File, "this disk or account cannot create links")
	default:
		t.note(fmt.Sprintf("cannot create the link %s: %v", localpath.Quoted(r.name), errors.Unwrap(err)))
	}
}

// prepareInput builds t.input. makePlan adds local entries later, as the planner requests them.
func (t *transfer) prepareInput(ctx context.Context) error {
	t.observed = map[string]fs.FileInfo{}
	t.input = fetchplan.Input{
		Job: fetchplan.Job{
			Job: mirror.JobOf(t.job), Sources: t.sources, Mirror: t.mirrors(), Volume: t.fromVolume, Force: t.Force, Backup: t.Backup,
			Ended: t.ended, Lost: t.lost, ListsAll: t.listsAll, Scope: t.scope,
			Incomplete: t.incomplete, RankGone: t.rankGone, Interrupted: t.failed != nil || ctx.Err() != nil,
		},
		Deleted:    t.deleted,
		Local:      map[string]fetchplan.Entry{},
		Sent:       map[string]bool{},
		Fetched:    map[string]fetchplan.Download{},
		Recipients: map[string][]mirror.Job{},
		Started:    map[string]bool{},
	}
	in := &t.input
	if t.record != nil {
		in.Outputs, in.Unfetched, in.Predecessors = t.record.Outputs, t.record.Unfetched, t.record.Predecessors
		in.Deleted = slices.Concat(in.Deleted, t.recordedDeletions())
		finished, repeated := t.ended && !t.Saved, t.record.Jobs[in.Job.Job].Fetched
		in.Job.Final = finished && !repeated
		if finished && repeated {
			in.Retaken = t.retakenFolders()
		}
	}
	for _, r := range slices.Concat(t.results, t.unchosen) {
		planned := r.planned()
		planned.Modified, planned.IsModel = r.Modified, checkpoint.IsModel(r.name, r.Bytes)
		planned.Named = t.fromVolume && t.isNamed(r.name)
		if r.contents != "" && fetchplan.IsGitignore(r.name) {
			t.observe(r.name) // first, so that apply notices a later edit
			planned.SafeIgnore = !t.to.weakensGitignore(r.at, r.name)
		}
		in.Results = append(in.Results, planned)
	}
	// Listing the project is slow, and is needed only to decide which files may be removed.
	if !in.MayRemove() {
		return nil
	}
	t.record.MountPoints = t.mountPoints()
	tree, err := t.record.List(ctx)
	if err != nil {
		return err
	}
	in.Untracked = map[string]bool{}
	for _, e := range tree.Entries {
		// Never remove files under a mount point, including outputs that predate the volume.
		_, inVolume := t.job.Volumes.At(e.Path)
		in.Untracked[e.Path] = !e.Tracked && !inVolume
	}
	return nil
}

// retakenFolders returns the folders in which this fetch would replace another job's output with
// different contents; see fetchplan.Input.Retaken.
func (t *transfer) retakenFolders() map[string]bool {
	folders := map[string]bool{}
	for _, r := range t.results {
		output := t.record.Outputs[r.name]
		differs := r.contents != "" && output.Contents != "" && r.contents != output.Contents
		if planned := r.planned(); differs && planned.IsData() && output.By != t.input.Job.Job {
			folders[planned.Folder()] = true
		}
	}
	return folders
}

// makePlan runs the planner repeatedly, observing the local paths that it requests, until the plan
// is complete.
func (t *transfer) makePlan() fetchplan.Plan {
	for {
		plan, unknown := fetchplan.Make(t.input)
		if len(unknown) == 0 {
			return plan
		}
		for _, name := range unknown {
			t.observe(name)
		}
	}
}

// observe adds a local path to t.input, unless it is known. A path below a link counts as absent.
func (t *transfer) observe(name string) fetchplan.Entry {
	entry, known := t.input.Local[name]
	if known {
		return entry
	}
	if parent := path.Dir(name); parent == "." || t.observe(parent).Kind == fetchplan.Dir {
		entry, t.observed[name] = t.to.inspect(name)
	}
	entry.Login = t.to.isLogin(t.to.Absolute(name))
	entry.Backup = t.isBackup(name, entry.Size)
	t.input.Sent[name] = false
	if entry.Contents != "" {
		entry.Modified = t.observed[name].ModTime()
		last := t.ledger.Get(t.to.Absolute(name))
		// Jobs share a volume, so it may replace a version that was fetched from any earlier job.
		sameJob := last.Submit == t.to.Submit || t.fromVolume
		t.input.Fetched[name] = fetchplan.Download{Contents: last.Contents, SameJob: sameJob, BeforeSubmit: last.At.Before(t.to.submitted)}
		if t.Force && !t.fromVolume {
			t.input.Recipients[name] = t.record.RecipientsOf(name, entry.Contents)
		}
		// suppliesRules lists the project and wasSent may query the cluster, so skip them where
		// possible.
		fromJob := last.Contents == entry.Contents && !last.Original
		entry.Secret = worktree.UsuallySecret(name)
		entry.SuppliesRules = !fromJob && t.to.suppliesRules(name)
		if !fromJob || !sameJob {
			t.input.Sent[name] = t.wasSent(name, entry.Contents)
		}
	}
	// A restored backup may be the last good model, so it must not expire in the trash.
	if t.fromVolume && t.Force && entry.Kind == fetchplan.File && t.ledger.WasRestored(t.to.Absolute(name)) {
		delete(t.input.Fetched, name)
		t.input.Sent[name] = false
	}
	t.input.Local[name] = entry
	return entry
}

// inspect describes a local entry. It obtains the FileInfo before hashing, so that apply detects an
// edit made during the read.
func (d *destination) inspect(name string) (fetchplan.Entry, fs.FileInfo) {
	info, err := d.root.Lstat(name)
	if err != nil {
		return fetchplan.Entry{}, nil // apply checks again, and reports any error but a missing file
	}
	if info.IsDir() {
		return fetchplan.Entry{Kind: fetchplan.Dir}, info
	}
	contents, err := d.ContentsOf(name)
	if err != nil {
		return fetchplan.Entry{Kind: fetchplan.Other}, info
	}
	if !info.Mode().IsRegular() {
		return fetchplan.Entry{Kind: fetchplan.Link, Contents: contents}, info
	}
	return fetchplan.Entry{Kind: fetchplan.File, Contents: contents, Size: info.Size()}, info
}

// wasSent reports whether the current contents of a local file were uploaded with the job, pushed to it,
// or uploaded to its volume.
func (t *transfer) wasSent(name, contents string) bool {
	if t.fromVolume {
		return t.ledger.Get(t.to.Absolute(name)).Uploaded.Matches(t.observed[name], contents)
	}
	if t.attempt != nil && contents != "" && t.ledger.Get(pushedKey(t.attempt, t.to.Absolute(name))).Contents == contents {
		return true
	}
	recorded := t.record != nil && t.record.WasGiven(t.bundleID(), name, contents)
	return recorded || t.to.matchesUpload(name)
}
