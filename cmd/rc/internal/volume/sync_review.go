package volume

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"rcd/filecopy"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

// This file decides whether a planned sync may proceed.

// commandWith returns the user's command for this volume, with further flags.
func (y *syncer) commandWith(flags ...string) []string {
	if y.NoDelete {
		flags = append(flags, "--no-delete")
	}
	if y.Dereference {
		flags = append(flags, "--dereference")
	}
	return y.volumeCommand("sync", y.volume.Path, flags...)
}

// example returns one of the files, as the user would type it.
func (y *syncer) example(files filecopy.SyncFiles) string {
	return y.shown(path.Join(y.volume.Path, string(files.Example)))
}

// describe formats the number of files and one example, as in: 3 files (such as "data/a").
func (y *syncer) describe(files filecopy.SyncFiles) string {
	name := y.example(files)
	if files.Count == 1 {
		return fmt.Sprintf("1 file (%q)", name)
	}
	return fmt.Sprintf("%s (such as %q)", textfmt.Count(files.Count, "file"), name)
}

// deletesMost reports whether a plan deletes more than half of the uploaded files. A renamed file is
// not lost, so it does not count.
func deletesMost(p filecopy.SyncPlan) bool {
	return !p.NoManifest && 2*(p.Deleted.Count-p.Renamed) > p.Uploaded
}

const (
	// maxTrivialLoss is how many bytes a sync may always discard without --force: a few lines of
	// text. Otherwise, ordinary edits in a tiny volume would count as losing most of its data.
	maxTrivialLoss = 1 << 10
	// maxSilentTruncation is how many bytes a sync may cut from files before rc asks for
	// confirmation, as it does for a deletion.
	maxSilentTruncation = 1 << 20
)

// isMostOf reports whether lost is more than half of total and more than maxTrivialLoss, so that
// the sync requires --force.
func isMostOf(lost, total int64) bool { return lost > maxTrivialLoss && 2*lost > total }

func (p hostPlan) losesMost() bool { return isMostOf(p.Loss.Deleted+p.Loss.Shrunk, p.Loss.Total) }

// hazards returns the effects of a plan that require --force.
func (y *syncer) hazards(p hostPlan) (all []string) {
	if p.NoManifest && p.Deleted.Count > 0 {
		all = append(all, fmt.Sprintf("delete %s, although this volume has no record of which files you uploaded and which jobs wrote", y.describe(p.Deleted)))
	}
	if deletesMost(p.SyncPlan) {
		all = append(all, fmt.Sprintf("delete most of the uploaded files, %s", y.describe(p.Deleted)))
	}
	if p.losesMost() {
		all = append(all, fmt.Sprintf("discard most of the data (%s of %s)", textfmt.Size(p.Loss.Deleted+p.Loss.Shrunk), textfmt.Size(p.Loss.Total)))
	}
	if p.Foreign.Count > 0 {
		all = append(all, fmt.Sprintf("overwrite or delete %s that a job or another command changed there", y.describe(p.Foreign)))
	}
	if p.OtherSource {
		all = append(all, "change files that were last uploaded from another checkout or machine")
	}
	return all
}

// losses returns the effects of a plan that require confirmation, other than its hazards.
func (y *syncer) losses(p hostPlan) (all []string) {
	if p.Deleted.Count > 0 && !p.NoManifest && !deletesMost(p.SyncPlan) {
		all = append(all, "delete "+y.describe(p.Deleted))
	}
	explainsHazard := p.losesMost() && p.Loss.Truncated.Count > 0
	if explainsHazard || p.Loss.TruncatedBy > maxSilentTruncation {
		all = append(all, fmt.Sprintf("shrink %s by %s", y.describe(p.Loss.Truncated), textfmt.Size(p.Loss.TruncatedBy)))
	}
	return all
}

// checkForce refuses plans that could destroy the only copy of some data (see hazards), unless the
// user has passed --force.
func (y *syncer) checkForce() error {
	for _, p := range y.plans {
		hazards := y.hazards(p)
		if len(hazards) == 0 || y.Force {
			continue
		}
		if p.losesMost() {
			hazards = append(y.losses(p), hazards...)
		}
		text := fmt.Sprintf("syncing %q on %s would %s", y.shown(y.volume.Path), p.host, strings.Join(hazards, ", and "))
		if p.Kept.Count > 0 {
			text += fmt.Sprintf("; --force also overwrites %s that only the host changed", y.describe(p.Kept))
		}
		text += "; nothing was changed"
		var steps []suggest.Step
		if p.losesMost() {
			steps = append(steps, suggest.Sequence("If your files are a sample, keep the volume as it is",
				y.volumeCommand("sync", y.volume.Path, "--ignore-changes")))
		}
		if p.Deleted.Count > 0 && !y.NoDelete && !isMostOf(p.Loss.Shrunk, p.Loss.Total) {
			steps = append(steps, suggest.Sequence("Upload without deleting",
				y.commandWith("--no-delete")))
		}
		return refusal(suggest.Text(text).With(steps...).
			With(suggest.Sequence("Make the volume match your files", y.commandWith("--force"))))
	}
	return nil
}

