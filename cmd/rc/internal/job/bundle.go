package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/local/volumeentry"
	"rcd/filecopy"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/pack"
	"rcd/internal/net/overload"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// Before submitting a job, rc uploads the --sync directory to the controllers as a bundle. If that
// is not possible, rc submits the job with SubmitOptions.Files instead, and SendFiles copies the
// directory directly to the host.

// maxStores limits the upload attempts for one job. An upload is repeated if a file changes during
// it, or if the cluster evicts the bundle before the submission.
const maxStores = 5

// The steps of storing a bundle, for Tracker.Progress.
const (
	stepReading     filecopy.Step = "reading"
	stepUploading   filecopy.Step = "uploading"
	stepReplicating filecopy.Step = "replicating"
)

// WithSync adapts o for a job that starts in a copy of dir. It returns o unchanged if the job needs
// no job directory. The bundle is a placeholder for Validate, which Submit replaces.
func WithSync(o client.SubmitOptions, dir string) client.SubmitOptions {
	if dir == "" && !usesResults(o) {
		return o
	}
	if dir != "" {
		o.Bundle = &wire.Bundle{ID: bundle.Sum{}.String()}
	}
	o.ClientCwd = ""
	if !OutsideFiles(o.Cwd) {
		if o.Cwd = path.Clean(filepath.ToSlash(o.Cwd)); o.Cwd == "." {
			o.Cwd = ""
		}
	}
	return o
}

// OutsideFiles reports whether a working directory refers to the host or the container image,
// rather than to the job's uploaded files.
func OutsideFiles(cwd string) bool { return path.IsAbs(cwd) || model.InImage(cwd) }

// submitWithFiles uploads the project, unless RunInside already has, and submits the job. It
// uploads again if the cluster has evicted the bundle.
func (r *Tracker) submitWithFiles(o client.SubmitOptions) error {
	var evicted *wire.Bundle
	for stores := 1; ; stores++ {
		if err := r.prepareFiles(o); err != nil {
			return err
		}
		if evicted != nil && r.bundle != nil && r.bundle.ID != evicted.ID {
			r.emit(Warning{Text: fmt.Sprintf("the cluster no longer had the stored files, and %q has changed since; the job runs the files as they are now", r.Files)})
		}
		o.Bundle, o.Files, o.StartBy = r.bundle, r.Copies, r.startBy()
		if r.Copies && r.Session == 0 {
			o.QueueSession = QueueSession // the job cannot receive its files after rc exits
		}
		err := r.submitMirrored(o)
		switch {
		case errors.Is(err, client.ErrBundleMissing) && stores < maxStores:
			evicted, r.bundle = r.bundle, nil
		case err != nil, r.Service != nil:
			return err
		case r.Array != nil:
			r.checkRepeatedArray()
			return nil
		default:
			r.checkRepeated()
			return nil
		}
	}
}

// checkRepeated handles a reused request ID, for which the cluster returns the existing job. It
// adjusts r.Copies to match that job, and warns if the job uses different files.
func (r *Tracker) checkRepeated() {
	switch earlier := r.Job.Bundle; {
	case earlier == nil:
		r.Copies = r.Copies || r.Job.Files
	case r.Copies || earlier.ID != r.bundle.ID:
		r.Copies = false
		r.emit(Warning{Text: fmt.Sprintf("job %s was submitted earlier with this request ID, and uses the files uploaded then", r.Job.ID)})
	}
}

