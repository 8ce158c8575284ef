package job

import (
	"maps"
	"path"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/local/checkpoint"
	"rcd/cmd/rc/internal/local/ledger"
	"rcd/cmd/rc/internal/local/localchanges"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/internal/files/worktree"
	"rcd/internal/text/slashpath"
)

// upload relates the files of a submission to the project's earlier jobs. With --mirror, the
// project's record has that information. Otherwise it comes from the fetch ledger and file times.
type upload struct {
	dir       string // absolute
	generated map[string]mirror.Generated
	// sentTo reports whether an earlier job's upload included this upload's version of a file.
	sentTo func(j *earlierJob, name string) bool
	record *mirror.Record // nil without --mirror
}

// mirroredUpload describes a tree that mirror.Outgoing has listed. It is valid as long as record is.
func mirroredUpload(record *mirror.Record, tree *worktree.Tree) *upload {
	return recordedUpload(record, tree.Dir, record.GeneratedIn(tree))
}

func recordedUpload(record *mirror.Record, dir string, generated map[string]mirror.Generated) *upload {
	sentTo := func(j *earlierJob, name string) bool { return record.SentIn(j.Bundle, name) }
	return &upload{dir: dir, generated: generated, sentTo: sentTo, record: record}
}

// syncedUpload describes a tree that is sent without --mirror.
func (r *Tracker) syncedUpload(tree *worktree.Tree) *upload {
	changed := make(map[string]int64, len(tree.Entries))
	for _, e := range tree.Entries {
		changed[e.Path] = e.Changed
	}
	// A fetch or an edit sets a file's ctime, whatever its modification time is afterward.
	sentTo := func(j *earlierJob, name string) bool {
		at, found := changed[name]
		return found && j.Dir == tree.Dir && at < j.Sent.UnixNano()
	}
	return &upload{dir: tree.Dir, generated: ledger.FetchedFiles(tree), sentTo: sentTo}
}

// inputs returns the generated files that a job may depend on, sorted.
func (u *upload) inputs() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(u.generated)), func(name string) bool {
		isReport := checkpoint.IsReport(name) && !checkpoint.IsDataset(name)
		// Every run of Weights & Biases replaces the link wandb/latest-run.
		return isReport || localchanges.IsCache(name) || slices.Contains(strings.Split(name, "/"), "wandb")
	})
}

// everWritten returns those of names that some job has written. Only they justify a refusal without
// a listing: most of the user's own files, such as pretrained weights, never change.
func (u *upload) everWritten(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		file := u.generated[name]
		return file.Own && file.By.ID == ""
	})
}

// had reports whether an earlier job started with this upload's version of a file, or wrote it.
func (u *upload) had(j *earlierJob, name string) bool {
	if file, found := u.generated[name]; found {
		inherited := slices.Contains(sourcesOf(name, j.Sources), file.By.ID)
		if file.By == j.Job || inherited {
			return true
		}
	}
	return u.sentTo(j, name)
}

// couldBeReplacedBy returns those of names that a job had, unless they are its own final versions.
func (u *upload) couldBeReplacedBy(j *earlierJob, names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		file := u.generated[name]
		return !j.keeps(name) || !u.had(j, name) || (file.By == j.Job && file.Final)
	})
}

// replacedBy returns those of names that a finished job had, and then replaced or deleted.
func (u *upload) replacedBy(j *earlierJob, names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		modified, listed := j.Changed[name]
		file := u.generated[name]
		switch {
		case !j.keeps(name):
			return true
		case file.By != j.Job:
			return !listed || !u.had(j, name)
		case file.Final:
			return true
		case !listed: // hosts do not report a file that the job both created and deleted
			return u.record == nil
		}
		return !modified.IsZero() && !file.IsOlderThan(modified)
	})
}

// conflictsWith reports whether a fetch would set a job's version of names aside, because the job
// also wrote a file in their folders whose local version it never had.
func (u *upload) conflictsWith(j *earlierJob, names []string) bool {
	if u.record == nil {
		return false
	}
	folders := map[string]bool{}
	for _, name := range names {
		folders[mirror.FolderOf(name, false)] = true
	}
	for name, modified := range j.Changed {
		if folders[mirror.FolderOf(name, false)] && !modified.IsZero() && !u.had(j, name) && u.has(name) {
			return true
		}
	}
	return false
}

// has reports whether a path exists in the project.
func (u *upload) has(name string) bool { return exists(u.dir + "/" + name) }

// sourcesOf returns the jobs whose values in --from include a path.
func sourcesOf(name string, sources []string) (ids []string) {
	for _, source := range sources {
		if id, dir, narrowed := strings.Cut(source, ":"); !narrowed || slashpath.WithinRelative(name, path.Clean(dir)) {
			ids = append(ids, id)
		}
	}
	return ids
}
