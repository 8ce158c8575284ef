package fetch

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/local/fetchplan"
	"rcd/cmd/rc/internal/local/ledger"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/cmd/rc/internal/local/staging"
	"rcd/internal/files/filename"
)

// This file applies a plan. It is the only code that replaces or removes the user's files, and it only
// does so if they are still what the planner saw.

// apply executes a plan, replanning as necessary, and returns the final plan.
//
// A path can change after it was observed, because the user saves the file or because the file
// system treats two result names as one. apply then preserves that entry and replans the remaining
// steps.
func (t *transfer) apply(plan fetchplan.Plan) fetchplan.Plan {
	clear(t.to.Dirs) // the cache predates the download and may be stale
	t.broken, t.vacated = map[string]bool{}, map[string]bool{}
	for {
		// Do not delete a local file that is also a result under another spelling, such as Model.pt
		// and model.pt. For a volume, findLeftovers has already checked this against the complete
		// listing.
		if !t.fromVolume {
			t.keepRenamed(plan.Steps)
		}
		changed := t.applySteps(plan.Steps)
		if changed == nil {
			break
		}
		// Present the path to the planner as an entry that the job never received.
		t.input.Local[changed.Path] = fetchplan.Entry{Kind: fetchplan.Other}
		t.input.Sent[changed.Path] = false
		plan = t.makePlan()
	}
	// Finish children first, because a directory's time is derived from its entries.
	for _, r := range slices.Backward(t.results) {
		if r.Mode.IsDir() {
			t.to.finishDirectory(r)
		}
	}
	return plan
}

// applySteps executes steps until it finds a path that has changed since it was observed. It
// continues after other errors, and stores the first in t.failed.
func (t *transfer) applySteps(steps []fetchplan.Step) *staging.ChangedError {
	blocked := map[string]bool{} // folders in which a conflicting entry could not be displaced
	for _, step := range steps {
		folder := step.Folder
		if blocked[folder] {
			continue
		}
		var err error
		switch step.Action {
		case fetchplan.Write, fetchplan.SaveAlongside:
			err = t.write(step)
		case fetchplan.Delete:
			if t.fromVolume {
				err = t.discardLeftover(step)
			} else if !t.broken[folder] { // the old checkpoint stays until the new one is complete
				err = t.discard(step.Path)
			}
		case fetchplan.Displace:
			err = t.displace(step.Path)
			blocked[folder] = err != nil
		case fetchplan.Skip:
		}
		if changed, ok := errors.AsType[*staging.ChangedError](err); ok {
			return changed
		}
		if err != nil {
			t.broken[folder] = true
			err = fmt.Errorf("%s %s: %w", step.Action, localpath.Quoted(step.Path), err)
			t.failed = cmp.Or(t.failed, t.cannotWrite(t.to.Absolute(step.Path), err))
		}
		// In a volume's plan, later steps rely on a deletion or displacement having freed its path.
		// If that step failed, make apply plan again.
		if vacates := step.Action == fetchplan.Delete || step.Action == fetchplan.Displace; err != nil && vacates && t.fromVolume {
			return &staging.ChangedError{Path: step.Path}
		}
	}
	return nil
}

// write moves a result to step.To.
func (t *transfer) write(step fetchplan.Step) error {
	r := t.results[step.Result]
	if r.Mode.IsDir() {
		r.at = step.To
		return t.to.MakeDirectories(step.To)
	}
	if step.Diverted {
		if err := makeMarked(t.to.root, t.id); err != nil {
			return err
		}
	}
	if step.Reason == fetchplan.Newer {
		if err := t.makeBin(&t.report.DisplacedTo, staging.DisplacedDir); err != nil {
			return err
		}
		step.To = path.Join(t.report.DisplacedTo, r.name)
	}
	if err := t.to.MakeDirectories(path.Dir(step.To)); err != nil {
		return err
	}
	move := t.to.Move
	if step.Replaces == fetchplan.OwnVersion && t.hasOnlyGrown(r, step.To) {
		move, r.appended = t.to.Extend, true
	}
	if err := t.verify(step.To, step.Replaces != fetchplan.New); err != nil {
		return err
	}
	if err := t.trashBackup(step, r); err != nil {
		return err
	}
	if err := move(r.at, step.To); err != nil {
		return err
	}
	if r.state == fetchplan.Aside {
		t.vacated[path.Dir(r.at)] = true
	}
	// Update the plan input, so that replanning does not repeat this step.
	r.state, r.at, r.moved = fetchplan.Present, step.To, true
	if step.Diverted {
		r.state = fetchplan.Aside
	} else {
		t.input.Started[step.Folder] = true
	}
	t.input.Results[step.Result] = r.planned()
	t.noteWritten(r, step.Replaces)
	return nil
}

// hasOnlyGrown reports whether the local file is a prefix of the result, as with a growing log.
func (t *transfer) hasOnlyGrown(r *result, name string) bool {
	local := t.input.Local[name]
	start, _ := mirror.ContentsOf(t.to.root, r.at, local.Size)
	return start == local.Contents
}

