package job

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/internal/files/worktree"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

// maxBackupPaths limits the files that a backup command names. Beyond that, it names directories.
const maxBackupPaths = 5

// describeReplacements returns one change for each job. The choices cover all jobs that the user
// has not ignored, so that following one does not lead to another refusal.
func (r *Tracker) describeReplacements(o client.SubmitOptions, u *upload, found []*replacement) (changes []change) {
	var fresh []*replacement
	for _, f := range found {
		c := f.change()
		changes = append(changes, c)
		if !r.wasIgnored(c) {
			fresh = append(fresh, f)
		}
	}
	if fresh != nil {
		choices := r.choicesFor(o, u, fresh)
		for i := range changes {
			changes[i].choices = choices
		}
		shareText(changes, found, fresh)
	}
	return changes
}

// shareText gives one sentence to the changes of all fresh jobs that only need a fetch, because a
// sweep can have dozens. changes and found are parallel.
func shareText(changes []change, found, fresh []*replacement) {
	var similar []int
	var ids []string
	for i, f := range found {
		if slices.Contains(fresh, f) && !f.isUnfinished() && f.unlisted == nil && !f.aside {
			similar, ids = append(similar, i), append(ids, f.ID)
		}
	}
	if len(similar) < 2 {
		return
	}
	text := changes[similar[0]].text + "; other files were changed by " + strings.Join(ids[1:], ", ")
	for _, i := range similar {
		changes[i].text = text
	}
}

func (f *replacement) isUnfinished() bool { return f.state != nil && !client.Terminal(f.state) }

func (f *replacement) deletes(name string) bool {
	return f.Changed != nil && f.Changed[name].IsZero()
}

func (f *replacement) change() change {
	c := change{key: fmt.Sprint("results of ", f.Job)}
	name, verb := f.names[0], "replaced"
	if at := slices.IndexFunc(f.names, func(name string) bool { return !f.deletes(name) }); at >= 0 {
		name = f.names[at]
	} else {
		verb = "deleted"
	}
	files := fmt.Sprintf("%q", name)
	if more := len(f.names) - 1; more > 0 {
		files += " and " + textfmt.Count(more, "more file")
	}
	switch {
	case f.isUnfinished():
		c.key = fmt.Sprint("waiting for ", f.Job)
		c.text = fmt.Sprintf("%s may replace %s, but this job only waits for it, and would get your older copy", f.ID, files)
	case f.unlisted != nil:
		c.text = fmt.Sprintf("%s may have replaced %s, and rc cannot check (%s)", f.ID, files, textfmt.Line(failure.Of(f.unlisted).Message.Text))
	case f.aside:
		c.text = fmt.Sprintf("%s %s %s, but its results are in %[1]s/, so this job would get your older copy", f.ID, verb, files)
	default:
		c.text = fmt.Sprintf("%s %s %s, and this job would get your older copy", f.ID, verb, files)
	}
	return c
}

// choicesFor returns the ways to give the job the newer files. A fetch overwrites the local
// version, which may be the only copy, so it is never the first choice without a backup.
func (r *Tracker) choicesFor(o client.SubmitOptions, u *upload, found []*replacement) []suggest.Step {
	var ids []string
	var fetches [][]string
	// --from may have to wait in the queue, so services, --no-wait and jobs in a hold cannot use it.
	inherits := r.hold == "" && r.Service == nil && !o.NoWait
	effect := "overwriting your older copy"
	for _, f := range found {
		ids = append(ids, f.ID)
		// --from adds and replaces files, but deletes none.
		inherits = inherits && f.remains && isSource(f.state) && !slices.ContainsFunc(f.names, f.deletes)
		switch {
		case f.isUnfinished():
			fetches = append(fetches, []string{"rc", "wait", "--fetch", f.ID})
		case f.aside || u.conflictsWith(f.earlierJob, f.names):
			fetches = append(fetches, []string{"rc", "fetch", f.ID, "--force"})
			effect = "overwriting your older copy and moving conflicting files to .rc/displaced"
		default:
			fetches = append(fetches, []string{"rc", "fetch", f.ID})
		}
	}
	jobs := strings.Join(ids, ", ")
	if slices.ContainsFunc(found, func(f *replacement) bool { return f.unlisted != nil }) {
		jobs += " once the host responds"
	}
	fetch := suggest.Sequence("Fetch "+jobs+", "+effect, fetches...)
	choices := []suggest.Step{suggest.Run("Back up your copy, then fetch "+jobs, r.backupCommand(u, found)...).And(fetch)}
	if r.again != nil && r.Files == "" { // a fetch would not change the rerun's files
		choices[0] = choices[0].And(suggest.RC("", "again", r.again.ID, "--mirror"))
	} else {
		choices = append(choices, fetch)
	}
	if r.again != nil { // its --from replaces the earlier values
		ids = slices.Concat(r.again.sources, ids)
	}
	_, tooMany := model.ParseSources(model.SourceIDs(slices.Concat(o.From, ids)))
	inherits = inherits && tooMany == nil
	if inherits {
		option := "--from " + textfmt.ShellWord(strings.Join(ids, ","))
		if r.Tool {
			option = strings.Join(ids, ", ") + ` to the "from" argument`
		}
		// The backup stays ahead of the plain fetch, because a program may run the first choice with a command.
		choices = slices.Insert(choices, 0, suggest.Advice(fmt.Sprintf("Use the results of %s, and keep your copy: add %s", jobs, option)))
	}
	return choices
}

// backupCommand returns a command that archives the outdated files where no job receives them. It
// appends to the archive, so that repeating it after the fetch loses nothing.
func (r *Tracker) backupCommand(u *upload, found []*replacement) []string {
	paths := map[string]bool{}
	for _, f := range found {
		for _, name := range f.names {
			paths[name] = true
		}
		for name := range f.Changed {
			if _, generated := u.generated[name]; generated {
				paths[name] = true
			}
		}
	}
	if len(paths) > maxBackupPaths {
		tops := map[string]bool{}
		for name := range paths {
			top, _, _ := strings.Cut(name, "/")
			tops[top] = true
		}
		paths = tops
	}
	word := pathArgument
	if r.UnknownDirectory {
		word = filepath.ToSlash
	}
	name := "before-" + found[len(found)-1].ID + ".tar"
	archive := u.dir + "." + name
	if mirror.Exists(u.dir) {
		archive = filepath.Join(u.dir, worktree.RecordDir, name)
	}
	words := []string{"tar", "-rf", word(archive)}
	if dir := word(u.dir); dir != "." {
		words = append(words, "-C", dir)
	}
	for _, name := range slices.Sorted(maps.Keys(paths)) {
		if strings.ContainsAny(name[:1], "-@") { // tar would not read it as a file
			name = "./" + name
		}
		words = append(words, name)
	}
	return words
}
