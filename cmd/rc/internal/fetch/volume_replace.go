package fetch

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rcd/cmd/rc/internal/local/checkpoint"
	"rcd/cmd/rc/internal/local/fetchplan"
	"rcd/cmd/rc/internal/local/realpath"
	"rcd/internal/text/suggest"
)

// This file replaces a checkpoint either completely or not at all. All old files are moved away
// before the first new one is put in place, so the directory never contains a mixture. The renames
// are first written to a journal, so that this fetch can undo them after an error, and the next
// fetch can undo them after a crash.

const (
	// installStage names the staging directory that contains the journal. Its lock ensures that
	// only one fetch at a time changes the local copy of a volume.
	installStage = "volume-install"
	// installDir is the path of that directory.
	installDir = "." + installStage + partSuffix
	// journalFile is the path of the journal. It is in a subdirectory, because stage.close ignores
	// top-level files when it decides whether to keep a staging directory.
	journalFile = installDir + "/journal/renames"
	// discardDir receives the replaced files that do not go to the trash.
	discardDir = installDir + "/old"
)

// rename is an entry of the journal. The paths are bytes, because JSON strings must be UTF-8.
type rename struct {
	From     []byte `json:"from"`
	To       []byte `json:"to"`
	Contents string `json:"contents"`
}

// lockInstall waits until no other fetch is changing the local copy of a volume, and undoes a
// replacement that a crash has interrupted.
func (t *volumeTransfer) lockInstall(ctx context.Context) (unlock func(), err error) {
	lock, err := openStage(ctx, t.to.root, installStage, t.noteWaiting)
	if err != nil {
		return nil, t.cannotWrite(t.to.root.Name(), err)
	}
	unlock = func() { lock.close(!t.to.isMissing(journalFile)) }
	clear(t.ledger.known)
	if !t.to.isMissing(journalFile) {
		if err := t.undoRenames(); err != nil {
			unlock()
			return nil, err
		}
		t.warn(suggest.Text("an earlier fetch was interrupted while it replaced a checkpoint, so rc undid the replacement"))
	}
	// Without a journal, these files are left over from a completed replacement. If they cannot be
	// deleted, moveAway reports those that are in its way.
	_ = t.to.root.RemoveAll(discardDir)
	return unlock, nil
}

// UndoInterruptedFetch restores the previous checkpoint if a fetch into project was killed while
// replacing it. Call it before reading the local copy of an output volume, because a partly
// replaced checkpoint would look like the user's own changes. It returns a warning for the user if
// it has restored files. It fails if the staging directory belongs to another user, because it then
// cannot check for a journal.
func UndoInterruptedFetch(ctx context.Context, project string) (warning string, err error) {
	switch _, err := os.Lstat(filepath.Join(project, path.Dir(journalFile))); {
	case meansMissing(err):
		return "", nil
	case errors.Is(err, fs.ErrPermission): // only its owner can open the staging directory
		return "", fmt.Errorf("another user's fetch into this checkout is running or was interrupted, so a checkpoint may be incomplete; "+
			"try again, or ask the owner of %q to repeat that fetch", filepath.Join(project, installDir))
	}
	root, err := os.OpenRoot(realpath.Of(project))
	if err != nil {
		return "", err
	}
	defer func() { _ = root.Close() }()
	t := &volumeTransfer{transfer: &transfer{Fetcher: &Fetcher{id: "JOB", ledger: newLedger()}, report: &Report{}}}
	t.to, t.Note = newDestination(ctx, root, t.ledger), func(string) {}
	unlock, err := t.lockInstall(ctx)
	if err != nil {
		return "", err
	}
	unlock()
	return suggest.Join("; ", t.report.Warnings...).String(), nil
}

// dropIncomplete leaves each checkpoint unchanged unless all of its listed files have arrived.
func (t *volumeTransfer) dropIncomplete() {
	partlyListed := map[string]bool{}
	for _, c := range t.saved.unlisted {
		partlyListed[t.groupOf(c.name)] = !t.complete
	}
	for group, members := range t.findCheckpoints() {
		if !partlyListed[group] && !slices.ContainsFunc(members, t.isLacking) {
			continue
		}
		t.incompleteDirs = append(t.incompleteDirs, group)
		for _, r := range members {
			if r.state == fetchplan.Staged {
				r.state, r.at = fetchplan.Missing, ""
			}
		}
	}
	slices.Sort(t.incompleteDirs)
}

