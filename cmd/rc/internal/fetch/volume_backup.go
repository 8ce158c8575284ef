package fetch

import (
	"fmt"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/failure"
	"rcd/cmd/rc/internal/fetchplan"
	"rcd/cmd/rc/internal/human"
	"rcd/internal/textfmt"
)

// A volume keeps no history, so the local copy of a large file is a backup: it may be all that is
// left of a checkpoint that a later job has damaged. Only a fetch that names a backup replaces it.

// smallNamedFile is the size above which a file that the user has fetched by name is a backup too.
// It admits most plots and metrics, but not the weights of an adapter or a small model.
const smallNamedFile = 1 << 20

// isBackup reports whether the local copy of a volume's file, at a project path, is a backup.
func (t *transfer) isBackup(name string, size int64) bool {
	if !t.fromVolume || size <= smallNamedFile {
		return false
	}
	return size > smallFile || t.ledger.get(t.to.absolute(name)).Source.Named
}

// backups lists the backups that a fetch has left unchanged although they may differ from the
// volume. Paths are relative to the project.
type backups struct {
	outdated   []string  // the volume has another version
	shrunk     []*result // the volume's version looks truncated
	unverified []string  // fetched while the job could still write them
}

// looksTruncated reports whether a file has lost more of its size than the 1% by which successive
// checkpoints may vary.
func looksTruncated(before, after int64) bool { return after < before-before/100 }

// backupSize returns the size of the backup that a download of r would replace, or 0 if there is none.
func (t *volumeTransfer) backupSize(r *result) int64 {
	if r.earlier == "" {
		return 0
	}
	info, err := t.to.root.Lstat(r.earlier)
	transferred := t.ledger.get(t.to.absolute(r.earlier)) != record{}
	if err != nil || !transferred || !t.isBackup(r.earlier, info.Size()) {
		return 0
	}
	return info.Size()
}

// noteBackup adds the local copy of a file that is not downloaded to b.
func (t *volumeTransfer) noteBackup(b *backups, r *result) {
	if looksTruncated(t.backupSize(r), r.Bytes) {
		b.shrunk = append(b.shrunk, r)
	} else {
		b.outdated = append(b.outdated, r.name)
	}
}

// noteLargeFiles reports the files that were omitted because of their size.
func (t *volumeTransfer) noteLargeFiles() {
	slices.SortFunc(t.omitted, func(a, b *result) int { return strings.Compare(a.name, b.name) })
	summary, kept := failure.FetchedVolume{Path: t.volume.Path}, backups{unverified: t.unverified}
	var remote []*result
	for _, r := range t.omitted {
		if r.Bytes > smallFile {
			summary.Large++
			summary.LargeBytes += r.Bytes
		}
		if r.earlier != "" {
			summary.Outdated = append(summary.Outdated, r.name)
			t.noteBackup(&kept, r)
		} else if isNew := t.markMentioned(r); isNew || t.Limit == 0 {
			remote = append(remote, r)
		}
	}
	t.report.Volumes = []failure.FetchedVolume{summary}
	t.report.volumeNotes = append(t.report.volumeNotes, t.backupNotes(kept)...)
	if len(remote) > 0 {
		t.report.volumeNotes = append(t.report.volumeNotes, t.remoteNote(remote))
	}
}

// markMentioned records that the user has been told about this version of a large file. It reports
// whether that is news. A running job may still be writing the file, so nothing is recorded then.
func (t *volumeTransfer) markMentioned(r *result) (isNew bool) {
	key, version := "mentioned "+t.to.absolute(r.name), record{Stamps: versionOf(r.Bytes, r.Modified)}
	isNew = t.ledger.get(key) != version
	if isNew && t.ended {
		t.ledger.put(key, version)
	}
	return isNew
}

// remoteNote returns the line about large files without a local copy. It names the newest one.
func (t *volumeTransfer) remoteNote(remote []*result) string {
	newest := slices.MaxFunc(remote, func(a, b *result) int { return a.Modified.Compare(b.Modified) })
	what := textfmt.Count(len(remote), "large file")
	if !t.Repeats { // --watch prints each distinct line, and the size keeps changing
		what += " (" + human.BytesText(sizeOf(remote)) + ")"
	}
	return fmt.Sprintf("left %s on %s: %s. "+textfmt.Step+"Download: rc fetch %s %s",
		what, newest.Host, andMore(t.report.shown(newest.name), len(remote)), t.id, t.pathWord(newest.name))
}

// backupNotes returns a line for each kind of difference.
func (t *volumeTransfer) backupNotes(b backups) (lines []string) {
	if n := len(b.shrunk); n > 0 {
		r := b.shrunk[0]
		line := fmt.Sprintf("kept your %s (%s), which differs from the volume's (%s): either yours is outdated, or that one is damaged",
			t.report.shown(r.earlier), human.BytesText(t.backupSize(r)), human.BytesText(r.Bytes))
		if n > 1 {
			line += fmt.Sprintf(" (likewise %s)", textfmt.Count(n-1, "more file"))
		}
		lines = append(lines, fmt.Sprintf("%s; downloading moves yours to the trash. "+textfmt.Step+"Download: rc fetch %s %s", line, t.id, t.pathWord(r.name)))
	}
	if n := len(b.outdated); n > 0 {
		lines = append(lines, fmt.Sprintf("your copy of %s is outdated; rc replaces a large download only when you name it. "+textfmt.Step+"Download: rc fetch %s %s",
			andMore(t.report.shown(b.outdated[0]), n), t.id, t.pathWord(b.outdated[0])))
	}
	if n := len(b.unverified); n > 0 {
		lines = append(lines, fmt.Sprintf("your copy of %s may be outdated, because you fetched it while a job could write to it. "+textfmt.Step+"Replace it if it differs: rc fetch %s %s",
			andMore(t.report.shown(b.unverified[0]), n), t.id, t.pathWord(b.unverified[0])))
	}
	return lines
}

// trashBackup moves a backup to the trash if a step is about to replace it with a file that looks
// truncated. It does the same for any file fetched by name that is about to become empty.
func (t *transfer) trashBackup(step fetchplan.Step, r *result) error {
	local := t.input.Local[step.To]
	isBackup := t.isBackup(step.To, local.Size)
	wasNamed := t.fromVolume && local.Size > 0 && t.ledger.get(t.to.absolute(step.To)).Source.Named
	if !isBackup && !wasNamed {
		return nil
	}
	staged, err := t.to.root.Lstat(r.at) // the file may have shrunk since it was listed
	if err != nil {
		return err
	}
	losesBackup := isBackup && looksTruncated(local.Size, staged.Size())
	if !losesBackup && staged.Size() > 0 {
		return nil
	}
	if err := t.moveToBin(&t.report.Trash, trashDir, step.To); err != nil {
		return err
	}
	t.report.volumeNotes = append(t.report.volumeNotes, fmt.Sprintf("moved your %s to %s for seven days, because the volume's version is smaller",
		t.report.shown(step.To), t.report.shown(t.report.Trash+"/"+step.To)))
	return nil
}
