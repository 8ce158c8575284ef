package cp

import (
	"context"
	"fmt"
	"io"
	"sync"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/stored"
	"rcd/filecopy"
)

// largeRelay is the size at which rc warns that a relayed copy may be slow: one minute at 100
// Mbit/s.
const largeRelay = 750e6

// Relaying wraps run so that downloads are streamed through this machine to a destination on
// another host.
func (c Copier) Relaying(run CopyFunc, to Remote) CopyFunc {
	var hint sync.Once
	return func(ctx context.Context, o client.CopyOptions) (_ string, _ filecopy.Result, err error) {
		to := to
		o.Relay = func(ctx context.Context, push func(io.ReadWriteCloser) error) error {
			opened, err := c.Client.OpenCopy(ctx, client.CopyOptions{DeviceID: to.Device, JobID: to.Job, Submitter: o.Submitter, Note: o.Note})
			if err != nil {
				// Replace the error code, which callers would attribute to the source host.
				return failure.Refusal(failure.CodeOf(err), "incomplete", failure.Message(err).Within("cannot copy to the destination: ", ""))
			}
			if err := push(opened); err != nil {
				return opened.Explain(ctx, err)
			}
			return nil
		}
		if to.Job != "" {
			if to, err = c.destinationInJob(ctx, to.Job, o); err != nil {
				return "", filecopy.Result{}, err
			}
			o.To = to.Path
		}
		report := o.Progress
		o.Progress = func(p filecopy.Progress) {
			if left := p.Total - p.Done; left >= largeRelay {
				hint.Do(func() {
					o.Note(fmt.Sprintf("%s will pass through this machine; if that is slow, press Ctrl-C and run the same command on a cluster machine", human.BytesText(left)))
				})
			}
			report(p)
		}
		return run(ctx, o)
	}
}

// destinationInJob checks the destination of a copy to a job, and returns its path on the host. If
// the path is in a volume that has moved, the result addresses the volume's new host by one of its
// devices, instead of addressing the job.
func (c Copier) destinationInJob(ctx context.Context, id string, o client.CopyOptions) (Remote, error) {
	if describe.IsArrayID(id) {
		return Remote{}, &failure.Usage{Text: fmt.Sprintf("files cannot be copied to array %s; name one of its jobs, or submit it with --sync", id), Verb: "cp"}
	}
	if IsSyncPath(o.To) {
		return Remote{}, &failure.Usage{Text: fmt.Sprintf("%s:%s cannot be changed; for a file with this name, write %[1]s:./%[2]s", id, SyncPath), Verb: "cp"}
	}
	job, err := c.Client.Job(ctx, id)
	if err != nil {
		return Remote{}, err
	}
	at := stored.VolumeLocation{Host: stored.Host(job)}
	if v, found := job.Volumes.At(projectPath(job, o.To)); !found {
		err = c.checkNoLinkToVolume(ctx, job, o)
	} else if at, err = c.VolumeLocator()(ctx, job, v); err == nil {
		err = c.checkVolumeExists(ctx, job, v, at, o.Submitter)
	}
	if err != nil {
		return Remote{}, err
	}
	target := copyAt(at, client.CopyOptions{JobID: id})
	name, err := redirectUpload(job, at.Host, o)
	return Remote{Job: target.JobID, Device: target.DeviceID, Path: name}, err
}