// isLacking reports whether the download failed to deliver the version of r that was listed. A
// version that a job wrote after the listing does not count, because it may not match the
// checkpoint's other files.
func (t *volumeTransfer) isLacking(r *result) bool {
	if r.state != fetchplan.Staged || r.Target != "" {
		return r.state == fetchplan.Missing || r.state == fetchplan.Postponed
	}
	staged, err := t.to.root.Lstat(r.at)
	if err != nil {
		return true
	}
	isSettings := slices.Contains([]string{".json", ".yaml", ".yml"}, path.Ext(r.name))
	if staged.Size() > r.Bytes && !isSettings && !checkpoint.IsWeights(r.name, staged.Size()) {
		// The file has grown, so it is probably a log. Accept it, or the checkpoint could never be
		// fetched while the job is running.
		return false
	}
	precision := time.Microsecond
	if staged.ModTime().Nanosecond()%int(10*time.Millisecond) == 0 { // coarse timestamps, as on FAT and exFAT
		precision = 2 * time.Second
	}
	return staged.ModTime().Sub(r.Modified).Abs() >= precision
}

// planAroundOwnWeights returns the plan for the volume. If requested weights conflict with the
// user's own weights, the plan keeps the user's whole checkpoint intact, including the other files
// in that directory. The volume's versions of those files are saved under alternative names, such
// as config.volume.json.
func (t *volumeTransfer) planAroundOwnWeights() fetchplan.Plan {
	plan, dirs := t.makePlan(), map[string]bool{}
	for _, step := range plan.Steps {
		if step.Action == fetchplan.SaveAlongside && t.isNamed(step.Path) && checkpoint.IsWeights(step.Path, t.results[step.Result].Bytes) {
			dirs[path.Dir(step.Path)] = true
		}
	}
	if len(dirs) == 0 {
		return plan
	}
	for _, r := range t.results {
		if dirs[path.Dir(r.name)] && !t.isIndependent(r.name) {
			// Without these entries, the planner treats the file as the user's own.
			delete(t.input.Fetched, r.name)
			t.input.Sent[r.name] = false
		}
	}
	t.saved.unlisted = slices.DeleteFunc(t.saved.unlisted, func(c localCopy) bool { return dirs[path.Dir(c.name)] })
	return t.makePlan()
}

// replacement is the part of a plan that changes checkpoints.
type replacement struct {
	steps   []fetchplan.Step // the writes
	old     []rename         // the renames that move the old files away before any write
	trashed []string         // the paths of the old files that go to the trash
	remains []string         // the paths of the old files that nothing replaces
}

// install applies a plan, and replaces checkpoints completely or not at all. The caller must hold
// the lock from lockInstall.
func (t *volumeTransfer) install(plan fetchplan.Plan) error {
	change, err := t.planReplacement(plan)
	if err != nil {
		return err
	}
	if len(change.steps)+len(change.old) == 0 {
		t.apply(plan)
		return nil
	}
	journal, before := slices.Clone(change.old), map[string]record{}
	for _, step := range change.steps {
		r := t.results[step.Result]
		journal = append(journal, rename{[]byte(r.at), []byte(step.To), r.contents})
		before[step.To] = t.ledger.get(t.to.absolute(step.To))
	}
	if err := t.writeJournal(journal); err != nil {
		return err
	}
	if err = t.moveAway(change.old); err == nil {
		t.apply(plan)
		if slices.ContainsFunc(change.steps, func(s fetchplan.Step) bool { return !t.results[s.Result].moved }) {
			err = cmp.Or(t.failed, errors.New("a file of a checkpoint could not be put in place; fetch again"))
		}
	}
	if err == nil {
		err = t.to.root.Remove(journalFile)
	}
	if err != nil {
		t.retract(change.steps, before)
		return errors.Join(err, t.undoRenames())
	}
	for _, name := range change.remains {
		t.forget(name)
	}
	t.replaced = append(t.replaced, change.trashed...)
	return nil
}

