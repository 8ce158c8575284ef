package job

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/joboption"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/stored"
	"rcd/internal/net/overload"
	"rcd/internal/text/slashpath"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// SourceIDs parses comma-separated ID or ID:PATH values for SubmitOptions.From. An empty value is
// an error, because it usually comes from a failed submission in a script.
func SourceIDs(flag string, values []string) ([]string, error) {
	ids := splitIDs(values)
	if _, err := model.ParseSources(model.SourceIDs(ids)); err != nil {
		return nil, &failure.Usage{Text: flag + ": " + err.Error()}
	}
	for i, source := range ids {
		if id, typed, narrowed := strings.Cut(source, ":"); narrowed {
			paths, err := joboption.ResultPaths(flag, []string{typed})
			if err != nil {
				return nil, err
			}
			ids[i] = id + ":" + paths[0]
		}
	}
	return ids, nil
}

// Replacement parses a list flag for AgainOptions. It returns nil if the flag was not given, and a
// pointer to an empty list if its only value is "".
func Replacement(flag string, values []string, parse func(string, []string) ([]string, error)) (*[]string, error) {
	if values == nil {
		return nil, nil
	}
	if slices.Equal(values, []string{""}) {
		return new([]string), nil
	}
	parsed, err := parse(flag, values)
	return &parsed, err
}

// hasSources reports whether a job starts with the results of others.
func hasSources(o client.SubmitOptions) bool { return len(o.From) > 0 || o.Resume != "" }

// usesResults reports whether a job stores or inherits results, and so needs a job directory even
// without uploaded files.
func usesResults(o client.SubmitOptions) bool { return len(o.Results) > 0 || hasSources(o) }

// checkResultsCwd returns an error if a job cannot start in its working directory, and warns if what it writes
// there would not be among its results.
func (r *Tracker) checkResultsCwd(o client.SubmitOptions) error {
	if o.Cwd == "" || !usesResults(o) || r.warnedOfResults {
		return nil
	}
	r.warnedOfResults = true
	if OutsideFiles(o.Cwd) {
		r.warnedOfCwd = true
		r.emit(Warning{Text: fmt.Sprintf("the job starts in %s, but results must be in the job's own directory; to start there, remove the working directory or give a relative one", o.Cwd)})
		return nil
	}
	if r.Files == "" && r.again == nil && !hasSources(o) {
		return &failure.Usage{Text: fmt.Sprintf("the job starts in an empty directory, which has no %q; send your project with rc init or --sync, or remove --cwd", o.Cwd)}
	}
	overlaps := func(p string) bool { return slashpath.WithinRelative(p, o.Cwd) || slashpath.WithinRelative(o.Cwd, p) }
	if len(o.Results) == 0 || o.Cwd == r.Here || slices.ContainsFunc(o.Results, overlaps) {
		return nil
	}
	begin := "to the job's top-level directory"
	if r.Here != "" {
		begin = "to the current directory"
	}
	cwd, result := r.asTyped(o.Cwd), r.asTyped(o.Results[0])
	r.emit(Warning{Text: fmt.Sprintf("the job starts in %q, but --results paths are relative %s; for %q in the working directory, write %q",
		cwd, begin, result, path.Join(cwd, result))})
	return nil
}

// asTyped makes a project path relative to the user's current directory.
func (r *Tracker) asTyped(name string) string {
	if typed, err := filepath.Rel(r.Here, name); err == nil && r.Here != "" {
		return filepath.ToSlash(typed)
	}
	return name
}

// Noted is an informational event about a job's input files or results.
type Noted struct {
	JobID, Text string
	Steps       []suggest.Step
}

func (e Noted) String() string { return e.Message().String() }

// Message returns the event with its steps.
func (e Noted) Message() suggest.Message {
	return suggest.Textf("note for job %s: %s", e.JobID, e.Text).With(e.Steps...)
}

// noteReporter reports each note once. It is safe for concurrent use.
type noteReporter struct {
	seen sync.Map // keyed by job ID and message; messages include the attempt number
}

func (t *noteReporter) update(emit func(Event), job *wire.Job) {
	for _, note := range describe.Notes(job) {
		if _, seen := t.seen.LoadOrStore([2]string{job.ID, note.Message}, true); !seen {
			emit(Noted{JobID: job.ID, Text: note.Message})
		}
	}
	if size := describe.CarriedRest(job); size != "" {
		text := fmt.Sprintf("the files that attempt %d wrote outside of --results are also carried over", job.EarlierAttempts[len(job.EarlierAttempts)-1].Number)
		if _, seen := t.seen.LoadOrStore([2]string{job.ID, text}, true); !seen {
			emit(Noted{JobID: job.ID, Text: text + ": " + size})
		}
	}
}

// ReportNotes emits a Noted event for each of the job's current notes.
func (c Cluster) ReportNotes(job *wire.Job) { new(noteReporter).update(c.emit, job) }

