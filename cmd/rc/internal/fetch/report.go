package fetch

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/local/fetchplan"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/cmd/rc/internal/local/staging"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
)

// maxNamed limits how many files a message lists.
const maxNamed = 3

// Report describes the outcome of a fetch.
type Report struct {
	failure.Fetched
	ID       string
	Warnings []suggest.Message // from listing and downloading
	// MayHaveLeftovers is set if hosts may have further results: those of earlier attempts, or of members
	// that have left the history.
	MayHaveLeftovers bool

	none      string             // the summary to show if there are no results
	ended     bool               // the job or array has finished
	here      string             // Options.Here
	refused   map[string]refused // keyed by reason
	advice    []suggest.Step     // suggests volumes for postponed files
	unseen    []*result          // see result.unseen
	unrelated []string           // outputs of other jobs that --force left among the results

	volumeNotes     []suggest.Message
	deletedInVolume bool // Deleted includes volume files, which another job may have deleted
}

// refused summarizes the files that were skipped for the same reason; see staging.Refusal.
type refused struct {
	first string
	count int
}

func (r *Report) refuse(f files.File, why string) {
	if f.Mode.IsDir() {
		return
	}
	if r.refused == nil {
		r.refused = map[string]refused{}
	}
	same, seen := r.refused[why]
	if !seen {
		same.first = f.Path
	}
	same.count++
	r.refused[why] = same
	r.Refused++
}

// add reports a result that has just been moved.
func (r *Report) add(result *result, info fs.FileInfo) {
	name, local := result.name, result.at
	if !result.isTable {
		r.Written = append(r.Written, local)
		if info.Mode().IsRegular() {
			r.Bytes += info.Size()
		}
	}
	if result.state == fetchplan.Aside {
		name = path.Join(result.JobID, name)
	}
	// If a whole directory was saved under an alternative name, report it once instead of listing
	// each file.
	isDisplaced := strings.HasPrefix(local, staging.DisplacedDir+"/")
	for name != local && path.Base(name) == path.Base(local) && !isDisplaced {
		name, local = path.Dir(name), path.Dir(local)
	}
	if beside := (failure.Beside{Path: name, As: local}); name != local && (len(r.Beside) == 0 || r.Beside[len(r.Beside)-1] != beside) {
		r.Beside = append(r.Beside, beside)
	}
}

// Empty reports whether the fetch found no result files, not even unchanged or skipped ones.
func (r *Report) Empty() bool {
	return len(r.Written)+r.Unchanged+r.Postponed+r.Missing+r.Refused == 0
}

// Summary returns one line, such as "fetched 2 files (1.5 kB) from job j-12: loss.png, out/".
func (r *Report) Summary() string {
	subject := "job " + r.ID
	if describe.IsArrayID(r.ID) {
		subject = "array " + r.ID
	}
	if !r.ended {
		subject = "unfinished " + subject
	}
	switch {
	case r.Empty():
		return r.none
	case len(r.Written) == 0 && r.Postponed+r.Missing == 0 && r.Unchanged > 0:
		return fmt.Sprintf("the results of %s are already here (%s)", subject, textfmt.Count(r.Unchanged, "file"))
	case len(r.Written) == 0:
		return "fetched no files from " + subject
	}
	text := fmt.Sprintf("fetched %s (%s) from %s", textfmt.Count(len(r.Written), "file"), human.BytesText(r.Bytes), subject)
	var tops []string
	for _, name := range r.Written {
		top := r.shown(name)
		if len(r.Written) > maxNamed {
			top = r.shownTop(name)
		}
		if len(tops) <= maxNamed && !slices.Contains(tops, top) {
			tops = append(tops, top)
		}
	}
	if len(tops) > maxNamed {
		tops[maxNamed] = "…"
	}
	return text + ": " + strings.Join(tops, ", ")
}

// relative converts a destination path for display. The result is relative to the user's directory,
// unless the absolute path is at least as short.
func (r *Report) relative(name string) string {
	local := filepath.Join(r.Directory, filepath.FromSlash(name))
	if short, err := filepath.Rel(r.here, local); err == nil && len(short) < len(local) {
		local = short
	}
	return filepath.ToSlash(local)
}

func (r *Report) shown(name string) string { return localpath.Quoted(r.relative(name)) }

// shownTop abbreviates a path for display to its first directory that is neither the user's
// directory nor an ancestor of it.
func (r *Report) shownTop(name string) string {
	for top := range len(name) + 1 {
		if top == 0 && strings.HasPrefix(name, "../") {
			continue
		}
		atSeparator := top < len(name) && name[top] == '/'
		if top > 0 && !atSeparator {
			continue
		}
		if dir := r.relative(name[:top]); dir != "." && path.Base(dir) != ".." {
			return localpath.Quoted(dir + "/")
		}
	}
	return r.shown(name)
}

// andMore summarizes count files as, for example, "loss.png and 2 more".
func andMore(first string, count int) string {
	if count == 1 {
		return first
	}
	return fmt.Sprintf("%s and %d more", first, count-1)
}

// CompareSteps returns a step for each of the first few conflicts, which compares the local file
// with the job's version.
func (r *Report) CompareSteps() (steps []suggest.Step) {
	const label = "Compare your file with the version from the job"
	local := func(name string) string { return filepath.Join(r.Directory, filepath.FromSlash(name)) }
	for _, b := range r.Beside[:min(len(r.Beside), maxNamed)] {
		steps = append(steps, suggest.Run(label, "diff", "-ruN", "--", local(b.Path), local(b.As)))
	}
	return steps
}

