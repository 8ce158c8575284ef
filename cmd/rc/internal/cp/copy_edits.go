package cp

import (
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	jobs "rcd/cmd/rc/internal/job"
	"rcd/filecopy"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/resultfs"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

// A job's directory contains the files that were uploaded with it. This file prevents a copy back
// into the project from reverting edits that the user has made since.

// maxProtectedNames limits how many protected files a note lists.
const maxProtectedNames = 20

// KeepingEdits wraps run so that a download into the job's original project directory does not
// overwrite local edits with the submitted versions. It lists the protected files in a note.
func (c Copier) KeepingEdits(run CopyFunc) CopyFunc {
	return func(ctx context.Context, o client.CopyOptions) (string, filecopy.Result, error) {
		downloadsToDisk := !o.Push && o.Out == nil
		fromOneJob := o.JobID != "" && !describe.IsArrayID(o.JobID)
		if !downloadsToDisk || !fromOneJob || IsSyncPath(o.From) || !exists(o.To) {
			return run(ctx, o)
		}
		job, err := c.SubmittedAs(ctx, o.JobID)
		if err != nil {
			return "", filecopy.Result{}, err
		}
		if !returnsToOrigin(job, o) {
			return run(ctx, o)
		}
		edits := &editGuard{job: job, submitted: sync.OnceValue(func() map[submittedFile]bool { return c.submittedFiles(ctx, job, o.Submitter) })}
		edits.pushed = jobs.ReadPushLog(job)
		o.Guard = edits
		id, result, err := keepingRules(run, jobs.SyncedDir(job))(ctx, o)
		if note := edits.note(); note != "" {
			o.Note(note)
		}
		return id, result, err
	}
}

// returnsToOrigin reports whether a download could overwrite the user's original files. That is the
// case if the destination is the submitted directory, or a subdirectory along a source's path.
// Other subdirectories hold only copies, such as downloads from an earlier job.
func returnsToOrigin(job *wire.Job, o client.CopyOptions) bool {
	top := jobs.SyncedDir(job)
	destination, err := os.Stat(o.To)
	if top == "" || err != nil {
		return false
	}
	isDestination := func(dir string) bool {
		info, err := os.Stat(filepath.Join(top, filepath.FromSlash(dir)))
		return err == nil && os.SameFile(info, destination)
	}
	names, _ := storedNames(job, o)
	for _, name := range names {
		for dir := path.Clean(name); filepath.IsLocal(dir) && dir != "."; dir = path.Dir(dir) {
			if isDestination(dir) {
				return destination.IsDir()
			}
		}
	}
	return isDestination(".")
}

// submittedFile identifies an uploaded file or link regardless of its directory. Hosts preserve
// modification times, so a file that the job has rewritten no longer matches.
type submittedFile struct {
	name, target   string
	size, modified int64 // 0 for a link
}

// submittedFiles returns the files that were uploaded with a job, or nil if they are unavailable.
func (c Copier) submittedFiles(ctx context.Context, job *wire.Job, submitter string) map[submittedFile]bool {
	if job.Bundle == nil {
		return nil
	}
	owner, err := c.Config.NewClient(client.Options{Submitter: submitter})
	if err != nil {
		return nil
	}
	defer owner.Close()
	fetch := func(ctx context.Context, sum string) ([]byte, error) { return owner.BundleObject(ctx, job.ID, sum) }
	tree, err := resultfs.Open(ctx, []resultfs.Source{{Bundle: job.Bundle.ID, Fetch: fetch}})
	if err != nil {
		return nil
	}
	files := map[submittedFile]bool{}
	for e := range tree.List(".") {
		name := path.Base(string(e.Path))
		switch e.Type {
		case bundle.Link:
			files[submittedFile{name: name, target: string(e.Target)}] = true
		case bundle.File:
			files[submittedFile{name: name, size: e.Size, modified: e.Modified}] = true
			// Some file systems store only whole seconds.
			whole := time.Unix(0, e.Modified).Truncate(time.Second)
			files[submittedFile{name: name, size: e.Size, modified: whole.UnixNano()}] = true
		}
	}
	return files
}

// editGuard is the filecopy.Guard of KeepingEdits.
type editGuard struct {
	job       *wire.Job
	submitted func() map[submittedFile]bool
	pushed    map[string]bool // see jobs.ReadPushLog

	mu        sync.Mutex // guards protected
	protected []string
}

// Protects reports whether an incoming file is a version that the user uploaded. It relies on
// Unchanged only if the upload's file list is unavailable, because that flag includes checkpoints
// from which the job started and excludes scripts after a chmod.
func (g *editGuard) Protects(a filecopy.Arrival) bool {
	files := g.submitted()
	switch {
	// Pushed files are matched by name and size only, because the host sets their modification
	// time.
	case g.pushed[jobs.PushLogLine(a.Name, a.Size)]:
		return true
	case files == nil:
		predatesJob := a.Target == "" && a.Modified.Before(g.job.SubmittedAt)
		return a.Unchanged || predatesJob
	case a.Target != "":
		return files[submittedFile{name: a.Name, target: a.Target}]
	}
	return files[submittedFile{name: a.Name, size: a.Size, modified: a.Modified.UnixNano()}]
}

// Kept records a file that was not overwritten, so that note can list it.
func (g *editGuard) Kept(path string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.protected = append(g.protected, textfmt.ShellWord(path))
}

// note returns a line that names the protected files, or "".
func (g *editGuard) note() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.protected) == 0 {
		return ""
	}
	return fmt.Sprintf("kept your %s, because %s has only the submitted version; to replace a file, name it as the source", listProtected(g.protected), g.job.ID)
}

// listProtected sorts the names of protected files and joins the first few.
func listProtected(protected []string) string {
	slices.Sort(protected)
	names := strings.Join(protected[:min(len(protected), maxProtectedNames)], ", ")
	if more := len(protected) - maxProtectedNames; more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	return names
}