// ResultsAvailable reports where a finished job's results are stored, and how to fetch them.
type ResultsAvailable struct{ Job *wire.Job }

func (e ResultsAvailable) String() string { return e.Message().String() }

// Message returns the event with its steps.
func (e ResultsAvailable) Message() suggest.Message {
	return suggest.Textf("job %s: %s", e.Job.ID, describe.ResultsAtEnd(e.Job)).With(resultSteps(e.Job.ID)...)
}

// ArrayResultsAvailable reports that an array submitted with --results has results to fetch.
type ArrayResultsAvailable struct{ ID string }

func (e ArrayResultsAvailable) String() string { return e.Message().String() }

// Message returns the event with its steps.
func (e ArrayResultsAvailable) Message() suggest.Message {
	return suggest.Textf("the jobs of array %s have results", e.ID).With(resultSteps(e.ID)...)
}

// resultSteps returns the steps that download and list the results of a job or an array.
func resultSteps(id string) []suggest.Step {
	return []suggest.Step{suggest.RC("Fetch", "fetch", id), suggest.RC("List", "files", id)}
}

// uploadWait is how long rc waits for a finished job's results to be stored. It is enough for small
// results and for most failures to appear. The upload continues if rc exits.
const uploadWait = 2 * time.Second

// awaitUpload waits briefly for a finished job's results to reach the controllers, and returns the
// job's last known state.
func (c Cluster) awaitUpload(ctx context.Context, job *wire.Job) *wire.Job {
	if !describe.StoresAtEnd(job) || !job.Work.Uploading || job.FinishedAt == nil {
		return job
	}
	ctx, cancel := context.WithTimeout(ctx, min(job.FinishedAt.Add(uploadWait).Sub(c.Now()), uploadWait))
	defer cancel()
	// On an error or timeout, the caller simply reports that the upload is still in progress.
	_, _ = c.Client.Watch(ctx, job.ID, func(view *wire.JobView) bool {
		job = &view.Job
		return job.Work == nil || !job.Work.Uploading
	})
	return job
}

// ReportResults reports whether a finished job's --results were stored, after waiting briefly for
// the upload. It also reports protected results, even without --results. It returns the job's last
// known state.
func (c Cluster) ReportResults(ctx context.Context, job *wire.Job) *wire.Job {
	switch job = c.awaitUpload(ctx, job); {
	case !describe.StoresAtEnd(job):
	case describe.NothingToFetch(job):
		c.emit(Warning{Text: fmt.Sprintf("job %s: %s", job.ID, describe.ResultsAtEnd(job))})
	case job.Work.Unsaved != "" && !job.Work.Served:
		c.emit(Warning{Text: ResultsAvailable{Job: job}.String()})
	default:
		c.emit(ResultsAvailable{Job: job})
		c.warnOfPaths(ctx, job)
	}
	if text := describe.RestText(job); text != "" && describe.StoresAtEnd(job) && !job.Work.Uploading {
		c.emit(Noted{JobID: job.ID, Text: "outside of --results: " + text})
	}
	c.adviseOnUnsaved(ctx, job)
	return job
}

// maxChecked is the largest number of stored files for which warnOfPaths downloads the listing.
const maxChecked = 1000

// warnOfPaths warns about --results paths that a successful job never wrote, and about links whose
// targets were not stored. It stays silent if the listing is slow or unavailable.
func (c Cluster) warnOfPaths(ctx context.Context, job *wire.Job) {
	if s := job.Work.Stored; s == nil || !s.Complete || s.Files > maxChecked || slices.Contains(job.Results, ".") {
		return
	}
	ctx, cancel := overload.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	owner, err := c.Config.NewClient(client.Options{Submitter: c.Config.Submitter})
	if err != nil {
		return
	}
	defer owner.Close()
	results, err := stored.Open(ctx, owner, job.ID)
	if err != nil {
		return
	}
	for _, name := range job.Results {
		if target, err := results.ReadLink(name); err == nil {
			if _, err := results.Stat(name); err != nil {
				c.emit(Warning{Text: fmt.Sprintf("job %s: %q is a link to %.100q, and only the link is stored; its target is only on the host, so name that in --results next time", job.ID, name, target)})
			}
		} else if _, err := results.Stat(name); errors.Is(err, fs.ErrNotExist) && job.State == model.JobSucceeded.String() {
			c.emit(Warning{Text: fmt.Sprintf("job %s wrote no file at the --results path %q", job.ID, name)})
		}
	}
}

// ArrayNote is an informational event that summarizes the notes or results of array members.
type ArrayNote struct{ Text string }

func (e ArrayNote) String() string { return e.Text }