// Notes returns lines about the results that are not where a local run would have put them.
func (r *Report) Notes() (lines []suggest.Message) {
	for _, b := range r.Beside[:min(len(r.Beside), maxNamed)] {
		if fetchplan.IsReserved(b.Path) {
			lines = append(lines, suggest.Textf("rc never writes %s; the job's version is %s", r.shown(b.Path), r.shown(b.As)))
		} else if fetchplan.IsGitignore(b.Path) {
			lines = append(lines, suggest.Textf("saved the job's %s as %s, because it could change which files rc sends; review it before you use it", r.shown(b.Path), r.shown(b.As)))
		} else {
			lines = append(lines, suggest.Textf("kept your %s; the job's version is %s", r.shown(b.Path), r.shown(b.As)))
		}
	}
	if more := len(r.Beside) - maxNamed; more > 0 {
		lines = append(lines, suggest.Textf("also kept your version of %s", textfmt.Count(more, "more file")))
	}
	for _, d := range r.Diverted {
		lines = append(lines, d.Why.Within("put the job's files in "+localpath.Quoted(r.relative(d.As)+"/")+", because ", ""))
	}
	if len(r.Deleted) > 0 {
		lines = append(lines, suggest.Text(r.DeletedNote()))
	}
	if r.TrashBytes > largeTrash {
		lines = append(lines, suggest.Textf("the trash holds %s of files that may exist nowhere else, and expire after seven days",
			human.BytesText(r.TrashBytes)).With(suggest.Run("Empty it now", "rm", "-rf", r.trashPath())))
	}
	if len(r.Displaced) > 0 {
		lines = append(lines, suggest.Textf("moved %s to %s, which rc never deletes",
			andMore(r.shown(r.Displaced[0]), len(r.Displaced)), localpath.Quoted(r.relative(r.DisplacedTo)+"/")))
	}
	if len(r.unrelated) > 0 {
		lines = append(lines, suggest.Textf("kept %s, which %s neither received nor wrote; delete any files left over from another run",
			andMore(r.shown(r.unrelated[0]), len(r.unrelated)), r.ID))
	}
	if len(r.unseen) > 0 {
		var jobs []string
		for _, each := range r.unseen {
			jobs = append(jobs, each.unseen)
		}
		slices.Sort(jobs)
		jobs = slices.Compact(jobs)
		lines = append(lines, suggest.Textf("replaced %s from %s, which this job did not receive; --mirror sends earlier results to jobs",
			andMore(r.shown(r.unseen[0].name), len(r.unseen)), strings.Join(jobs, ", ")).With(mirror.FetchStep("Restore", jobs...)))
	}
	for _, why := range slices.Sorted(maps.Keys(r.refused)) {
		what := andMore(localpath.Quoted(r.refused[why].first), r.refused[why].count)
		lines = append(lines, suggest.Textf("skipped %s, because %s", what, why))
	}
	if r.Postponed > 0 {
		lines = append(lines, suggest.Textf("left %s (%s) in the cluster",
			textfmt.Count(r.Postponed, "large file"), human.BytesText(r.PostponedBytes)).With(mirror.FetchStep("Fetch the rest", r.ID)))
		if len(r.advice) > 0 {
			lines = append(lines, suggest.Text("large files need not be downloaded between jobs").With(r.advice...))
		}
	}
	return append(lines, r.volumeNotes...)
}

// DeletedNote returns the note about Deleted, which must not be empty.
func (r *Report) DeletedNote() string {
	why := "deleted by the job"
	if r.deletedInVolume {
		why = "deleted on the host"
	}
	return fmt.Sprintf("moved %s to %s (%s)", andMore(r.shown(r.Deleted[0]), len(r.Deleted)), localpath.Quoted(r.trashPath()+"/"), why)
}

// trashPath returns the path of the trash directory for display. When an array's volumes are
// fetched, the trash is in the project rather than in r.Directory.
func (r *Report) trashPath() string {
	if r.Trash == "" {
		return r.relative(staging.TrashDir)
	}
	return r.relative(path.Dir(r.Trash))
}

// include merges a volume's report into r. It converts the paths, because a volume's are relative
// to the project, while an array's are relative to a directory such as a-12/.
func (r *Report) include(volume *Report) {
	r.Directory = cmp.Or(r.Directory, volume.Directory)
	prefix, err := filepath.Rel(r.Directory, volume.Directory)
	if err != nil { // on another drive
		prefix = volume.Directory
	}
	moved := func(name string) string { return path.Join(filepath.ToSlash(prefix), name) }
	for _, name := range volume.Written {
		r.Written = append(r.Written, moved(name))
	}
	for _, name := range volume.Deleted {
		r.Deleted, r.deletedInVolume = append(r.Deleted, moved(name)), true
	}
	for _, name := range volume.Displaced {
		r.Displaced, r.DisplacedTo = append(r.Displaced, moved(name)), moved(volume.DisplacedTo)
	}
	for _, b := range volume.Beside {
		r.Beside = append(r.Beside, failure.Beside{Path: moved(b.Path), As: moved(b.As)})
	}
	if r.refused == nil {
		r.refused = map[string]refused{}
	}
	for why, more := range volume.refused {
		r.refused[why] = refused{more.first, more.count + r.refused[why].count}
	}
	if volume.Trash != "" {
		r.Trash, r.TrashBytes = cmp.Or(r.Trash, moved(volume.Trash)), volume.TrashBytes
	}
	r.Bytes += volume.Bytes
	r.Sent += volume.Sent
	r.Unchanged += volume.Unchanged
	r.Postponed += volume.Postponed
	r.PostponedBytes += volume.PostponedBytes
	r.Refused += volume.Refused
	r.Missing += volume.Missing
	r.Volumes = append(r.Volumes, volume.Volumes...)
	r.Warnings = append(r.Warnings, volume.Warnings...)
	r.volumeNotes = append(r.volumeNotes, volume.volumeNotes...)
}
