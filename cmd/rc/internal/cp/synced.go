package cp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/job"
	"rcd/filecopy"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/unpack"
	"rcd/internal/files/gitdir"
	"rcd/internal/text/suggest"
)

// Copier copies files through a cluster.
type Copier struct {
	job.Cluster
	Downloads *Downloads // for SendReceipts; if nil, no copy counts as a fetch
	// Advise receives the notes that have next steps. If it is nil, the copy's Note receives them as text.
	Advise func(suggest.Message)
}

// SyncPath is the special PATH in JOB:PATH that refers to the files uploaded with the job.
const SyncPath = "@sync"

// IsSyncPath reports whether the path of a job is SyncPath. "./@sync" names a file.
func IsSyncPath(path string) bool {
	return path == SyncPath || path == SyncPath+"/" || path == SyncPath+"/."
}

// Copy extends Client.Copy to read all ranks of a job and all members of an array. It reads
// SyncPath, and results that no host can provide, from the controllers. o.Note must be set.
func (c Copier) Copy(ctx context.Context, o client.CopyOptions) (string, filecopy.Result, error) {
	switch {
	case o.Push && o.JobID != "":
		to, err := c.destinationInJob(ctx, o.JobID, o)
		if err != nil {
			return "", filecopy.Result{}, err
		}
		o.JobID, o.DeviceID, o.To = to.Job, to.Device, to.Path
		return c.Client.Copy(ctx, o)
	case o.JobID == "":
		o.Delivered = c.Downloads.recorder("")
		return c.Client.Copy(ctx, o)
	}
	return c.copyFromJob(ctx, o, false)
}

func (c Copier) copyFromJob(ctx context.Context, o client.CopyOptions, saved bool) (string, filecopy.Result, error) {
	f, err := c.newFetcher(ctx, o.Submitter)
	if err != nil {
		return "", filecopy.Result{}, err
	}
	defer f.owner.Close()
	f.saved = saved
	switch {
	case describe.IsArrayID(o.JobID):
		return f.fetchArray(ctx, o)
	case IsSyncPath(o.From):
		return f.fetchSync(ctx, o)
	}
	return f.fetch(ctx, o, o.Note)
}

// fetchSync downloads JOB:@sync from the controllers.
func (f *fetcher) fetchSync(ctx context.Context, o client.CopyOptions) (string, filecopy.Result, error) {
	c := f.Copier
	c.Client = f.owner
	result, err := c.FetchSynced(ctx, o.JobID, o.To, o.Progress)
	return o.JobID, result, err
}

// FetchSynced downloads the files that were uploaded with a job into dir, which must be new or
// empty. A new directory appears only once it is complete. progress may be nil.
func (c Copier) FetchSynced(ctx context.Context, id, dir string, progress func(filecopy.Progress)) (filecopy.Result, error) {
	job, err := c.Client.Job(ctx, id)
	switch {
	case err != nil:
		return filecopy.Result{}, err
	case job.Bundle == nil && job.Files:
		return filecopy.Result{}, failure.NotFound(
			fmt.Sprintf("the files of job %s were copied to its host, and not stored in the cluster", job.ID),
			suggest.Template("Copy their present state", "cp", job.ID+":.", "NEW_DIR"))
	case job.Bundle == nil:
		return filecopy.Result{}, failure.NotFound(fmt.Sprintf("job %s was submitted without --sync; for a file with this name, write %[1]s:./%s", job.ID, SyncPath))
	}
	result := filecopy.Result{Path: filepath.Clean(dir), Files: int(job.Bundle.Files)}
	err = intoEmpty(result.Path, func(dir string) error {
		object, err := c.Client.BundleObject(ctx, job.ID, job.Bundle.ID)
		if err != nil {
			return err
		}
		manifest, err := bundle.DecodeManifest(object)
		if err != nil {
			return err
		}
		result.Bytes = manifest.Bytes()
		d := newDownload(ctx, c.Client, job.ID, manifest.Data)
		defer d.close()
		return unpack.Tree(ctx, manifest, d.open, dir, unpack.Options{Progress: func(n int64) error {
			result.Sent += n
			if progress != nil {
				progress(filecopy.Progress{Step: filecopy.StepCopying, Done: result.Sent, Sent: result.Sent, Total: result.Bytes})
			}
			return nil
		}})
	})
	if errors.Is(err, client.ErrBundleLost) {
		f := failure.Of(err)
		err = failure.Refusal(failure.ExitNotFound, f.Code, f.Message)
	}
	return result, err
}

// intoEmpty calls fill on dir if it is empty. If dir does not exist, it fills a temporary directory
// and renames that to dir.
func intoEmpty(dir string, fill func(dir string) error) error {
	if gitdir.Contains(dir) {
		return &failure.Usage{Text: fmt.Sprintf("copying to %q would change an existing .git; choose another destination", dir)}
	}
	switch entries, err := os.ReadDir(dir); {
	case err == nil && len(entries) == 0:
		return fill(dir)
	case !errors.Is(err, fs.ErrNotExist):
		if errors.Is(err, fs.ErrPermission) {
			return err
		}
		return &failure.Usage{Text: fmt.Sprintf("%q exists and is not an empty directory; name a new one, so that it contains only the job's files", dir)}
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o777); err != nil {
		return err
	}
	parent, err := os.MkdirTemp(filepath.Dir(dir), ".rc-sync-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(parent) }()
	partial := filepath.Join(parent, "files") // a subdirectory, because MkdirTemp forces mode 0700
	if err := os.Mkdir(partial, 0o777); err != nil {
		return err
	}
	if err := fill(partial); err != nil {
		return err
	}
	return os.Rename(partial, dir)
}

// readAhead is the number of objects that a download requests at once, to hide the latency.
const readAhead = 8

// download fetches a bundle's objects, prefetching the ones that contain file data.
type download struct {
	ctx     context.Context
	cancel  context.CancelFunc
	work    sync.WaitGroup
	client  *client.Client
	job     string
	later   []bundle.Ref // not requested yet
	pending []*request   // in the order of use
}

// request is the download of one object. object and err are valid once done is closed.
type request struct {
	ref    bundle.Ref
	done   chan struct{}
	object []byte
	err    error
}

func newDownload(ctx context.Context, c *client.Client, job string, data []bundle.Ref) *download {
	d := &download{client: c, job: job, later: data}
	d.ctx, d.cancel = context.WithCancel(ctx)
	return d
}

func (d *download) close() {
	d.cancel()
	d.work.Wait()
}

func (d *download) request(ref bundle.Ref) *request {
	r := &request{ref: ref, done: make(chan struct{})}
	d.work.Go(func() {
		defer close(r.done)
		r.object, r.err = d.client.BundleObject(d.ctx, d.job, ref.Sum.String())
	})
	return r
}

// open is an unpack.Source.
func (d *download) open(_ context.Context, ref bundle.Ref) (io.ReadCloser, error) {
	for len(d.pending) < readAhead && len(d.later) > 0 {
		d.pending, d.later = append(d.pending, d.request(d.later[0])), d.later[1:]
	}
	var r *request
	if len(d.pending) > 0 && d.pending[0].ref == ref {
		r, d.pending = d.pending[0], d.pending[1:]
	} else {
		r = d.request(ref) // file lists are not prefetched
	}
	<-r.done
	return io.NopCloser(bytes.NewReader(r.object)), r.err
}
