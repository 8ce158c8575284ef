package job

import (
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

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
	names, verb, effect := f.names, "deleted", "get your older copy"
	if replaced := slices.DeleteFunc(slices.Clone(f.names), f.deletes); len(replaced) > 0 {
		names, verb = replaced, "replaced"
	} else if len(f.added) > 0 {
		names, verb, effect = f.added, "wrote", "not see that"
	}
	files := fmt.Sprintf("%q", names[0])
	if more := len(names) - 1; more > 0 {
		files += " and " + textfmt.Count(more, "more file")
	}
	switch {
	case f.isUnfinished():
		c.key = fmt.Sprint("waiting for ", f.Job)
		c.text = fmt.Sprintf("%s may replace %s, but this job only waits for it, and would get your older copy", f.ID, files)
	case f.unlisted != nil:
		c.text = fmt.Sprintf("%s may have replaced %s, and rc cannot check (%s)", f.ID, files, textfmt.Line(failure.Of(f.unlisted).Message.Text))
	case f.aside:
		c.text = fmt.Sprintf("%s %s %s, but its results are in %[1]s/, so this job would %[4]s", f.ID, verb, files, effect)
	default:
		c.text = fmt.Sprintf("%s %s %s, and this job would %s", f.ID, verb, files, effect)
	}
	return c
}

// choicesFor returns the ways to give the job the newer files. It offers --from only if a fetch cannot
// end the refusal now, because --from also gives the job the other files of those runs.
func (r *Tracker) choicesFor(o client.SubmitOptions, u *upload, found []*replacement) []suggest.Step {
	var ids []string
	var fetches [][]string
	for _, f := range found {
		if f.isUnfinished() {
			fetches = append(fetches, []string{"rc", "wait", f.ID})
		}
		ids = append(ids, f.ID)
	}
	ids = append(ids, r.heirsOf(u, ids)...)
	fetches = append(fetches, slices.Concat([]string{"rc", "fetch"}, ids, []string{"--backup"}))
	when := ""
	if slices.ContainsFunc(found, func(f *replacement) bool { return f.unlisted != nil }) {
		when = " once the host responds"
	}
	fetch := suggest.Sequence("Fetch the results"+when+", and keep what that replaces in .rc/displaced", fetches...)
	switch from := r.inheritStep(o, u, found); {
	case u.tree == nil: // a fetch would not change the rerun's files
		return append(from, fetch.And(suggest.RC("", "again", r.again.ID, "--mirror")))
	case from != nil && r.sizeLimit() > 0 && u.sizeAfterFetch(found) > r.sizeLimit():
		return from
	case slices.ContainsFunc(found, (*replacement).isUnfinished):
		return append(from, fetch)
	}
	return []suggest.Step{fetch}
}

// inheritStep returns the advice to add --from, or nil if that would not work.
func (r *Tracker) inheritStep(o client.SubmitOptions, u *upload, found []*replacement) []suggest.Step {
	// --from may have to wait in the queue, so services, --no-wait and jobs in a hold cannot use it.
	if r.hold != "" || r.Service != nil || o.NoWait {
		return nil
	}
	var ids, sources, failed []string
	if r.again != nil { // its --from replaces the earlier values
		sources = slices.Clone(r.again.sources)
	}
	for _, f := range found {
		missesDeletion := u.tree == nil && slices.ContainsFunc(f.names, f.deletes) // --from deletes nothing
		if !f.remains || f.state.NoResults || missesDeletion {
			return nil
		}
		if !f.isUnfinished() && f.state.State != model.JobSucceeded.String() {
			failed = append(failed, f.ID)
		}
		ids = append(ids, f.ID)
		if !u.hasRivalModel(f.earlierJob) {
			sources = append(sources, f.ID)
			continue
		}
		for _, name := range slices.Concat(f.names, f.added) { // its other files would replace newer ones
			if dir := path.Dir(name); !exists(filepath.Join(u.dir, dir)) {
				name = dir
			}
			sources = append(sources, f.ID+":"+name)
		}
	}
	sources = slices.Compact(sources)
	_, paths, invalid := model.ParseSourcePaths(slices.Concat(o.From, sources))
	if invalid != nil || len(paths) > model.MaxSourcePaths || strings.Contains(strings.Join(sources, ""), ",") {
		return nil
	}
	option := "--from " + textfmt.ShellWord(strings.Join(sources, ","))
	if failed != nil {
		option += " --after-any " + strings.Join(failed, ",")
	}
	if r.Tool {
		option = strings.Join(sources, ", ") + ` to the "from" argument`
		if failed != nil {
			option += ", and " + strings.Join(failed, ", ") + ` to "after_any"`
		}
	}
	return suggest.AdviceList(fmt.Sprintf("Use the results of %s, and keep your copy: add %s", strings.Join(ids, ", "), option))
}