// planReplacement finds the writes in a plan that belong to checkpoints, and the old files that
// must be moved away first. It creates the trash bin if one is needed.
func (t *volumeTransfer) planReplacement(plan fetchplan.Plan) (change replacement, err error) {
	writes := map[*result]fetchplan.Step{}
	for _, step := range plan.Steps {
		isWrite := step.Action == fetchplan.Write || step.Action == fetchplan.SaveAlongside
		if isWrite && step.Replaces != fetchplan.Identical {
			writes[t.results[step.Result]] = step
		}
	}
	// precious has a key for each old file that must be moved away before the new files are
	// written. The value is true if the file goes to the trash, and false if it is discarded.
	precious, written := map[string]bool{}, map[string]bool{}
	for group, members := range t.findCheckpoints() {
		members = slices.DeleteFunc(members, func(r *result) bool { return writes[r].To == "" })
		// A file that has only grown needs no backup. For weights, that holds only if no other file
		// of the checkpoint changes.
		losesNothing := func(r *result) bool {
			mayGrow := len(members) == 1 || !checkpoint.IsWeights(r.name, r.Bytes)
			return writes[r].Replaces == fetchplan.New || (mayGrow && t.hasOnlyGrown(r, writes[r].To))
		}
		rewrites := slices.ContainsFunc(members, func(r *result) bool { return !losesNothing(r) })
		for _, r := range members {
			step := writes[r]
			written[group], written[path.Dir(r.name)] = true, true
			switch {
			case step.Replaces == fetchplan.New:
				change.steps = append(change.steps, step)
			case rewrites:
				change.steps = append(change.steps, step)
				precious[step.To] = t.isHeld(r.name) || t.isPrecious(r, step.To)
			}
		}
	}
	for _, c := range t.findRemains(written) {
		precious[c.path], change.remains = true, append(change.remains, c.path)
	}
	for _, name := range slices.Sorted(maps.Keys(precious)) {
		dir := discardDir
		if precious[name] {
			if err := t.makeBin(&t.report.Trash, trashDir); err != nil {
				return change, err
			}
			dir, change.trashed = t.report.Trash, append(change.trashed, name)
		}
		change.old = append(change.old, rename{[]byte(name), []byte(path.Join(dir, name)), t.input.Local[name].Contents})
	}
	return change, nil
}