// prepareFiles uploads the project and sets r.bundle, or falls back to r.Copies. It does nothing if
// either is set. Upload time does not count toward Timeout, which limits queueing.
func (r *Tracker) prepareFiles(o client.SubmitOptions) error {
	if r.bundle != nil || r.Copies {
		return nil
	}
	placed := sync.OnceValue(func() error { return r.checkPlace(o) })
	early := r.sizeLimit
	r.sizeLimit = sync.OnceValue(func() int64 {
		if limit := early(); limit > 0 || placed() != nil {
			return limit
		}
		return r.readSizeLimit(r.ctx) // retry, since the cluster is reachable now
	})
	// Check the requested devices and read the upload size limit while the project's files are
	// being listed. The two requests also leave two connections open, which are later reused to
	// stream the job's logs and to request its final state.
	var requests sync.WaitGroup
	defer requests.Wait()
	requests.Go(func() { _ = placed() })
	requests.Go(func() { early() })
	begun := time.Now()
	err := r.storeUnchanged(o, placed)
	err = cmp.Or(placed(), err)
	r.begun = r.begun.Add(time.Since(begun))
	switch {
	case err != nil && r.interrupted():
		return r.abort(failure.ExitInterrupted, suggest.Text("interrupted; nothing was submitted"+r.holdContinues()))
	case errors.Is(err, client.ErrBundleNoRoom), errors.Is(err, pack.ErrTooLarge):
		err = r.fallBack(o, err)
	}
	if err == nil && path.IsAbs(o.Cwd) && !r.warnedOfCwd {
		r.warnedOfCwd = true
		r.emit(Warning{Text: fmt.Sprintf("the job starts in %s on the host, not in the copy of %q; to start inside the copy, use a relative path", o.Cwd, r.Files)})
	}
	return err
}

// checkPlace predicts whether the cluster would reject the device request, to avoid a wasted
// upload. Uncertain cases are left to the submission.
func (r *Tracker) checkPlace(o client.SubmitOptions) error {
	if r.hold != "" || r.again != nil {
		return nil
	}
	ctx, cancel := r.queueContext()
	defer cancel()
	check := r.checkSelector
	if o.DeviceID != "" {
		check = r.checkDevices
	}
	switch err := check(overload.Optional(ctx), o); {
	case errors.Is(err, client.ErrUnreachable) && ctx.Err() != nil && !r.interrupted():
		return r.abort(failure.ExitDeadline, suggest.Textf("no controller accepted the job within %s; nothing was submitted", model.FormatDuration(r.Timeout)))
	case failure.IsOverload(err):
		return nil
	default:
		return r.explainRejection(o, err)
	}
}

// rejection builds the error that a controller would return for the submission.
func rejection(code, message string, next ...suggest.Step) error {
	return &client.APIError{Status: http.StatusBadRequest, Code: code, Message: suggest.Text(message).With(next...).String(), Steps: next}
}

func (r *Tracker) checkDevices(ctx context.Context, o client.SubmitOptions) error {
	for id := range strings.SplitSeq(o.DeviceID, ",") {
		id = strings.TrimSpace(id)
		if _, err := r.Client.Describe(ctx, id); failure.CodeOf(err) == failure.ExitNotFound {
			return rejection("unknown_device", failure.Of(err).Message.Text, failure.Of(err).Message.Steps...)
		} else if err != nil {
			return err
		}
	}
	if o.Setup == "" {
		return nil
	}
	// This request fails if the cluster's feature level does not support setup commands.
	_, err := r.Client.Explain(ctx, client.ExplainOptions{Selector: describe.GPULabel, Setup: true})
	return err
}

func (r *Tracker) checkSelector(ctx context.Context, o client.SubmitOptions) error {
	e, err := r.Client.Explain(ctx, client.ExplainOptions{
		Selector: o.Selector, MaxRuntime: o.MaxRuntime, Count: o.Count, Hosts: o.Hosts, Submitter: r.Submitter,
		NoGPU: o.NoGPU, MemoryBytes: o.MemoryBytes, CPUs: o.CPUs, VRAMBytes: o.VRAMBytes, Preemptible: o.Preemptible, Setup: o.Setup != "",
	})
	switch {
	case err != nil:
		return err
	case len(e.Reasons) == 0 || !describe.Unservable(e.Reasons):
		return nil
	case e.Reasons[0].Code == wire.WaitNoneTolerates:
		return rejection("runtime_above_ceiling", e.Reasons[0].Message)
	case len(e.Parts) > 0, hasRequirements(o) && (!r.AnyGPU || r.clusterHasGPU(ctx)):
		return rejection(failure.CodeNoMatch, e.Reasons[0].Message)
	case r.AnyGPU || o.Count > 1 || o.Hosts > 1:
		return nil // the submission falls back to any device, or reports the device count
	}
	return rejection(failure.CodeNoMatch, fmt.Sprintf("no registered device matches %q", o.Selector), steps.ListDevices)
}

