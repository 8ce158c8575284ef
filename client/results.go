package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"rcd/internal/files/bundle"
	"rcd/model"
	"rcd/wire"
)

// Errors about results (the files that a job created or changed), for use with errors.Is.
var (
	// ErrUploadNotWanted means that the controllers declined a host's upload of a job's results,
	// because the job has been restarted since, or because the results are no longer needed.
	ErrUploadNotWanted = errors.New("the results are not wanted")
	// ErrResultsChanged means that the job stored newer results while the caller was downloading
	// the previous ones. List the results again, for example with StoredResults.
	ErrResultsChanged = errors.New("the job has stored newer results")
)

// saveWait is how long a controller may wait for a host to upload a running job's results, before
// it responds that the upload is not done yet.
const saveWait = 5 * time.Second

// SaveResults copies the files that a running job has created or changed (its results) to the
// controllers, and returns once a majority of them has the files. The client must use that job's
// token; see ConnectAsJob. After an error, the previously saved version remains stored.
func (c *Client) SaveResults(ctx context.Context, jobID string) (wire.StoredResults, error) {
	save, _, err := fetch[wire.Save](ctx, c, &call{
		method: http.MethodPost, path: jobPath(jobID, "/save"), requestID: NewRequestID(), retryTimeout: c.longRetryTimeout,
	})
	for err == nil && save.Stored == nil {
		save, _, err = fetch[wire.Save](ctx, c, &call{
			method: http.MethodGet, path: jobPath(jobID, fmt.Sprint("/save?request=", save.Request)), retryTimeout: c.longRetryTimeout, waits: saveWait,
		})
	}
	if err != nil {
		return wire.StoredResults{}, err
	}
	return *save.Stored, nil
}

// StoredResults lists the result files of a job that are stored on the controllers, as one part for
// each of the job's hosts. Only the owner may call it. Use ResultsObject to read a part.
func (c *Client) StoredResults(ctx context.Context, jobID string) (model.Layer, error) {
	return c.storedVersion(ctx, jobID, url.Values{})
}

// AllStoredResults is like StoredResults, but also includes the files that the job wrote outside
// its --results paths (wire.Work.Rest).
func (c *Client) AllStoredResults(ctx context.Context, jobID string) (model.Layer, error) {
	return c.storedVersion(ctx, jobID, url.Values{"version": {"all"}})
}

// SavedResults is like StoredResults, but lists the files as of the last time that the job ran "rc
// save". Call it only for a job whose wire.Work.Saved is set.
func (c *Client) SavedResults(ctx context.Context, jobID string) (model.Layer, error) {
	return c.storedVersion(ctx, jobID, url.Values{"version": {"saved"}})
}

func (c *Client) storedVersion(ctx context.Context, jobID string, query url.Values) (model.Layer, error) {
	query.Set("submitter", c.submitter)
	layer, _, err := fetch[model.Layer](ctx, c, c.readResults(jobID, "/results?"+query.Encode()))
	if err != nil {
		return model.Layer{}, err
	}
	return *layer, nil
}

// UnstoredResults lists the queued and past jobs whose results exist only on the given host.
func (c *Client) UnstoredResults(ctx context.Context, host string) ([]wire.UnstoredResults, error) {
	list, err := get[[]wire.UnstoredResults](ctx, c, "/v1/hosts/"+url.PathEscape(host)+"/results")
	if err != nil {
		return nil, err
	}
	return *list, nil
}

// JobLayers lists the result files, from other jobs or from this job's earlier runs, that the job's
// host must unpack over the submitted project before the job starts. Only that host may call it.
func (c *Client) JobLayers(ctx context.Context, jobID string) (wire.Layers, error) {
	layers, _, err := fetch[wire.Layers](ctx, c, c.readResults(jobID, "/layers"))
	if err != nil {
		return wire.Layers{}, err
	}
	return *layers, nil
}

func (c *Client) readResults(jobID, rest string) *call {
	return &call{method: http.MethodGet, path: jobPath(jobID, rest), retryTimeout: c.retryTimeout}
}

