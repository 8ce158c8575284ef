package fetch

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/human"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/textfmt"
	"rcd/internal/volumedir"
	"rcd/internal/worktree"
	"rcd/model"
	"rcd/wire"
)

// People run rm -r out to start from scratch, but local deletions never reach the host. This file
// tells them, once, that the next job still finds the old files.

// contents is what a volume held when a fetch left its local directory with files in it.
type contents struct {
	Dir   string `json:"dir"` // model.Volume.Dir
	Files int    `json:"files"`
	Bytes int64  `json:"bytes"`
}

// contentsKey returns the ledger key for the absolute path of a mount point.
func contentsKey(local string) string { return "contents " + local }

// isEmptied reports whether a local directory is missing, or has only placeholders.
func isEmptied(local string) bool {
	const enough = 20 // more placeholders than an emptied directory has
	dir, err := os.Open(local)
	if err != nil {
		return os.IsNotExist(err)
	}
	defer func() { _ = dir.Close() }()
	names, err := dir.Readdirnames(enough)
	isContent := func(name string) bool { return !worktree.IsPlaceholder(name) }
	return (err == nil || err == io.EOF) && len(names) < enough && !slices.ContainsFunc(names, isContent)
}

// rememberContents records the size of the volume, if all of it was listed.
func (t *volumeTransfer) rememberContents(listed []files.File) {
	if !t.complete || t.job.VolumeSubdir != "" || len(t.volume.named) > 0 {
		return
	}
	next := record{At: t.listedAt, Volume: contents{Dir: t.volume.Dir}}
	for _, f := range listed {
		if !f.Mode.IsDir() {
			next.Volume.Files++
			next.Volume.Bytes += f.Bytes
		}
	}
	local := t.to.absolute(t.volume.Path)
	if next.Volume.Files == 0 || isEmptied(local) {
		next = record{}
	}
	t.ledger.put(contentsKey(local), next)
}

// noteLocalDeletion covers the submissions that do not call TakeReminders. An explicit fetch
// restores the files instead.
func (t *volumeTransfer) noteLocalDeletion() {
	if t.Limit == 0 || t.job.VolumeSubdir != "" {
		return
	}
	if line := t.takeReminder(t.volume.Volume); line != "" {
		t.report.volumeNotes = append(t.report.volumeNotes, line)
	}
}

// TakeReminders returns a line for each output volume of a new job whose local directory the user
// has deleted or emptied since the last fetch. Later calls do not repeat the line.
func TakeReminders(j *wire.Job) (lines []string) {
	if !j.Volumes.HasOutputs() || j.VolumeSubdir != "" { // an array member does not see the old files
		return nil
	}
	f := &Fetcher{origin: job.PlaceOf(j), ledger: newLedger()}
	if f.origin.Dir == "" {
		return nil
	}
	here, _ := os.Getwd() // without it, the paths are absolute
	here, _ = filepath.EvalSymlinks(here)
	t := &volumeTransfer{transfer: &transfer{Fetcher: f, report: &Report{here: here}}}
	t.report.Directory = f.origin.Dir
	for _, v := range j.Volumes {
		if line := t.takeReminder(v); line != "" {
			lines = append(lines, line)
		}
	}
	f.ledger.save()
	return lines
}

func (t *volumeTransfer) takeReminder(v model.Volume) string {
	local := filepath.Join(t.report.Directory, filepath.FromSlash(v.Path))
	last := t.ledger.get(contentsKey(local))
	if last.Volume.Dir != v.Dir || !isEmptied(local) {
		return ""
	}
	t.ledger.put(contentsKey(local), record{})
	if t.ledger.wasClearedAfter(v.Dir, ".", last.At) {
		return ""
	}
	line := fmt.Sprintf("you deleted the local files in %s, but jobs still see the volume, which had %s (%s) at the last fetch",
		files.Quoted(t.report.relative(v.Path)+"/"), textfmt.Count(last.Volume.Files, "file"), human.BytesText(last.Volume.Bytes))
	if !volumedir.IsManaged(v.Dir) {
		return line + ". To start from scratch, delete the files in " + v.Location()
	}
	return line + ". " + textfmt.Step + "Delete them permanently: rc volume clear " + t.pathWord(v.Path)
}