// storeUnchanged snapshots and uploads the project, and starts over if a file changes in between.
// placed returns the result of checkPlace.
func (r *Tracker) storeUnchanged(o client.SubmitOptions, placed func() error) error {
	begun := time.Now()
	options := pack.Options{
		IndexDir: pack.UserIndexDir(),
		Check:    func(files, bytes int64) error { return cmp.Or(placed(), r.checkSize(files, bytes)) },
		Note:     r.warnOfFile,
		Progress: func(done, total int64) {
			r.progress(filecopy.Progress{Step: stepReading, Done: done, Sent: done, Total: total})
		},
	}
	for stores := 1; ; stores++ {
		tree, err := r.snapshot(o, options)
		if stores == 1 && r.listed != nil { // even after an error, which may lead to a direct copy
			err = cmp.Or(r.checkSentSecrets(r.listed, o), err)
		}
		if err != nil {
			return err
		}
		// Results from --from or --resume may provide a directory that the project lacks.
		if err := r.checkCwd(tree, o.Cwd); err != nil && !hasSources(o) {
			return err
		}
		if err := r.checkChanges(nil); err != nil {
			return err
		}
		if stores == 1 {
			r.warnOfIgnoredPaths(tree.Listed(), o)
			r.reportPackages()
		}
		switch err := r.store(tree, begun); {
		case !errors.Is(err, pack.ErrChanged) || r.ctx.Err() != nil:
			return err
		case stores == maxStores:
			return fmt.Errorf("%w, %d times in a row; stop the program that writes it, or exclude it in .rcignore", err, stores)
		default:
			r.emit(CopyNote{Text: err.Error() + "; starting again"})
			options.Note = nil // do not repeat the warnings
		}
	}
}

// quickToRead is the amount of data that can be read in about the time of one request. For smaller
// projects, checking the size limit first saves nothing.
const quickToRead = 16 << 20

// checkSize rejects a project that exceeds the cluster's size limit, before its files are read. It
// passes if the limit is unknown, because the controllers check again.
func (r *Tracker) checkSize(_, bytes int64) error {
	if bytes <= quickToRead {
		return nil
	}
	if limit := r.sizeLimit(); limit > 0 && bytes > limit {
		return rejection(wire.CodeBundleTooLarge, fmt.Sprintf("the files total %s, and max_bundle_bytes is %s", human.BytesText(bytes), human.BytesText(limit)))
	}
	return nil
}

// readSizeLimit returns the setting max_bundle_bytes, or 0 if that is not known.
func (c Cluster) readSizeLimit(ctx context.Context) int64 {
	if c.Client == nil {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, adviceTimeout)
	defer cancel()
	s, err := c.Client.Settings(ctx)
	if err != nil {
		return 0
	}
	return s.Settings["max_bundle_bytes"]
}

// store uploads the parts of a snapshot that the cluster lacks, and sets r.bundle.
func (r *Tracker) store(tree *pack.Snapshot, begun time.Time) error {
	var unread atomic.Pointer[error] // a local read error, reported without StoreBundle's wrapping
	source := client.BundleSource{Manifest: tree.Manifest, Object: func(sum [32]byte) ([]byte, error) {
		object, err := tree.Object(sum)
		if err != nil {
			unread.Store(&err)
		}
		return object, err
	}}
	stored, err := r.Client.StoreBundle(r.ctx, source, client.BundleOptions{Submitter: r.Submitter, Progress: func(p client.BundleProgress) {
		if p.Pending > 0 {
			r.progress(filecopy.Progress{Step: stepReplicating, Done: max(tree.Bytes-p.Pending, 0), Total: tree.Bytes})
		} else if p.Sent < p.Total {
			r.progress(filecopy.Progress{Step: stepUploading, Done: p.Sent, Sent: p.Sent, Total: p.Total})
		}
	}})
	if err != nil && unread.Load() != nil {
		return *unread.Load()
	} else if err != nil {
		return err
	}
	r.bundle = &wire.Bundle{ID: stored.ID, Files: tree.Files, Bytes: tree.Bytes, Commit: tree.Commit, Modified: tree.Modified}
	result := filecopy.Result{Files: int(tree.Files), Bytes: tree.Bytes, Sent: min(stored.Sent, tree.Bytes), Ignored: int(tree.Ignored)}
	r.emit(Stored{Dir: r.Files, Result: result, Took: time.Since(begun)})
	return nil
}