// ReportArray loads an array's members with membersWithFiles, passes them to ReportMembers, and
// returns them.
func (c Cluster) ReportArray(ctx context.Context, a *wire.Array) *wire.ArrayMembers {
	list := c.membersWithFiles(ctx, a)
	c.ReportMembers(ctx, list)
	return list
}

// membersWithFiles returns the members of an array. The list is empty if they have no directories, or cannot be read.
func (c Cluster) membersWithFiles(ctx context.Context, a *wire.Array) *wire.ArrayMembers {
	if member := c.firstMember(ctx, a); member != nil && describe.HasDirectory(member) {
		if list, err := c.Client.ArrayMembers(ctx, a.ID, client.MembersOptions{}); err == nil {
			return list
		}
	}
	return &wire.ArrayMembers{Array: *a}
}

// ReportMembers emits the array members' notes. If the array has finished, it also explains how to
// fetch the results.
func (c Cluster) ReportMembers(ctx context.Context, list *wire.ArrayMembers) {
	for _, line := range describe.ArrayNotes(list) {
		c.emit(ArrayNote{Text: line})
	}
	ran := func(m wire.ArrayMember) bool { return m.Work != nil && len(m.Work.Hosts) > 0 }
	if !list.Array.Ended() || !slices.ContainsFunc(list.Members, ran) {
		return
	}
	member := c.firstMember(ctx, &list.Array)
	if member == nil || len(member.Results) == 0 {
		return
	}
	if text := describe.UnsavedMembers(list); text != "" {
		c.emit(Warning{Text: text})
	}
	for _, text := range []string{describe.ServedMembers(list), describe.RestOfMembers(list)} {
		if text != "" {
			c.emit(ArrayNote{Text: text})
		}
	}
	empty := func(m wire.ArrayMember) bool { return ran(m) && describe.NothingToFetch(&wire.Job{Work: m.Work}) }
	if !slices.ContainsFunc(list.Members, func(m wire.ArrayMember) bool { return ran(m) && !empty(m) }) {
		c.emit(Warning{Text: fmt.Sprintf("no job of array %s has results in %s", list.Array.ID, human.WholeCommand(member.Results))})
		return
	}
	c.emit(ArrayResultsAvailable{ID: list.Array.ID})
}

// firstMember returns one member of an array, or nil after an error or a short timeout. The lookup
// is best effort, so the exit code must not depend on it.
func (c Cluster) firstMember(ctx context.Context, a *wire.Array) *wire.Job {
	ctx, cancel := overload.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	members, err := c.Client.Jobs(ctx, client.JobsOptions{Array: a.ID, Limit: 1})
	if err != nil || len(members) == 0 {
		return nil
	}
	return &members[0]
}

// Saving is emitted periodically while rc save is in progress.
type Saving struct {
	JobID string
	For   time.Duration
}

func (e Saving) String() string {
	return fmt.Sprintf("still storing the results of job %s, after %s", e.JobID, human.Duration(e.For))
}

// Saved reports that rc save has stored a running job's results.
type Saved struct {
	JobID  string
	Stored wire.StoredResults
}

func (e Saved) String() string {
	rest := ""
	if e.Stored.RestFiles > 0 {
		rest = "; outside of --results, and not saved: " + describe.Size(e.Stored.RestFiles, e.Stored.RestBytes)
	} else if e.Stored.RestUnsaved != "" {
		rest = "; the files outside of --results are not saved"
	}
	if e.Stored.RestUnsaved != "" {
		rest += ", because " + model.ParseUnsaved(e.Stored.RestUnsaved).Text()
	}
	if e.Stored.Files == 0 {
		return fmt.Sprintf("job %s has no results yet, so nothing was stored", e.JobID) + rest
	}
	return fmt.Sprintf("stored the results of job %s: %s", e.JobID, describe.StoredSize(&e.Stored)) + rest
}

// Save stores the results of the job that the client's token belongs to, and returns that job's ID.
// While it waits, it emits Saving at the given interval.
func (c Cluster) Save(ctx context.Context, every time.Duration) (string, wire.StoredResults, error) {
	who, err := c.Client.Whoami(ctx)
	if err != nil {
		return "", wire.StoredResults{}, err
	}
	stop := c.reportSaving(who.Job, every)
	stored, err := c.Client.SaveResults(ctx, who.Job)
	stop()
	if err == nil {
		c.warnOfUnsavedVolumes(ctx, who.Job)
		c.emit(Saved{JobID: who.Job, Stored: stored})
	}
	return who.Job, stored, err
}

func (c Cluster) reportSaving(id string, every time.Duration) (stop func()) {
	begun, done := time.Now(), make(chan struct{})
	var work sync.WaitGroup
	work.Go(func() {
		for ticks := time.Tick(every); ; {
			select {
			case now := <-ticks:
				c.emit(Saving{JobID: id, For: now.Sub(begun)})
			case <-done:
				return
			}
		}
	})
	return func() {
		close(done)
		work.Wait()
	}
}
