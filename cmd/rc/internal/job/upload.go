package job

import (
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rcd/cmd/rc/internal/local/ledger"
	"rcd/cmd/rc/internal/local/localchanges"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/internal/files/checkpoint"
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
	tree   *worktree.Tree // nil for a rerun with the files of the earlier job
	// unfetched lists the jobs that checkEarlier has checked, oldest first.
	unfetched []mirror.Job
}

// mirroredUpload describes a tree that mirror.Outgoing has listed. It is valid as long as record is.
func mirroredUpload(record *mirror.Record, tree *worktree.Tree) *upload {
	u := recordedUpload(record, tree.Dir, record.GeneratedIn(tree))
	u.tree = tree
	return u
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
	return &upload{dir: tree.Dir, generated: ledger.FetchedFiles(tree), sentTo: sentTo, tree: tree}
}

// inputs returns the generated files that a job may depend on, sorted.
func (u *upload) inputs() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(u.generated)), isByproduct)
}

// isByproduct reports whether a generated file is of a kind that later jobs do not depend on.
func isByproduct(name string) bool {
	isReport := checkpoint.IsReport(name) && !checkpoint.IsDataset(name)
	// Every run of Weights & Biases replaces the link wandb/latest-run.
	return isReport || localchanges.IsCache(name) || slices.Contains(strings.Split(name, "/"), "wandb")
}

// addedBy returns the models that a finished job wrote without having this upload's version, sorted. It
// omits those that a fetch would not put into the upload.
func (u *upload) addedBy(j *earlierJob) (names []string) {
	for name, modified := range j.Changed {
		isModel := !modified.IsZero() && checkpoint.IsModel(name, j.Sizes[name]) && !isByproduct(name)
		if isModel && j.keeps(name) && !u.had(j, name) && !u.tree.Excludes(name, false) && u.wouldFetch(name, modified) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// wouldFetch reports whether rc fetch --backup would put a job's new file in place.
func (u *upload) wouldFetch(name string, modified time.Time) bool {
	local := filepath.Join(u.dir, name)
	info, err := os.Lstat(local)
	if u.record == nil { // only the ledger shows that the user has fetched the file, and then deleted it
		return err != nil && ledger.New().Get(local) == ledger.Record{}
	}
	return err != nil || info.ModTime().Before(modified.Truncate(time.Microsecond))
}

// modelFolders returns the top-level directories from which the upload has generated models.
func (u *upload) modelFolders() map[string]bool {
	folders := map[string]bool{}
	for name, file := range u.generated {
		if file.By.ID != "" && checkpoint.HasModelExtension(name) {
			folders[mirror.FolderOf(name, false)] = true
		}
	}
	return folders
}

// sizeAfterFetch returns the size of the upload once the jobs have been fetched in order.
func (u *upload) sizeAfterFetch(jobs []*replacement) (size int64) {
	sizes := map[string]int64{}
	for _, e := range u.tree.Entries {
		if e.Mode.IsRegular() {
			sizes[e.Path] = e.Size
		}
	}
	for _, j := range jobs {
		for name := range j.Changed {
			if j.keeps(name) && !u.tree.Excludes(name, false) {
				sizes[name] = j.Sizes[name]
			}
		}
	}
	for _, bytes := range sizes {
		size += bytes
	}
	return size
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

// hasRivalModel reports whether a job wrote a model of which the upload has a version from another run.
func (u *upload) hasRivalModel(j *earlierJob) bool {
	for name, modified := range j.Changed {
		if _, isSent := u.generated[name]; isSent && !modified.IsZero() && checkpoint.HasModelExtension(name) && !u.had(j, name) {
			return true
		}
	}
	return false
}

// sourcesOf returns the jobs whose values in --from include a path.
func sourcesOf(name string, sources []string) (ids []string) {
	for _, source := range sources {
		if id, dir, narrowed := strings.Cut(source, ":"); !narrowed || slashpath.WithinRelative(name, path.Clean(dir)) {
			ids = append(ids, id)
		}
	}
	return ids
}
