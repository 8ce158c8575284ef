package mirror

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/internal/files/worktree"
	"rcd/internal/text/slashpath"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
)

// maxNamed limits how many folders a note lists.
const maxNamed = 4

// folder contains the outputs of one folder, each mapped to the job that wrote it.
type folder struct {
	name  string
	files map[string]Job
	bytes int64
}

func (f *folder) String() string {
	if f.name != Top {
		return f.name + "/"
	}
	first := slices.Min(slices.Collect(maps.Keys(f.files)))
	if len(f.files) == 1 {
		return first
	}
	return fmt.Sprintf("%s and %d more", first, len(f.files)-1)
}

// folders is a list of output folders. foldersOf sorts it by size, largest first.
type folders []*folder

func (all *folders) add(name string, by Job, bytes int64) {
	top := FolderOf(name, false)
	at := slices.IndexFunc(*all, func(f *folder) bool { return f.name == top })
	if at < 0 {
		at, *all = len(*all), append(*all, &folder{name: top, files: map[string]Job{}})
	}
	(*all)[at].files[name] = by
	(*all)[at].bytes += bytes
}

func (r *Record) foldersOf(tree *worktree.Tree, counts func(worktree.Entry) bool) (all folders) {
	for _, e := range tree.Entries {
		if !e.Mode.IsDir() && counts(e) {
			all.add(e.Path, r.Outputs[e.Path].By, e.Size)
		}
	}
	slices.SortStableFunc(all, func(a, b *folder) int { return cmp.Compare(b.bytes, a.bytes) })
	return all
}

func describe(all folders) string {
	var names []string
	for _, f := range all[:min(len(all), maxNamed)] {
		names = append(names, fmt.Sprintf("%s (%s)", f, textfmt.Size(f.bytes)))
	}
	if more := len(all) - maxNamed; more > 0 {
		names = append(names, textfmt.Count(more, "more folder"))
	}
	return textfmt.Line(strings.Join(names, ", "))
}

// names reports whether Sources refer to the whole folder from any job, or to any part of it from
// the last job that wrote to it.
func (o *Outgoing) names(f *folder) bool {
	newest := slices.MaxFunc(f.jobs(), Job.compare)
	return slices.ContainsFunc(o.Sources, func(source string) bool {
		id, name, _ := strings.Cut(source, ":")
		if id != newest.ID {
			return name == f.name && name != Top
		}
		_, isFile := f.files[name]
		return isFile || path.Clean(name) == "." || FolderOf(name, true) == f.name
	})
}

// jobs returns the jobs that wrote the folder's files, oldest first.
func (f *folder) jobs() []Job {
	return slices.Compact(slices.SortedFunc(maps.Values(f.files), Job.compare))
}

// unfetched returns the files that still await download, grouped by folder. It omits files that the
// tree excludes.
func (r *Record) unfetched(tree *worktree.Tree) (behind folders) {
	for _, name := range slices.Sorted(maps.Keys(r.Unfetched)) {
		if !tree.Excludes(name, false) {
			behind.add(name, r.Unfetched[name], 0)
		}
	}
	return behind
}

// newest returns a folder's local and unfetched files, each with the last job that wrote it.
func (r *Record) newest(name string, tree *worktree.Tree) *folder {
	merged := &folder{name: name, files: map[string]Job{}}
	for _, f := range slices.Concat(r.foldersOf(tree, r.IsOutput), r.unfetched(tree)) {
		if f.name == name {
			maps.Copy(merged.files, f.files)
		}
	}
	return merged
}

// unsendable returns the outputs that cannot be uploaded, because they are unfetched or exceed the
// size limit. A job can receive them only through --from.
func (o *Outgoing) unsendable(r *Record, tree *worktree.Tree) (all folders) {
	excess := tree.Bytes - o.Limit()
	for _, behind := range r.unfetched(tree) {
		f := r.newest(behind.name, tree)
		oldest := behind.jobs()[0]
		if excess <= 0 {
			// Files from older jobs can be uploaded. Files from newer jobs must also come from the
			// cluster, or the unfetched job's results would overwrite them.
			maps.DeleteFunc(f.files, func(_ string, by Job) bool { return by.compare(oldest) < 0 })
		}
		all = append(all, f)
	}
	for _, f := range r.foldersOf(tree, r.IsOutput) {
		if excess > 0 && !slices.ContainsFunc(all, func(other *folder) bool { return other.name == f.name }) {
			all = append(all, f)
		}
		excess -= f.bytes
	}
	return all
}

