package fetch

import (
	"maps"
	"path"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/local/fetchplan"
	"rcd/cmd/rc/internal/local/ledger"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/staging"
	"rcd/internal/files/checkpoint"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
)

// A volume keeps no history, so rc treats a downloaded checkpoint as a backup: it may be the only
// good version left after a later job has diverged or crashed. This file identifies backups, and
// tells the user when they are outdated or replaced.

// isBackup reports whether the local copy of a volume's file is a backup, which is replaced only
// when the user fetches it by name. Large files are backups, and so are small weights that the user
// has fetched by name. name is relative to the project.
func (t *transfer) isBackup(name string, size int64) bool {
	if !t.fromVolume {
		return false
	}
	return size > smallFile || (checkpoint.HasModelExtension(name) && t.ledger.Get(t.to.Absolute(name)).Source.Named)
}

// hasBackup reports whether a download of r would replace a backup that rc has transferred.
func (t *volumeTransfer) hasBackup(r *result) bool {
	if r.earlier == "" {
		return false
	}
	info, err := t.to.root.Lstat(r.earlier)
	transferred := t.ledger.Get(t.to.Absolute(r.earlier)) != ledger.Record{}
	return err == nil && transferred && t.isBackup(r.earlier, info.Size())
}

// wasNamed reports whether the user requested local, the local copy of r, by name in an earlier
// fetch.
func (t *transfer) wasNamed(r *result, local string) bool {
	return local != "" && !r.newlyNamed && t.ledger.Get(t.to.Absolute(local)).Source.Named
}

// isPrecious reports whether a local file must go to the trash, instead of being overwritten, when
// r replaces it. The file must already be in t.input.Local.
func (t *transfer) isPrecious(r *result, local string) bool {
	return t.fromVolume && (t.wasNamed(r, local) || t.input.Local[local].Backup)
}

// trashBackup moves the local file that step is about to overwrite to the trash, if that file must
// be preserved (see isPrecious). Checkpoint files are not handled here, because install has already
// moved them away. With --backup, it moves any file to .rc/displaced.
func (t *transfer) trashBackup(step fetchplan.Step, r *result) error {
	losesNothing := r.appended || step.Replaces == fetchplan.New || step.Replaces == fetchplan.Identical
	isKept := t.Backup || t.isPrecious(r, step.To)
	if losesNothing || !isKept || t.to.IsMissing(step.To) {
		return nil
	}
	if t.Backup {
		return t.moveToDisplaced(step.To)
	}
	if err := t.moveToBin(&t.report.Trash, staging.TrashDir, step.To); err != nil {
		return err
	}
	t.replaced = append(t.replaced, step.To)
	return nil
}

// noteBackups tells the user which local files this fetch has replaced and moved to the trash, and
// which changed files it has skipped because they must be requested by name.
func (t *volumeTransfer) noteBackups() {
	slices.SortFunc(t.omitted, func(a, b *result) int { return strings.Compare(a.name, b.name) })
	slices.Sort(t.replaced)
	summary := failure.FetchedVolume{Path: t.volume.Path, Replaced: t.replaced}
	var remote []*result
	for _, r := range t.omitted {
		if r.Bytes > smallFile {
			summary.Large++
			summary.LargeBytes += r.Bytes
		}
		// If new weights appear in a directory that the user has fetched by name, report that
		// directory's checkpoint as outdated instead of suggesting a download of the weights alone.
		// They may be shards, which are useless without the rest.
		joinsUnit := t.isHeld(r.name) && t.saved.units[t.holder(path.Dir(r.name))]
		if r.earlier != "" || r.Bytes <= smallFile || joinsUnit {
			summary.Outdated = append(summary.Outdated, r.name)
		} else if isNew := t.markMentioned(r); isNew || t.Limit == 0 {
			remote = append(remote, r)
		}
	}
	t.report.Volumes = []failure.FetchedVolume{summary}
	t.report.volumeNotes = append(t.report.volumeNotes, t.backupNotes(summary.Outdated)...)
	if len(remote) > 0 {
		t.report.volumeNotes = append(t.report.volumeNotes, t.remoteNote(remote))
	}
}

// markMentioned records that the user has been told about this version of a large file, and reports
// whether this is the first time. It records nothing while the job is running, because the job may
// still be writing the file.
func (t *volumeTransfer) markMentioned(r *result) (isNew bool) {
	key, version := "mentioned "+t.to.Absolute(r.name), ledger.Record{Stamps: ledger.VersionOf(r.Bytes, r.Modified)}
	isNew = t.ledger.Get(key) != version
	if isNew && t.ended {
		t.ledger.Put(key, version)
	}
	return isNew
}

