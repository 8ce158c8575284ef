package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/cmd/rc/internal/local/volumeentry"
	"rcd/internal/files/worktree"
	"rcd/internal/jobenv/packagelist"
	"rcd/internal/text/suggest"
	"rcd/model"
)

// CheckSync returns an error for a directory that --sync cannot copy.
func CheckSync(dir string) error {
	if dir == "" {
		return nil
	}
	info, err := os.Stat(dir)
	switch {
	case err != nil:
		return failure.NotFound("no such directory: " + dir)
	case !info.IsDir():
		return &failure.Usage{Text: fmt.Sprintf("--sync requires a directory, and %s is a file; copy it with rc cp", dir)}
	}
	return nil
}

// listProject lists a directory without the job's volumes.
func (r *Tracker) listProject(ctx context.Context, dir string) (*worktree.Tree, error) {
	return worktree.ListExcept(ctx, dir, nil, volumeentry.MountPoints(r.Volumes))
}

// ListFiles lists the files that a submission would upload. It returns nil if there is no --sync
// directory.
func (r *Tracker) ListFiles(o client.SubmitOptions) (*describe.FileList, error) {
	if r.Files == "" {
		return nil, nil
	}
	if err := r.checkVolumes(); err != nil {
		return nil, err
	}
	out := r.newOutgoing(o.From)
	out.Advisor = r.advisor(o)
	tree, err := r.listWithPackages(o, func() (tree *worktree.Tree, err error) {
		if !r.Mirror {
			return r.listProject(r.ctx, r.Files)
		}
		err = mirror.View(r.Files, func(record *mirror.Record) (err error) {
			tree, err = out.Select(r.ctx, record)
			return err
		})
		return tree, err
	})
	if err != nil {
		return nil, explainRefusal(err)
	}
	if len(tree.Unread) > 0 {
		return nil, tree.Unread[0]
	}
	r.adviseOnLinks(out.Advisor, tree)
	for _, note := range tree.Notes {
		r.warnOfFile(note)
	}
	for _, warning := range r.packages.Warnings {
		r.emit(Warning(warning))
	}
	list := &describe.FileList{Directory: tree.Dir, Files: []describe.ListedFile{}, Bytes: tree.Bytes, Ignored: int(tree.Ignored), Commit: tree.Commit, Modified: tree.Modified(r.ctx)}
	if r.LocalPackages {
		list.Packages = explainPackages(r.packages)
	}
	list.Left = mirror.LeftBehind(tree)
	list.Notes = slices.Concat(suggest.Texts(out.Notes), out.Warnings, out.Advisor.ForProject(tree, list.Left))
	for _, e := range tree.Entries {
		if !e.Mode.IsDir() && e.Path != packagelist.FileName {
			list.Files = append(list.Files, describe.ListedFile{Path: e.Path, Bytes: e.Size, Target: e.Target})
		}
	}
	slices.SortStableFunc(list.Files, func(a, b describe.ListedFile) int { return cmp.Compare(b.Bytes, a.Bytes) })
	return list, nil
}

// SendFiles waits until the job is assigned a host, and then copies the --sync directory to the
// job's working directory. The job starts once the copy is complete.
func (r *Tracker) SendFiles() error {
	for {
		if err := r.WaitInQueue(); err != nil || client.Terminal(r.Job) {
			return err
		}
		r.emit(Assigned{Job: r.Job})
		err := r.sync()
		if err == nil {
			return nil
		}
		if r.interrupted() {
			return r.stopExec("interrupted", failure.ExitInterrupted)
		}
		// If the host was lost, the job has either finished or been requeued.
		if view, viewErr := r.Client.JobView(r.ctx, r.Job.ID); viewErr == nil {
			r.Job = &view.Job
		}
		switch {
		case client.Terminal(r.Job):
			return nil
		case r.Job.State == model.JobQueued.String():
			r.emit(Requeued{JobID: r.Job.ID, Err: err})
			continue
		}
		r.emit(CopyFailed{Dir: r.Files, Err: err})
		return r.stopExec("the job has not started", failure.CodeOf(err))
	}
}

// sync makes one attempt to copy the directory, and then tells the cluster that the job can start.
func (r *Tracker) sync() error {
	o := client.CopyOptions{JobID: r.Job.ID, Submitter: r.Submitter, Push: true, From: r.Files}
	o.Sync, o.Progress, o.Note = true, r.Progress, func(line string) { r.emit(CopyNote{Text: line}) }
	o.MountPoints = volumeentry.MountPoints(r.Volumes)
	begun := time.Now()
	_, result, err := r.Client.Copy(r.ctx, o)
	if err == nil && result.Unread > 0 {
		err = errors.New("some files could not be read; exclude them in .rcignore")
	}
	if err != nil {
		return err
	}
	job, err := r.Client.FilesReady(r.ctx, r.Job.ID, r.Submitter)
	if err != nil {
		return err
	}
	r.Job = job
	r.emit(Copied{Dir: r.Files, Result: result, Took: time.Since(begun)})
	return nil
}