func (t *volumeTransfer) writeJournal(journal []rename) error {
	if err := t.to.root.MkdirAll(path.Dir(journalFile), 0o700); err != nil {
		return err
	}
	f, err := t.to.root.OpenFile(journalFile, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err = errors.Join(json.NewEncoder(f).Encode(journal), f.Sync(), f.Close()); err != nil {
		// If this fails, the next fetch removes the file.
		_ = t.to.root.Remove(journalFile)
	}
	return err
}

// moveAway performs the renames that move the old checkpoint files out of the way. It fails if a
// file has changed since the plan was made.
func (t *volumeTransfer) moveAway(old []rename) error {
	for _, m := range old {
		from, to := string(m.From), string(m.To)
		if err := t.verify(from, true); err != nil {
			return fmt.Errorf("%w; fetch again", err)
		}
		if t.to.exists(to) {
			return fmt.Errorf("%q already exists; fetch again", to)
		}
		if err := t.to.root.MkdirAll(path.Dir(to), 0o777); err != nil {
			return err
		}
		if err := t.to.move(from, to); err != nil {
			return err
		}
	}
	return nil
}

// retract reverts the bookkeeping for the completed writes among steps, before undoRenames reverts
// the files themselves. It restores each path's ledger record from before, and removes the path
// from the report's list of written files.
func (t *volumeTransfer) retract(steps []fetchplan.Step, before map[string]record) {
	undone := map[string]bool{}
	for _, step := range steps {
		r := t.results[step.Result]
		if r.moved && r.at == step.To {
			t.ledger.put(t.to.absolute(r.at), before[r.at])
			t.report.Bytes -= r.Bytes
			undone[r.at] = true
			r.state, r.moved = fetchplan.Missing, false
		}
	}
	t.report.Written = slices.DeleteFunc(t.report.Written, func(name string) bool { return undone[name] })
}

// undoRenames reverses the journal's completed renames, and then deletes the journal. After an
// error it keeps the journal, so that the next fetch can finish.
func (t *volumeTransfer) undoRenames() error {
	cannotRestore := func(err error) error {
		return fmt.Errorf("cannot restore a checkpoint after an unfinished fetch: %w; correct that, and fetch again, "+
			"or delete %q to give up the previous checkpoint", err, t.to.absolute(journalFile))
	}
	data, err := t.to.root.ReadFile(journalFile)
	if err != nil {
		return cannotRestore(err)
	}
	var journal []rename
	if json.Unmarshal(data, &journal) != nil {
		journal = nil // it was not fully written, so no rename has begun
	}
	clear(t.to.dirs)
	for _, m := range slices.Backward(journal) {
		if err := t.undoRename(m); err != nil {
			return cannotRestore(err)
		}
	}
	t.ledger.save()
	return t.to.root.Remove(journalFile)
}

// undoRename moves a file back, unless it has changed since the journal was written.
func (t *volumeTransfer) undoRename(m rename) error {
	from, to := string(m.From), string(m.To)
	if t.to.obstacleTo(path.Dir(to)) != "" {
		return nil // rc never writes through a link, so this file is the user's
	}
	if !t.mayRestore(from) {
		if t.to.exists(to) && !t.to.exists(from) {
			t.warn(suggest.Textf("rc has no record of %q, so it did not restore that file from %q", from, to))
		}
		return nil
	}
	_, err := t.to.root.Lstat(from)
	if err != nil && !meansMissing(err) {
		return err
	}
	// If from exists, the rename normally never happened. A staged file, however, can exist even
	// though it was installed: a move to another file system was interrupted after the copy, or a
	// later fetch has downloaded the file again. The installed copy is then deleted.
	isOccupied := err == nil
	if isOccupied && !isStaged(from) {
		return nil
	}
	contents, err := t.to.contentsOf(to)
	switch {
	case meansMissing(err), errors.Is(err, fs.ErrInvalid): // gone, or neither a file nor a link
		return nil
	case err != nil:
		return err
	case contents != m.Contents:
		return nil
	case isOccupied:
		return t.to.root.Remove(to)
	}
	if err := t.to.makeDirectories(path.Dir(from)); err != nil {
		return err
	}
	if err := t.to.move(to, from); err != nil {
		return err
	}
	t.ledger.refreshChangeTime(t.to.absolute(from))
	return nil
}

// refreshChangeTime records the current ctime of the file at an absolute path, so that the next
// submission does not report it as a local change.
func (l *ledger) refreshChangeTime(local string) {
	last := l.get(local)
	switch {
	case last.Uploaded.Changed != 0:
		last.Uploaded.Changed = changeTime(local)
	case last.Source.Changed != 0:
		last.Source.Changed = changeTime(local)
	default:
		return
	}
	l.put(local, last)
}

// mayRestore reports whether undoRenames may move a file to name, a path from the journal. The path
// must be in a staging directory, or belong to a file that rc has transferred. A cloned repository
// can contain a forged journal, which must not be able to direct writes anywhere else.
func (t *volumeTransfer) mayRestore(name string) bool {
	isClean := fs.ValidPath(strings.ToValidUTF8(name, "?")) && !strings.Contains(name, `..\`)
	if !isClean || isStaged(name) {
		return isClean
	}
	return refusal(name) == "" && t.ledger.get(t.to.absolute(name)) != record{}
}

// isStaged reports whether name is in a staging directory for downloads from a volume.
func isStaged(name string) bool {
	top, _, _ := strings.Cut(name, "/")
	return top == "."+volumeMark+partSuffix || top == "."+largeStage+partSuffix
}