// checkFetched rejects a submission if the job would receive an outdated version of a folder.
func (o *Outgoing) checkFetched(r *Record, tree *worktree.Tree) error {
	behind := slices.DeleteFunc(r.unfetched(tree), o.names)
	if len(behind) == 0 {
		return nil
	}
	writer := slices.MaxFunc(behind[0].jobs(), Job.compare)
	why := fmt.Sprintf("the version of %s from %s has not been fetched, so the job cannot resume from it", behind[0], writer.ID)
	if o.sizeAfterFetch(r, tree, behind) > o.Limit() {
		return o.refuse(r, tree, why+"; after a fetch, the project would exceed the upload limit of "+textfmt.Size(o.Limit()))
	}
	var ids []string
	for _, j := range behind.joined().jobs() {
		ids = append(ids, j.ID)
	}
	return o.refuse(r, tree, why, FetchStep("Fetch it", ids...))
}

// FetchStep returns a step that fetches jobs in order. ids must not be empty.
func FetchStep(label string, ids ...string) suggest.Step {
	var fetches [][]string
	for _, id := range ids {
		fetches = append(fetches, []string{"rc", "fetch", id})
	}
	return suggest.Sequence(label, fetches...)
}

// sizeAfterFetch estimates how many bytes the job would have to upload once behind is fetched.
func (o *Outgoing) sizeAfterFetch(r *Record, tree *worktree.Tree, behind folders) (size int64) {
	provided := map[string]bool{} // the folders that fit may drop
	for _, f := range r.foldersOf(tree, r.IsOutput) {
		provided[f.name] = o.names(r.newest(f.name, tree))
	}
	for _, e := range tree.Entries {
		_, replaced := r.FetchedSizes[e.Path]
		dropped := r.IsOutput(e) && provided[FolderOf(e.Path, false)]
		if e.Mode.IsRegular() && !replaced && !dropped {
			size += e.Size
		}
	}
	for name := range behind.joined().files {
		size += r.FetchedSizes[name]
	}
	return size
}

// joined merges the files of all folders into one unnamed folder.
func (all folders) joined() *folder {
	one := &folder{files: map[string]Job{}}
	for _, f := range all {
		maps.Copy(one.files, f.files)
	}
	return one
}

// warnOfStaleSources warns if a folder must come from Sources, but they do not provide its latest
// version. That happens when a command with --from is repeated after its job has written a new
// checkpoint.
func (o *Outgoing) warnOfStaleSources(r *Record, tree *worktree.Tree) {
	if strings.Join(o.Sources, "") == "" {
		return
	}
	r, tree = r.withoutSweeps(tree)
	needed := o.unsendable(r, tree)
	for _, f := range needed {
		for _, name := range slices.Sorted(maps.Keys(f.files)) {
			if by := f.files[name]; by.SubmittedMS != 0 && !o.delivers(r, name, by) {
				warning := suggest.Textf("this job may not get the newest %s, which %s wrote", textfmt.Line(name), by.ID)
				if from := r.fromFlags(needed, tree); from != "" {
					warning = warning.With(suggest.Advice("For the newest files, replace --from with: " + from))
				}
				o.Warnings = append(o.Warnings, warning)
				return
			}
		}
	}
}

// delivers reports whether Sources provide a job's version of a file, or a newer one.
func (o *Outgoing) delivers(r *Record, name string, by Job) bool {
	for _, source := range slices.Backward(o.Sources) { // the last source wins
		id, dir, _ := strings.Cut(source, ":")
		if dir = path.Clean(dir); !slashpath.WithinRelative(name, dir) {
			continue
		}
		if id == by.ID {
			return true
		}
		for j := range r.Jobs {
			if j.ID == id && j.compare(by) < 0 {
				return false
			}
		}
	}
	return false
}

// fit returns the output folders to upload. While the tree exceeds the size limit, it drops folders
// that Sources provide. It returns a *Refusal if the remaining outputs still do not fit.
func (o *Outgoing) fit(r *Record, tree *worktree.Tree) (going folders, _ error) {
	whole := *tree // a shallow copy suffices, because drop replaces Entries
	for _, f := range r.foldersOf(tree, r.IsOutput) {
		if o.fits(tree) || !o.names(r.newest(f.name, tree)) {
			going = append(going, f)
			continue
		}
		drop(tree, func(e worktree.Entry) bool { return r.IsOutput(e) && FolderOf(e.Path, e.Mode.IsDir()) == f.name })
		o.Notes = append(o.Notes, "too large to send, so the job sees only the files inherited from other jobs: "+describe(folders{f}))
	}
	code := tree.Bytes
	for _, f := range going {
		code -= f.bytes
	}
	// If the project is too large even without outputs, the submission reports that.
	if len(going) == 0 || o.fits(tree) || code > o.Limit() {
		return going, nil
	}
	why := fmt.Sprintf("with %s, the files exceed the limit of %s", describe(going[:1]), textfmt.Size(o.Limit()))
	return nil, o.refuse(r, &whole, why)
}

// Refusal is the error for an output folder that cannot be uploaded completely.
type Refusal struct {
	Why  string
	Ways []suggest.Step
}

