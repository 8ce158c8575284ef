package mcp

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/fetch"
	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/project"
	"rcd/filecopy"
	"rcd/internal/text/suggest"
	"rcd/wire"
)

// FetchArgs are the arguments of the tool fetch.
type FetchArgs struct {
	Job    string   `json:"job" jsonschema:"ID of your job or array."`
	Paths  []string `json:"paths,omitempty" jsonschema:"Files or directories to download, such as out. Default: the job's results paths, or everything it wrote."`
	Saved  bool     `json:"saved,omitempty" jsonschema:"Use the last rc save."`
	Force  bool     `json:"force,omitempty" jsonschema:"With mirror: set conflicting local files aside."`
	Backup bool     `json:"backup,omitempty" jsonschema:"Keep replaced files in .rc/displaced."`
	Dir    string   `json:"dir,omitempty" jsonschema:"Absolute path of your working directory. Arrays, and jobs not synced from this machine, are downloaded to dir/ID."`
	WaitArgs
}

// FetchOption is the argument fetch of the tools that submit.
type FetchOption struct {
	Fetch  *bool `json:"fetch,omitempty" jsonschema:"If the job finishes during this call, download its results to the sync directory."`
	Mirror *bool `json:"mirror,omitempty" jsonschema:"Run at the same path as sync, include previously fetched files, and fetch results."`
}

// checkFiles returns an error for a mirror without a directory.
func (o FetchOption) checkFiles(sync string) error {
	if o.Mirror != nil && *o.Mirror && sync == "" {
		return &failure.Usage{Text: "mirror needs sync; add the absolute path of your project"}
	}
	return checkSync(sync)
}

// fetchAfterEnd is the wait for the fetch of run and again, which follows that for the job. Together they
// stay below the time limit of most clients.
const fetchAfterEnd = 15

// download is a fetch in the background. It does not depend on the call, because a large one takes longer than
// clients wait.
type download struct {
	progress atomic.Pointer[filecopy.Progress]
	notes    notes
	done     chan struct{} // closed after report and err were set
	report   *fetch.Report
	err      error
}

// Fetch brings the results of a job or an array to this machine, and waits for that for some time.
func (t *Tools) Fetch(ctx context.Context, in FetchArgs, progress func(string)) (*Answer, error) {
	return t.fetch(ctx, in, 0, progress)
}

// fetch is Fetch with fetch.Options.Limit. A repeated call waits for the same download.
func (t *Tools) fetch(ctx context.Context, in FetchArgs, limit int64, progress func(string)) (*Answer, error) {
	here, err := t.fetchDirectory(ctx, in)
	if err != nil {
		return nil, err
	}
	timeout := time.NewTimer(in.duration())
	defer timeout.Stop()
	in.Wait = 0
	arguments, err := json.Marshal(in)
	if err != nil {
		return nil, err
	}
	d := t.startDownload(string(arguments), in.Job, fetch.Options{Paths: in.Paths, Saved: in.Saved, Force: in.Force, Backup: in.Backup, Limit: limit, Here: here})
	pace := time.NewTicker(time.Second)
	defer pace.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-pace.C:
			progress(d.state(in.Job))
		case <-timeout.C:
			return &Answer{Job: in.Job, Message: d.state(in.Job) + ". Not finished yet. Wait for it: fetch " + string(arguments)}, nil
		case <-d.done:
			t.mu.Lock()
			if t.downloads[string(arguments)] == d {
				delete(t.downloads, string(arguments))
			}
			t.mu.Unlock()
			return d.answer()
		}
	}
}

// fetchDirectory returns fetch.Options.Here. That is never the directory of this server, which the agent does not know.
func (t *Tools) fetchDirectory(ctx context.Context, in FetchArgs) (string, error) {
	if in.Dir != "" && !filepath.IsAbs(in.Dir) {
		return "", &failure.Usage{Text: fmt.Sprintf("dir: %q is relative, and this server does not know your working directory; use an absolute path", in.Dir)}
	}
	j, err := t.cluster(nil).JobOrMember(ctx, in.Job)
	if err != nil {
		return "", err
	}
	if here := cmp.Or(in.Dir, job.PlaceOf(j).Dir); here != "" {
		return here, nil
	}
	return "", failure.Misuse(suggest.Textf("%s was not submitted with sync from this machine", in.Job).
		With(callStep("Specify where to create "+in.Job+"/", "fetch", "job", in.Job, "dir", "/"+blank)))
}

// startDownload returns the download of a call, which it starts unless an earlier call has.
func (t *Tools) startDownload(arguments, id string, o fetch.Options) *download {
	t.mu.Lock()
	defer t.mu.Unlock()
	if d := t.downloads[arguments]; d != nil {
		return d
	}
	d := &download{done: make(chan struct{})}
	t.downloads[arguments] = d
	o.Progress = func(p filecopy.Progress) { d.progress.Store(&p) }
	o.Note = func(line string) { d.notes.record(job.CopyNote{Text: line}) }
	t.work.Go(func() {
		defer close(d.done)
		d.report, d.err = fetch.Run(t.ctx, t.cluster(nil), id, o)
	})
	return d
}

func (d *download) state(id string) string {
	text := "fetching the results of " + id
	if p := d.progress.Load(); p != nil && p.Total > 0 {
		text += fmt.Sprintf(": %s of %s", human.BytesText(p.Done), human.BytesText(p.Total))
	}
	return text
}

// answer describes a download that has ended. After an error, that includes the files that have arrived.
func (d *download) answer() (*Answer, error) {
	r := d.report
	if r == nil {
		return nil, d.err
	}
	text := human.Clean(r.Summary())
	if r.Directory != "" {
		text += ". The results are in " + localpath.Quoted(r.Directory)
	}
	var warnings []suggest.Message
	for _, m := range slices.Concat(r.Warnings, r.Notes()) {
		warnings = append(warnings, m.Within("Warning: ", ""))
	}
	warnings = append(warnings, d.notes.allWarnings()...)
	if d.err != nil {
		failed := failure.Message(d.err).Within("not all results were fetched: ", "; "+text)
		return nil, suggest.Join(". ", append([]suggest.Message{failed}, warnings...)...).Err()
	}
	return &Answer{Job: r.ID, Message: text + newLines(warnings...)}, nil
}

// fetchesAgain reports whether the tool again fetches. Without the argument, the defaults of the project decide.
func (t *Tools) fetchesAgain(in AgainArgs, earlier *wire.Job, mirrors bool) bool {
	if in.Fetch != nil {
		return *in.Fetch
	}
	dir := cmp.Or(in.Sync, job.PlaceOf(earlier).Dir)
	defaults := project.Request{Dir: dir, Tool: true, Options: project.Options{Sync: dir}}
	_, _, _ = defaults.Apply(t.conf) // the tool run reports what is wrong with the file
	impliedByMirror := mirrors && !defaults.Declines("fetch")
	return defaults.Fetch || impliedByMirror
}

// addFetch adds the fetch of a job or an array to the answer of its submit. A failure does not hide the result of the job.
func (t *Tools) addFetch(ctx context.Context, a *Answer, progress func(string)) {
	if !a.Ended {
		a.Message += "\nNothing has been fetched yet. When it finishes: " + next("fetch", "job", a.Job)
		return
	}
	switch fetched, err := t.fetch(ctx, FetchArgs{Job: a.Job, WaitArgs: WaitArgs{Wait: fetchAfterEnd}}, fetch.AutomaticLimit, progress); {
	case files.IsNotStarted(err):
	case err != nil:
		a.Message += "\nWarning: fetch: " + advice(err)
	default:
		a.Message += "\n" + fetched.Message
	}
}