func (r *Tracker) progress(p filecopy.Progress) {
	if r.Progress != nil {
		r.Progress(p)
	}
}

// fallBack arranges for SendFiles to copy the project directly to the host, because the cluster
// cannot store it. It returns an error if the job uses a feature that requires a bundle.
func (r *Tracker) fallBack(o client.SubmitOptions, reason error) error {
	f := failure.Of(reason)
	// A controller's message ends with its own remedy.
	refusal, refused := errors.AsType[*client.APIError](reason)
	hasRemedy := refused && refusal.Node != ""
	var advice []suggest.Step
	if r.listed != nil {
		advice = r.advisor(o).ForSize(r.listed)
	}
	advice = append(advice, f.Message.Steps...)
	// Check for features that a direct copy to one host cannot support.
	needs := ""
	switch {
	case r.Members != nil:
		needs = "in an array"
	case r.Service != nil:
		needs = "in a service"
	case r.outgoing != nil && r.outgoing.Mirror.Outputs:
		needs = "with generated files"
	case len(volumeentry.MountPoints(r.Volumes)) < len(r.Volumes):
		needs = "with a volume outside the project"
	case o.Setup != "":
		needs = "with setup commands"
	case hasSources(o):
		needs = "that starts with the results of another"
	case o.Hosts > 1:
		needs = "on several hosts"
	case r.hold != "":
		needs = "inside a hold or a job"
	case o.Cwd != "" && !OutsideFiles(o.Cwd):
		needs = "with a relative working directory"
	}
	if needs != "" {
		text := fmt.Sprintf("a job %s needs its files stored in the cluster, but %s", needs, f.Message.Text)
		if !hasRemedy {
			text += "; exclude large files in .rcignore, or use a volume"
		}
		return &failure.State{Exit: failure.ExitUsage, Code: f.Code, Text: text, Steps: advice}
	}
	text := f.Message.Text + "; "
	if hasRemedy {
		text = f.Message.Text + ". For this job, "
	}
	text += "the files will be copied once the job is assigned a device, so keep rc running and do not edit them until then"
	if o.Retries > 0 {
		text += "; retries stay on that host"
	}
	if r.Mirror {
		text += "; " + otherPath
	}
	r.bundle, r.Copies = nil, true
	r.emit(Warning{Text: text, Steps: advice})
	return nil
}

// maxLinks is the number of links that Linux follows in one path.
const maxLinks = 40

// checkCwd returns an error if the job could not start in cwd, a directory of the tree.
func (r *Tracker) checkCwd(tree *pack.Snapshot, cwd string) error {
	if cwd == "" || OutsideFiles(cwd) || tree.Listed().InVolume(cwd) {
		return nil
	}
	manifest, err := bundle.DecodeManifest(tree.Manifest)
	if err != nil {
		return err
	}
	places := map[string]bundle.Entry{} // directories and links
	for _, ref := range manifest.Lists {
		object, err := tree.Object(ref.Sum)
		if err != nil {
			return err
		}
		entries, err := bundle.DecodeList(object)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if e.Type != bundle.File {
				places[string(e.Path)] = e
			}
		}
	}
	if isDirectory(places, cwd) {
		return nil
	}
	if r.Here != "" && !isDirectory(places, r.Here) {
		return &failure.Usage{Text: fmt.Sprintf("the current directory is ignored, so the copy of %q does not have %q; change to another directory, or use --sync . or --without sync", r.Files, r.Here)}
	}
	return &failure.Usage{Text: fmt.Sprintf("working directory %q is not a directory in the copy of %q; add --explain to list its files", cwd, r.Files)}
}

// isDirectory reports whether a relative path resolves to a directory without leaving the tree.
// places contains the tree's directories and symlinks.
func isDirectory(places map[string]bundle.Entry, name string) bool {
	at, rest := ".", strings.Split(name, "/")
	for links := 0; len(rest) > 0; {
		next := path.Join(at, rest[0])
		rest = rest[1:]
		switch e := places[next]; {
		case next == "." || e.Type == bundle.Dir:
			at = next
		case e.Type == bundle.Link && links < maxLinks && !path.IsAbs(string(e.Target)):
			links, rest = links+1, append(strings.Split(string(e.Target), "/"), rest...)
		default:
			return false
		}
	}
	return true
}
