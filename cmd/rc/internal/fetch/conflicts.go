package fetch

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/mirror"
	"rcd/internal/worktree"
	"rcd/wire"
)

// maxResumed limits the chain of --resume that a fetch follows.
const maxResumed = 20

// sourcesOf returns the results with which a job has started, as values of --from.
func (f *Fetcher) sourcesOf(ctx context.Context, j *wire.Job) []string {
	sources := slices.Clone(j.FromPaths)
	if sources == nil {
		sources = slices.Clone(j.From)
	}
	var err error // it only makes a fetch more careful
	for n := 0; err == nil && j.Resume != "" && n < maxResumed; n++ {
		sources = append(sources, j.Resume)
		j, err = f.owner.Job(ctx, j.Resume)
	}
	return sources
}

// isSource reports whether the job has started with another's version of a file.
func (f *Fetcher) isSource(id, name string) bool {
	return slices.ContainsFunc(f.sources, func(source string) bool {
		of, only, _ := strings.Cut(source, ":")
		return of == id && files.Covers([]string{path.Clean(only)}, name)
	})
}

func (f *Fetcher) bundleID() string {
	if f.job.Bundle == nil {
		return ""
	}
	return f.job.Bundle.ID
}

// wasGiven reports whether the job was given these contents of a local file, or has brought them.
func (t *transfer) wasGiven(name, contents string) bool {
	isOwn := func(j mirror.Job) bool { return j == mirror.JobOf(t.job) || t.isSource(j.ID, name) }
	if o := t.record.Outputs[name]; o.Contents == contents && (isOwn(o.By) || slices.ContainsFunc(o.Heirs, isOwn)) {
		return true
	}
	return t.record.WasGiven(t.bundleID(), name, contents) || t.to.wasSent(name, name)
}

// whyDiverted returns why a folder cannot arrive in place and how to avoid that, or "".
func (t *transfer) whyDiverted(f *folder, removals map[string]string) string {
	switch {
	case f.partial:
		return "they are only a part of the folder. Fetch all: rc fetch " + t.id
	case f.behind:
		return "the rest of the folder has not arrived"
	}
	brought := map[string]bool{}
	for _, r := range f.results {
		brought[r.name] = true
	}
	replaces := false
	for _, r := range f.lacking {
		if !r.isData() || t.isMissing(r) {
			continue
		}
		if name := t.obstacle(r); name != "" {
			return t.explainConflict(name)
		}
		if name := t.foreignPart(r, brought, removals); name != "" {
			return t.explainConflict(name)
		}
		replaces = replaces || r.earlier != ""
	}
	for name, by := range t.record.Unfetched {
		awaited := mirror.FolderOf(name, false) == f.name && !brought[name] && t.isSource(by.ID, name)
		if replaces && awaited && !slices.Contains(t.deleted, name) {
			f.behind = true
			return fmt.Sprintf("they belong to files of %s. Fetch both: rc fetch %[1]s && rc fetch %s", by.ID, t.id)
		}
	}
	return ""
}

// obstacle returns the local entry that keeps a file from its place, or "".
func (t *transfer) obstacle(r *result) string {
	for dir := path.Dir(r.name); dir != "." && t.to.dirs[dir] != dir; dir = path.Dir(dir) {
		if info, err := t.to.root.Lstat(dir); err == nil && !info.IsDir() {
			return dir
		}
	}
	present, err := t.to.contentsOf(r.name)
	if errors.Is(err, fs.ErrNotExist) || err == nil && t.wasGiven(r.name, present) {
		return ""
	}
	if arrived, _ := t.to.contentsOf(t.arrivedAt(r)); err == nil && arrived == present {
		return ""
	}
	return r.name
}

// foreignPart returns the local part of a database that does not belong to the job's part r, or "".
func (t *transfer) foreignPart(r *result, brought map[string]bool, removals map[string]string) string {
	if database, _ := databaseOf(r.name); database != "" && !brought[database] {
		if contents, err := t.to.contentsOf(database); err == nil && !t.wasGiven(database, contents) {
			return database
		}
	}
	for _, journal := range t.to.journalsOf(r.name) {
		if !brought[journal] && removals[journal] == "" {
			return journal
		}
	}
	return ""
}

func (t *transfer) explainConflict(name string) string {
	contents, err := t.to.contentsOf(name)
	shown := t.report.shown(name)
	switch o, isOutput := t.record.Outputs[name]; {
	case err != nil, strings.HasPrefix(contents, "link "):
		return fmt.Sprintf("your %s is in the way; move it, and fetch again", shown)
	case isOutput && o.Contents == contents && t.job.Repeats != "":
		return fmt.Sprintf("%s is from %s, and the repeat had older files. Repeat with the present ones: rc again %s --mirror", shown, o.By.ID, t.id)
	case isOutput && o.Contents == contents:
		return fmt.Sprintf("%s is from %s, and this job did not get it; give such runs different paths, or move the folder and fetch again", shown, o.By.ID)
	case isOutput || t.record.Sent[name] != nil:
		return fmt.Sprintf("%s has changed here since the submit; leave it alone while a job writes it, or move it and fetch again", shown)
	}
	return fmt.Sprintf("the job did not get your %s. Send it next time: %s", shown, mirror.AppendCommand(t.to.root.Name(), "!"+worktree.Pattern(name)))
}

// journalSuffixes end the names of the files that SQLite applies to the database beside them, whichever that is.
var journalSuffixes = []string{"-wal", "-journal", "-shm"}

// databaseOf divides the name of a journal. For other names, it returns "".
func databaseOf(name string) (database, suffix string) {
	for _, suffix := range journalSuffixes {
		if database, found := strings.CutSuffix(name, suffix); found && path.Base(name) != suffix {
			return database, suffix
		}
	}
	return "", ""
}

// journalsOf returns the journals with data beside a local path. SQLite rebuilds the last kind.
func (d *destination) journalsOf(local string) (names []string) {
	for _, suffix := range journalSuffixes[:2] {
		if info, err := d.root.Lstat(local + suffix); err == nil && info.Mode().IsRegular() && info.Size() > 0 {
			names = append(names, local+suffix)
		}
	}
	return names
}

// breaksDatabase reports whether a result at a local path would join a database and a journal that do not belong
// together. A database comes before its journals.
func (d *destination) breaksDatabase(r *result, local string) bool {
	if d.given != nil { // the folder was checked as a whole
		return false
	}
	if database, _ := databaseOf(local); database != "" {
		own, _ := databaseOf(r.name)
		if at := d.locals[own]; at != "" {
			return at != database
		}
		info, err := d.root.Lstat(database)
		return err == nil && info.Mode().IsRegular() && !d.wasSent(own, database)
	}
	return slices.ContainsFunc(d.journalsOf(local), func(journal string) bool {
		_, comes := d.locals[r.name+strings.TrimPrefix(journal, local)]
		contents, _ := d.contentsOf(journal)
		return !comes || d.ledger.get(d.absolute(journal)).Contents != contents && !d.wasSent(journal, journal)
	})
}