// verify checks that name is safe to write: it must either not exist, or be expected and unchanged
// since it was observed. Otherwise, verify returns a *staging.ChangedError.
func (t *transfer) verify(name string, expected bool) error {
	now, err := t.to.root.Lstat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if !expected || !staging.Unchanged(t.observed[name], now) {
		return &staging.ChangedError{Path: name}
	}
	return nil
}

// noteWritten adds a file that has just been moved to the ledger and the report.
func (t *transfer) noteWritten(r *result, replaced fetchplan.Reason) {
	absolute := t.to.Absolute(r.at)
	if replaced == fetchplan.Superseded {
		r.unseen, _, _ = strings.Cut(t.ledger.Get(absolute).Submit, ".")
		if !t.input.Job.StartedFrom(mirror.Job{ID: r.unseen}, r.Path) {
			t.report.unseen = append(t.report.unseen, r)
		}
	}
	info, err := t.to.root.Lstat(r.at)
	if err == nil {
		t.report.add(r, info)
	}
	t.ledger.Put(absolute, t.recordOf(r, info, replaced == fetchplan.Identical))
}

// discard moves a file to the trash, or removes a directory if it is empty.
func (t *transfer) discard(name string) error {
	now, err := t.to.root.Lstat(name)
	if err != nil {
		return nil // it is already gone
	}
	if now.IsDir() {
		if t.removeDirectory(name) == nil {
			t.forget(name)
		}
		return nil
	}
	if !staging.Unchanged(t.observed[name], now) || t.ignoresOthers(name) {
		return nil
	}
	if t.Backup {
		return t.displace(name)
	}
	if err := t.moveToBin(&t.report.Trash, staging.TrashDir, name); err != nil {
		return err
	}
	t.report.Deleted = append(t.report.Deleted, name)
	t.forget(name)
	return nil
}

// discardLeftover is the equivalent of discard for the local copy of a volume. It returns a
// *staging.ChangedError if the entry has changed or must be kept.
func (t *transfer) discardLeftover(step fetchplan.Step) error {
	name := step.Path
	now, err := t.to.root.Lstat(name)
	switch {
	case err != nil: // it is already gone
	case now.IsDir():
		if t.removeDirectory(name) != nil {
			return &staging.ChangedError{Path: name}
		}
	case !staging.Unchanged(t.observed[name], now) || t.ignoresOthers(name):
		return &staging.ChangedError{Path: name}
	default:
		if err := t.moveToBin(&t.report.Trash, staging.TrashDir, name); err != nil {
			return err
		}
		if step.Reason == fetchplan.DeletedByJob {
			t.report.Deleted = append(t.report.Deleted, name)
		}
	}
	t.forget(name)
	return nil
}

// removeDirectory removes a directory that is empty apart from files such as .DS_Store, which go to
// the trash. If the directory were left behind because of those files, a program could mistake it
// for a checkpoint and try to resume from it.
func (t *transfer) removeDirectory(dir string) error {
	entries, err := fs.ReadDir(t.to.root.FS(), dir)
	if err != nil {
		return err
	}
	if len(t.withoutMetadata(dir, entries)) > 0 {
		return fs.ErrExist
	}
	for _, e := range entries {
		if err := t.moveToBin(&t.report.Trash, staging.TrashDir, path.Join(dir, e.Name())); err != nil {
			return err
		}
	}
	return t.to.root.Remove(dir)
}

// withoutMetadata filters file manager metadata, such as .DS_Store, out of the entries of dir. A
// file that rc has transferred stays in the list even if its name looks like metadata, such as a
// thumbs.db that a job wrote, so that the planner decides what happens to it. Finder settings are
// always filtered out.
func (t *transfer) withoutMetadata(dir string, entries []fs.DirEntry) []fs.DirEntry {
	return slices.DeleteFunc(slices.Clone(entries), func(e fs.DirEntry) bool {
		name := path.Join(dir, e.Name())
		if !e.Type().IsRegular() || !filename.IsDesktopMetadata(name) || isLarge(e) {
			return false
		}
		_, transferred := t.input.Outputs[name]
		if t.fromVolume {
			transferred = t.ledger.Get(t.to.Absolute(name)) != ledger.Record{}
		}
		return !transferred || filename.IsFinderSettings(name)
	})
}

// displace moves a conflicting local entry to .rc/displaced.
func (t *transfer) displace(name string) error {
	err := t.moveToDisplaced(name)
	if err == nil {
		t.forget(name)
	}
	return err
}

// moveToDisplaced is displace without the change to rc's records.
func (t *transfer) moveToDisplaced(name string) error {
	err := t.moveToBin(&t.report.DisplacedTo, staging.DisplacedDir, name)
	if err == nil {
		t.report.Displaced = append(t.report.Displaced, name)
	}
	return err
}

// forget drops rc's records of a local path that this fetch has removed. It updates the plan input,
// the directory cache, and either the ledger (for a volume) or the mirror record.
func (t *transfer) forget(name string) {
	if t.fromVolume {
		// If the ledger record remained, a later fetch would conclude that the user deleted the
		// file, and would not download it again.
		t.ledger.Put(t.to.Absolute(name), ledger.Record{})
	} else {
		t.record.Remove(name)
	}
	delete(t.input.Local, name)
	delete(t.to.Dirs, name)
}