// remoteNote returns the message about large files that exist only in the volume. The message
// suggests downloading the newest one. It skips optimizer state if possible, because that is saved
// after its model and is useless alone.
func (t *volumeTransfer) remoteNote(remote []*result) suggest.Message {
	examples := slices.DeleteFunc(slices.Clone(remote), func(r *result) bool { return strings.Contains(path.Base(r.name), "optim") })
	if len(examples) == 0 {
		examples = remote
	}
	newest := slices.MaxFunc(examples, func(a, b *result) int { return a.Modified.Compare(b.Modified) })
	what := textfmt.Count(len(remote), "large file")
	// Omit the size with --watch, which would print the line again whenever the size changes.
	if !t.Repeats {
		what += " (" + human.BytesText(sizeOf(remote)) + ")"
	}
	return suggest.Textf("left %s on %s: %s", what, newest.Host, andMore(t.report.shown(newest.name), len(remote))).
		With(t.fetchStep("Download", newest.name))
}

// backupNotes returns the messages about local backups and checkpoints: one line for those that
// were replaced, one for those that are outdated, and so on.
func (t *volumeTransfer) backupNotes(outdated []string) (lines []suggest.Message) {
	some := func(names []string) string { return andMore(t.report.shown(names[0]), len(names)) }
	if len(t.replaced) > 0 {
		bin := t.report.relative(t.report.Trash)
		// Omit the bin's timestamp with --watch, which would print the line again for each new bin.
		if t.Repeats {
			bin = t.report.trashPath()
		}
		lines = append(lines, suggest.Textf("moved your previous %s to %s for seven days", some(t.replaced), localpath.Quoted(bin+"/")))
	}
	if len(t.incompleteDirs) > 0 && len(t.volume.named) > 0 {
		lines = append(lines, suggest.Textf("left the checkpoint in %s unchanged, because some of its files did not arrive or were being rewritten; fetch it again",
			some(t.incompleteDirs)))
	}
	if live := t.namedLiveFiles(); len(live) > 0 {
		lines = append(lines, suggest.Textf("%s now follows the volume, unlike the checkpoint beside it, because you named it alone; to undo that, delete it and fetch the checkpoint",
			some(live)))
	}
	var replaceable, orphaned []string
	for _, name := range outdated {
		if t.isHeld(name) && t.hasNoSuccessor(path.Dir(name)) {
			orphaned = append(orphaned, name)
		} else {
			replaceable = append(replaceable, name)
		}
	}
	if len(replaceable) > 0 {
		// Prefer an example that exists locally. The list also includes files that are new in the
		// checkpoint.
		example := replaceable[max(0, slices.IndexFunc(replaceable, t.to.Exists))]
		lines = append(lines, suggest.Textf("your copy of %s is outdated; rc changes a downloaded checkpoint only when you name it",
			andMore(t.report.shown(example), len(replaceable))).With(t.updateStep("Download", replaceable)))
	}
	if len(orphaned) > 0 {
		lines = append(lines, suggest.Textf("did not download %s, because the weights that you downloaded there are no longer in the volume; move your checkpoint elsewhere, and fetch again",
			some(orphaned)))
	}
	if len(t.unverified) > 0 {
		lines = append(lines, suggest.Textf("your copy of %s may be outdated, because you fetched it while a job could write to it",
			some(t.unverified)).With(t.updateStep("Replace it if it differs", t.unverified)))
	}
	return lines
}

// namedLiveFiles returns the checkpoint files that the user has named in this fetch and that later
// fetches update independently of their checkpoint; see ledger.Source.Live.
func (t *volumeTransfer) namedLiveFiles() (names []string) {
	for _, name := range slices.Sorted(maps.Keys(t.volume.named)) {
		if t.ledger.Get(t.to.Absolute(name)).Source.Live {
			names = append(names, name)
		}
	}
	return names
}

// updateStep returns an rc fetch command that updates the given local files together with their
// checkpoints. If there are many checkpoints, the command covers only the first few.
func (t *volumeTransfer) updateStep(label string, names []string) suggest.Step {
	var paths []string
	for _, name := range names {
		if len(paths) >= maxNamed {
			break
		}
		for _, argument := range t.namesToUpdate(name) {
			if !slices.Contains(paths, argument) {
				paths = append(paths, argument)
			}
		}
	}
	return t.fetchStep(label, paths...)
}
