package fetch

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"time"

	"rcd/cmd/rc/internal/local/fetchplan"
	"rcd/cmd/rc/internal/local/ledger"
	"rcd/cmd/rc/internal/local/staging"
	"rcd/internal/files/checkpoint"
)

// This file replaces a checkpoint either completely or not at all. All old files are moved away
// before the first new one is put in place, so the directory never contains a mixture. The renames
// are first written to a journal, so that this fetch can undo them after an error, and the next
// fetch can undo them after a crash.

func (t *volumeTransfer) journal() ledger.Journal {
	return ledger.Journal{JobID: t.id, To: t.to.Target, Ledger: t.ledger, Waiting: t.noteWaiting, Warn: t.warn}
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
	old     []ledger.Rename  // the renames that move the old files away before any write
	trashed []string         // the paths of the old files that go to the trash
	remains []string         // the paths of the old files that nothing replaces
}

// install applies a plan, and replaces checkpoints completely or not at all. The caller must hold
// the lock from Journal.Lock.
func (t *volumeTransfer) install(plan fetchplan.Plan) error {
	change, err := t.planReplacement(plan)
	if err != nil {
		return err
	}
	if len(change.steps)+len(change.old) == 0 {
		t.apply(plan)
		return nil
	}
	journal, before := slices.Clone(change.old), map[string]ledger.Record{}
	for _, step := range change.steps {
		r := t.results[step.Result]
		journal = append(journal, ledger.Rename{From: []byte(r.at), To: []byte(step.To), Contents: r.contents})
		before[step.To] = t.ledger.Get(t.to.Absolute(step.To))
	}
	if err := t.journal().Write(journal); err != nil {
		return err
	}
	if err = t.moveAway(change.old); err == nil {
		t.apply(plan)
		if slices.ContainsFunc(change.steps, func(s fetchplan.Step) bool { return !t.results[s.Result].moved }) {
			err = cmp.Or(t.failed, errors.New("a file of a checkpoint could not be put in place; fetch again"))
		}
	}
	if err == nil {
		err = t.journal().Commit()
	}
	if err != nil {
		t.retract(change.steps, before)
		return errors.Join(err, t.journal().Undo())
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
		dir := ledger.DiscardDir
		if precious[name] {
			if err := t.makeBin(&t.report.Trash, staging.TrashDir); err != nil {
				return change, err
			}
			dir, change.trashed = t.report.Trash, append(change.trashed, name)
		}
		change.old = append(change.old, ledger.Rename{From: []byte(name), To: []byte(path.Join(dir, name)), Contents: t.input.Local[name].Contents})
	}
	return change, nil
}

// moveAway performs the renames that move the old checkpoint files out of the way. It fails if a
// file has changed since the plan was made.
func (t *volumeTransfer) moveAway(old []ledger.Rename) error {
	for _, m := range old {
		from, to := string(m.From), string(m.To)
		if err := t.verify(from, true); err != nil {
			return fmt.Errorf("%w; fetch again", err)
		}
		if t.to.Exists(to) {
			return fmt.Errorf("%q already exists; fetch again", to)
		}
		if err := t.to.root.MkdirAll(path.Dir(to), 0o777); err != nil {
			return err
		}
		if err := t.to.Move(from, to); err != nil {
			return err
		}
	}
	return nil
}

// retract reverts the bookkeeping for the completed writes among steps, before Journal.Undo reverts
// the files themselves. It restores each path's ledger record from before, and removes the path
// from the report's list of written files.
func (t *volumeTransfer) retract(steps []fetchplan.Step, before map[string]ledger.Record) {
	undone := map[string]bool{}
	for _, step := range steps {
		r := t.results[step.Result]
		if r.moved && r.at == step.To {
			t.ledger.Put(t.to.Absolute(r.at), before[r.at])
			t.report.Bytes -= r.Bytes
			undone[r.at] = true
			r.state, r.moved = fetchplan.Missing, false
		}
	}
	t.report.Written = slices.DeleteFunc(t.report.Written, func(name string) bool { return undone[name] })
}