func (e *Refusal) Error() string { return suggest.Text(e.Why).With(e.Ways...).String() }

// NextSteps implements suggest.Stepper.
func (e *Refusal) NextSteps() []suggest.Step { return e.Ways }

// refuse returns a *Refusal that lists remedies, starting with those in ways. The remedies cover every
// folder that cannot be uploaded, so that following one does not lead to another refusal.
func (o *Outgoing) refuse(r *Record, tree *worktree.Tree, why string, ways ...suggest.Step) error {
	awaitsSweep := slices.ContainsFunc(r.unfetched(tree).joined().jobs(), Job.IsArray)
	var forSweeps []suggest.Step
	if awaitsSweep || !o.fits(tree) {
		forSweeps = waysWithoutSweeps(tree)
	}
	r, tree = r.withoutSweeps(tree)
	needed := o.unsendable(r, tree)
	if len(slices.DeleteFunc(slices.Clone(needed), o.names)) == 0 && forSweeps != nil {
		return &Refusal{Why: why, Ways: append(ways, forSweeps...)}
	}
	plan := o.Advisor.newVolumePlan(tree, r.IsOutput)
	for _, name := range slices.Sorted(maps.Keys(r.unfetched(tree).joined().files)) {
		plan.add(name, true)
	}
	plan.shrink(o.Limit())
	writer := slices.MaxFunc(needed.joined().jobs(), Job.compare)
	ways = append(ways, o.Advisor.ways(plan, writer.ID)...)
	if from := r.fromFlags(needed, tree); from != "" {
		ways = append(ways, suggest.Advice("Use it in the cluster: "+from))
	}
	return &Refusal{Why: why, Ways: slices.Concat(ways, forSweeps, r.waysWithout(needed, tree))}
}

// fromFlags returns the --from flags that provide the needed files from the cluster, plus
// --after-any for failed jobs. The newest job comes last, because later sources overwrite earlier
// ones. It returns "" if --from cannot provide the files.
func (r *Record) fromFlags(needed folders, tree *worktree.Tree) string {
	cover, f := r.coverOf(tree), needed.joined()
	var from []string
	for _, j := range f.jobs() {
		if j.SubmittedMS == 0 { // renamed or copied, so the cluster does not have these paths
			continue
		}
		if r.NoResults[j] { // the other jobs alone could provide an outdated checkpoint
			return ""
		}
		own := maps.Clone(f.files)
		maps.DeleteFunc(own, func(_ string, by Job) bool { return by != j })
		for _, name := range cover(own) {
			from = append(from, "--from "+textfmt.ShellWord(j.ID+":"+name))
		}
		if r.Jobs[j].Failed {
			from = append(from, "--after-any "+j.ID)
		}
	}
	return strings.Join(from, " ")
}

// waysWithout returns two remedies for submitting without the folders: ignoring them and deleting
// them.
func (r *Record) waysWithout(needed folders, tree *worktree.Tree) []suggest.Step {
	cover := r.coverOf(tree)
	var patterns, paths []string
	for _, f := range needed {
		all := r.newest(f.name, tree).files
		for _, name := range cover(all) {
			patterns = append(patterns, worktree.Pattern(name))
		}
		all[markOf(f.name)] = Job{}
		for _, name := range slices.DeleteFunc(cover(all), r.lacks) {
			paths = append(paths, argument(filepath.Join(tree.Dir, name)))
		}
	}
	return []suggest.Step{
		AppendStep("Run without it", tree.Dir, patterns...),
		suggest.Run("This may be the only copy. Delete it", append([]string{"rm", "-r"}, paths...)...),
	}
}

// coverOf returns a function that collapses a set of outputs into the fewest paths that contain
// them all, without including any of the user's files.
func (r *Record) coverOf(tree *worktree.Tree) func(files map[string]Job) []string {
	// Mark the directories that contain anything other than outputs.
	used := map[string]bool{".": true}
	add := func(name string) {
		for ; !used[name]; name = path.Dir(name) {
			used[name] = true
		}
	}
	for _, e := range tree.Entries {
		if !e.Mode.IsDir() && !r.IsOutput(e) {
			add(e.Path)
		}
	}
	unknown := slices.Concat(tree.Left, tree.Private, tree.Volumes)
	for _, name := range unknown {
		add(name)
	}
	return func(files map[string]Job) []string {
		tops := map[string]bool{}
		for name := range files {
			// Climb to the highest unmarked directory, except under a path whose contents were not
			// listed.
			listed := !slices.ContainsFunc(unknown, func(dir string) bool { return strings.HasPrefix(name, dir+"/") })
			for listed && !used[path.Dir(name)] {
				name = path.Dir(name)
			}
			tops[name] = true
		}
		return slices.Sorted(maps.Keys(tops))
	}
}