// confirm shows the plans. It asks for confirmation if they delete or truncate files, overwrite
// anything but earlier uploads, or affect unfinished jobs.
func (y *syncer) confirm(ctx context.Context) error {
	for _, warning := range y.local.warnings {
		y.Warn(suggest.Text(warning))
	}
	name := y.shown(y.volume.Path)
	var effects, changed []string
	for _, p := range y.plans {
		y.show(p)
		if p.Changes() > 0 {
			changed = append(changed, p.host)
		}
		for _, effect := range slices.Concat(y.losses(p), y.hazards(p)) {
			if !slices.Contains(effects, effect) {
				effects = append(effects, effect)
			}
		}
	}
	if len(changed) == 0 {
		return context.Cause(ctx)
	}
	uses, err := y.usesOf(ctx, y.volume.Volume)
	if err != nil {
		return err
	}
	effects = append(effects, y.warnOfJobs(uses, changed)...)
	if len(effects) == 0 {
		return nil
	}
	return y.Confirm(fmt.Sprintf("sync %q on %s, and %s", name, strings.Join(changed, ","), strings.Join(effects, ", and ")))
}

// affected returns the jobs and services that can see the volume's copies on the hosts in changed.
// That includes a job that runs on none of the volume's hosts, because it can reach a copy through
// a shared home directory.
func (y *syncer) affected(all uses, changed []string) uses {
	hosts := y.hostsOf(y.volume.Volume)
	return all.where(func(u wire.VolumeUse) bool { return isOn(u, changed) || !isOn(u, hosts) })
}

// warnOfJobs warns about the jobs that could read old or mixed files, and returns phrases that
// describe those risks in the confirmation prompt. A job that has never started is not affected on
// the changed hosts, because it waits for the sync there.
func (y *syncer) warnOfJobs(all uses, changed []string) (effects []string) {
	name := y.shown(y.volume.Path)
	affected := y.affected(all, changed)
	if running := affected.inState(wire.UseRunning); len(running) > 0 {
		jobs := y.nameUses(running)
		y.Warn(suggest.Textf("running jobs can read a mix of old and new files in %q: %s", name, jobs))
		effects = append(effects, "change the files of "+jobs)
	}
	if requeued := affected.inState(wire.UseRequeued); len(requeued) > 0 {
		jobs := y.nameUses(requeued)
		y.Warn(suggest.Textf("preempted or retried jobs will continue with other files in %q than they started with: %s", name, jobs))
		effects = append(effects, "change the files of "+jobs+" between attempts")
	}
	if stale := all.jobs().on(y.missed); len(stale) > 0 {
		effects = append(effects, fmt.Sprintf("leave the old files on unreachable %s for %s", strings.Join(y.missed, " and "), y.nameUses(stale)))
	}
	return effects
}

// warnOfStaleJobs warns about the jobs that can read an outdated copy on a host that the sync could
// not reach.
func (y *syncer) warnOfStaleJobs(ctx context.Context) {
	all, _ := y.usesOf(ctx, y.volume.Volume) // the caller fails anyway, with a more useful error
	if stale := all.jobs().on(y.missed); len(stale) > 0 {
		y.Warn(suggest.Textf("unfinished jobs can read the old files in %q when %s is back: %s", y.shown(y.volume.Path), strings.Join(y.missed, " or "), y.nameUses(stale)))
	}
}

func (y *syncer) show(p hostPlan) {
	name := y.shown(y.volume.Path)
	if p.Changes() > 0 {
		y.Note(suggest.Textf("%q on %s: %d to add, %d to replace, %d to delete (%s to upload)", name, p.host, p.Added.Count, p.Replaced.Count, p.Deleted.Count, textfmt.Size(p.Bytes)))
	}
	if p.Kept.Count > 0 {
		y.Warn(suggest.Textf("keeping %s that changed on %s but not locally", y.describe(p.Kept), p.host).
			With(suggest.Sequence("To overwrite such files", y.commandWith("--force"))))
	}
	if p.Spared.Count > 0 {
		y.Note(suggest.Textf("keeping %s on %s that you do not have locally", y.describe(p.Spared), p.host))
	}
}