// ResultsObject downloads the piece of stored results whose SHA-256 is sum, like BundleObject. part
// must come from StoredResults or JobLayers, and readerID is the job ID that was passed to that
// call.
func (c *Client) ResultsObject(ctx context.Context, readerID string, part model.LayerPart, sum string) ([]byte, error) {
	query := url.Values{"of": {part.Job}, "submitter": {c.submitter}}
	return c.object(ctx, jobPath(readerID, "/results/"+url.PathEscape(part.Bundle)+"/"+sum+"?"+query.Encode()), sum)
}

// UploadResults is like StoreBundle, but uploads a job's result files. A host calls it when the
// leader has requested the upload u. UploadResults sets the Results flag in the manifest, which
// changes the manifest's hash and therefore the bundle ID, so pass the returned ID to
// ReportResults.
func (c *Client) UploadResults(ctx context.Context, u wire.Upload, source BundleSource) (StoredBundle, error) {
	query := fmt.Sprintf("?lease=%d&request=%d", u.Lease, u.Request)
	if u.Part != model.PartPaths {
		query += fmt.Sprintf("&part=%d", u.Part)
	}
	return c.uploadResults(ctx, u.Job, query, source)
}

// OfferResults is like UploadResults, but uploads an optional, cached copy of the results of a job
// submitted with --mirror. The leader stores it only while it has free disk space.
func (c *Client) OfferResults(ctx context.Context, job model.JobRef, source BundleSource) error {
	_, err := c.uploadResults(ctx, job.Job, fmt.Sprintf("?lease=%d&offer=1", job.Lease), source)
	return err
}

func (c *Client) uploadResults(ctx context.Context, job uint64, query string, source BundleSource) (StoredBundle, error) {
	manifest, err := bundle.DecodeManifest(source.Manifest)
	if err != nil {
		return StoredBundle{}, err
	}
	manifest.Results = true
	source.Manifest = manifest.Encode()
	return c.storeBundle(ctx, jobPath(model.JobID(job), "/uploads"), query, source, nil)
}

// ReportResults tells the leader how a host's upload of a job's result files ended. If it returns
// ErrBundleMissing, call UploadResults again.
func (c *Client) ReportResults(ctx context.Context, jobID string, report wire.ResultsReport) error {
	_, err := c.answer(ctx, &call{
		method: http.MethodPost, path: jobPath(jobID, "/results"), in: report, requestID: NewRequestID(), retryTimeout: c.longRetryTimeout,
	})
	return err
}

// UnsavedOf converts an UploadResults error into the reason why a job's results were not stored,
// which the host passes to ReportResults. It returns 0 if the controllers did not reject the
// results, in which case a retry may succeed.
func UnsavedOf(err error) model.Unsaved {
	refusal, ok := errors.AsType[*APIError](err)
	if !ok {
		return 0
	}
	switch refusal.Code {
	case wire.CodeBundleTooLarge:
		return model.UnsavedTooLarge
	case wire.CodeBundleShareUsed:
		return model.UnsavedShareUsed
	case wire.CodeDiskFull:
		return model.UnsavedNoRoom
	case wire.CodeBadRequest, wire.CodeBodyTooLarge:
		return model.UnsavedFailed
	}
	return 0
}

// ResultsSize asks the hosts of a job for the size of its results.
func (c *Client) ResultsSize(ctx context.Context, jobID string) (*wire.HostResults, error) {
	return get[wire.HostResults](ctx, c, jobPath(jobID, "/results/size"))
}

// AddResultsSize asks a job's hosts for the size of its result files, and stores the answer in
// job.Work.OnHosts. It does nothing unless some of those files exist only on the hosts.
func (c *Client) AddResultsSize(ctx context.Context, job *wire.Job) (err error) {
	w := job.Work
	if w == nil || len(w.Hosts) == 0 || w.Gone() {
		return nil
	}
	if w.Stored == nil || !w.Stored.Complete || w.LacksRest() {
		w.OnHosts, err = c.ResultsSize(ctx, job.ID)
	}
	return err
}
