package job

import (
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/internal/files/worktree"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// A job can run long after its submission, so a file that the user edited in between is older than
// the results built from its previous version. A job that inherits those results would not rebuild
// them. For results that have been fetched, mirror.Record.Outdate prevents that.

var buildTools = []string{"cmake", "gmake", "make", "ninja", "snakemake"}

// dateEdits makes the files that were edited after the submission of a source job newer than that
// job's results. If the job has not finished, no such time is known, so it records a change for
// edits that a build depends on.
func (r *Tracker) dateEdits(o client.SubmitOptions, u *upload, tree *worktree.Tree) error {
	ctx, cancel := r.queueContext()
	defer cancel()
	for _, id := range model.SourceIDs(r.sources(o)) {
		if describe.IsArrayID(id) {
			continue
		}
		state, err := r.Client.Job(ctx, id)
		if err != nil && failure.CodeOf(err) != failure.ExitNotFound { // the submission reports an unknown job
			return err
		}
		if err != nil {
			continue
		}
		j := earlierJobOf(state)
		edited := u.editedSince(j, tree)
		switch {
		case edited == nil:
		case client.Terminal(state):
			built := r.lastWrite(ctx, j)
			for _, e := range edited {
				e.NotBefore = max(e.NotBefore, mirror.After(built.UnixNano()))
			}
		default:
			r.checkBuildInputs(o, state, tree.Dir, edited)
		}
	}
	return nil
}

// editedSince returns the user's files that differ from those of an unfetched job of this project.
func (u *upload) editedSince(j *earlierJob, tree *worktree.Tree) (edited []*worktree.Entry) {
	fetched := u.record != nil && u.record.Jobs[j.Job].Tried
	if j.Dir != u.dir || fetched {
		return nil
	}
	for i := range tree.Entries {
		e := &tree.Entries[i]
		file, found := u.generated[e.Path]
		if e.Mode.IsRegular() && (!found || file.Own) && !u.sentTo(j, e.Path) {
			edited = append(edited, e)
		}
	}
	return edited
}

// lastWrite returns the time of a finished job's newest result, by its host's clock if possible.
func (r *Tracker) lastWrite(ctx context.Context, j *earlierJob) time.Time {
	last := j.state.SubmittedAt
	if j.state.FinishedAt != nil {
		last = *j.state.FinishedAt
	}
	if err := r.listChanges(ctx, j); err != nil {
		r.emit(Warning{Text: fmt.Sprintf("assuming that the host of %s has an accurate clock: %s", j.ID, failure.Of(err).Message.Text)})
	}
	limit := last.Add(mirror.MaxAhead)
	for _, modified := range j.Changed {
		if modified.After(last) && modified.Before(limit) {
			last = modified
		}
	}
	return last
}

// checkBuildInputs records a change if a tool that compares modification times depends on one of
// the files that were edited after the submission of an unfinished job.
func (r *Tracker) checkBuildInputs(o client.SubmitOptions, source *wire.Job, dir string, edited []*worktree.Entry) {
	words := slices.Concat(commandWords(source.Command, source.Env), commandWords(o.Command, o.Env))
	for _, word := range words { // visits only the words of the commands
		if path.Ext(word) == ".sh" {
			script, _ := os.ReadFile(filepath.Join(dir, o.Cwd, word)) // it may exist only on the host
			words = append(words, strings.Fields(regexp.MustCompile(`#.*`).ReplaceAllString(string(script), ""))...)
		}
	}
	builds := slices.ContainsFunc(words, func(word string) bool { return slices.Contains(buildTools, path.Base(word)) })
	for _, e := range edited {
		if builds || mirror.IsNativeSource(e.Path) {
			r.addChanges([]change{{
				key:     fmt.Sprint("edits during ", mirror.JobOf(source)),
				text:    fmt.Sprintf("you changed %q after submitting %s, whose results will look newer, so a tool such as make would not rebuild them", e.Path, source.ID),
				choices: []suggest.Step{suggest.RC("Wait for "+source.ID+", then submit again", "wait", source.ID)},
			}})
			return
		}
	}
}
