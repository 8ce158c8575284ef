package mirror

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/internal/textfmt"
	"rcd/internal/worktree"
)

// maxNamed limits the folders that a note names.
const maxNamed = 4

// folder has the files and links of one folder that are outputs, each with the job that has written it.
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

// folders are sorted with the largest first.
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

// names reports whether the user has chosen a source for a whole folder, or a part of its newest state.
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

// jobs returns those that have written the files, the oldest first.
func (f *folder) jobs() []Job {
	return slices.Compact(slices.SortedFunc(maps.Values(f.files), Job.compare))
}

// checkFetched refuses a job that would get an older state of a folder.
func (o *Outgoing) checkFetched(r *Record, tree *worktree.Tree) error {
	var behind folders
	for _, name := range slices.Sorted(maps.Keys(r.Unfetched)) {
		if !tree.Excludes(name, false) {
			behind.add(name, r.Unfetched[name], 0)
		}
	}
	if behind = slices.DeleteFunc(behind, o.names); len(behind) == 0 {
		return nil
	}
	var fetches []string
	for _, j := range behind[0].jobs() {
		fetches = append(fetches, "rc fetch "+j.ID)
	}
	ways := append([]string{"Fetch it: " + strings.Join(fetches, " && ")}, r.waysAround(behind[0], tree)...)
	return &Refusal{Why: fmt.Sprintf("the newest state of %s is not fetched, so the job would not continue from it", behind[0]), Ways: ways}
}

// fit returns the folders that go along. If not all fit, those with a source stay here.
func (o *Outgoing) fit(r *Record, tree *worktree.Tree) (going folders, _ error) {
	for _, f := range r.foldersOf(tree, r.IsOutput) {
		if o.fits(tree) || !o.names(f) {
			going = append(going, f)
			continue
		}
		drop(tree, func(e worktree.Entry) bool { return r.IsOutput(e) && FolderOf(e.Path, e.Mode.IsDir()) == f.name })
		o.Notes = append(o.Notes, "too large to send, so the job has it only from other jobs: "+describe(folders{f}))
	}
	code := tree.Bytes
	for _, f := range going {
		code -= f.bytes
	}
	if len(going) == 0 || o.fits(tree) || code > o.Limit() { // the submit reports the last
		return going, nil
	}
	why := fmt.Sprintf("with %s, the files exceed the limit of %s", describe(going[:1]), textfmt.Size(o.Limit()))
	return nil, &Refusal{Why: why, Ways: r.waysAround(going[0], tree)}
}

// Refusal is the error for a folder that cannot go out whole.
type Refusal struct {
	Why  string
	Ways []string // each is a label, and a command or flags
}

func (e *Refusal) Error() string { return e.Why + ". " + strings.Join(e.Ways, "   ") }

// waysAround returns how to submit a job without sending a folder.
func (r *Record) waysAround(f *folder, tree *worktree.Tree) []string {
	cover := r.coverOf(tree)
	var from, patterns, paths []string
	for _, j := range f.jobs() {
		if j.SubmittedMS == 0 { // renamed or copied, so the cluster does not have these paths
			continue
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
	all := maps.Clone(f.files)
	for _, here := range r.foldersOf(tree, r.IsOutput) {
		if here.name == f.name {
			maps.Copy(all, here.files)
		}
	}
	for _, name := range cover(all) {
		patterns = append(patterns, worktree.Pattern(name))
	}
	all[markOf(f.name)] = Job{}
	for _, name := range slices.DeleteFunc(cover(all), r.lacks) {
		paths = append(paths, word(filepath.Join(tree.Dir, name)))
	}
	ways := []string{
		"Run without it: " + AppendCommand(tree.Dir, patterns...),
		"Delete it: rm -r " + strings.Join(paths, " "),
	}
	if len(from) > 0 {
		ways = slices.Insert(ways, 0, "Use it in the cluster: "+strings.Join(from, " "))
	}
	return ways
}

// coverOf returns a function that finds the fewest paths which contain some outputs, and no file of the user.
func (r *Record) coverOf(tree *worktree.Tree) func(files map[string]Job) []string {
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
			listed := !slices.ContainsFunc(unknown, func(dir string) bool { return strings.HasPrefix(name, dir+"/") })
			for listed && !used[path.Dir(name)] {
				name = path.Dir(name)
			}
			tops[name] = true
		}
		return slices.Sorted(maps.Keys(tops))
	}
}
