package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"rcd/internal/bundle"
	"rcd/internal/clock"
	"rcd/internal/compress"
	"rcd/internal/progress"
	"rcd/wire"
)

// Errors about bundles, for use with errors.Is.
var (
	// ErrBundleUnsupported: a controller, or each host that could run the job, is too old for bundles.
	// StoreBundle and Submit return it. SubmitOptions.Files works with them.
	ErrBundleUnsupported = errors.New("bundles are not supported")
	// ErrBundleNoRoom: the bundle exceeds a limit, or the disks of the controllers are full.
	ErrBundleNoRoom = errors.New("no room for the bundle")
	// ErrBundleMissing: Submit named a bundle that the cluster does not have for this owner. Store it again.
	ErrBundleMissing = errors.New("the bundle is not stored")
	// ErrBundleLost: no controller has the files of the job any more.
	ErrBundleLost = errors.New("the bundle is lost")
)

// BundleSource is a bundle to store.
type BundleSource struct {
	Manifest []byte
	// Object returns the object with this SHA-256. It is called concurrently. StoreBundle wraps its error.
	Object func(sum [32]byte) ([]byte, error)
}

// BundleOptions are the options of StoreBundle.
type BundleOptions struct {
	// Submitter must be that of the jobs; "": that of the client.
	Submitter string
	// Progress, if not nil, is called after each step, never concurrently.
	Progress func(BundleProgress)
}

// BundleProgress is the state of an upload, in bytes.
type BundleProgress struct {
	// Sent of Total have been sent. Total excludes what the cluster already had.
	Sent, Total int64
	// Pending is what other controllers must still receive, after all has been sent.
	Pending int64
}

// StoredBundle is the result of StoreBundle.
type StoredBundle struct {
	ID   string // for SubmitOptions.Bundle
	Sent int64  // bytes
}

const (
	// objectsAtOnce is the number of concurrent requests of an upload, and of idle connections to a controller.
	objectsAtOnce = 4
	// leaderFrom is the number of objects from which an upload looks for the leader. A follower in between could
	// receive each object twice: from the client, and as its own copy.
	leaderFrom = 8
	// objectTimeout limits the upload of an object without a sign of progress, as controllers do.
	objectTimeout = 2 * time.Minute
	// storeWait is how long a controller may wait for the others before it reports their progress.
	storeWait = 3 * time.Second
	// maxUploadRounds limits how often an upload begins. A new leader may have none of the objects.
	maxUploadRounds = 10
)

// StoreBundle sends the objects that the cluster lacks, and returns when a majority of the controllers has
// the bundle on disk. Submit the jobs that name it within a few minutes. It retries each request up to
// LongRetryTimeout, and continues with a new leader. An error creates no job, and the next call sends only
// what is still missing.
func (c *Client) StoreBundle(ctx context.Context, source BundleSource, o BundleOptions) (StoredBundle, error) {
	return c.storeBundle(ctx, "/v1/bundles", "?submitter="+url.QueryEscape(cmp.Or(o.Submitter, c.submitter)), source, o.Progress)
}

// storeBundle is StoreBundle for the routes below a path.
func (c *Client) storeBundle(ctx context.Context, path, query string, source BundleSource, report func(BundleProgress)) (StoredBundle, error) {
	manifest, err := bundle.DecodeManifest(source.Manifest)
	if err != nil {
		return StoredBundle{}, err
	}
	u := &bundleUpload{
		c: c, source: source, report: report, id: bundle.SumOf(source.Manifest).String(), objects: map[string]bundle.Ref{},
		path: path, query: query,
	}
	for _, ref := range manifest.Objects() {
		u.objects[ref.Sum.String()] = ref
	}
	for round := 1; ; round++ {
		err := u.round(ctx)
		if !errors.Is(err, ErrBundleMissing) || round == maxUploadRounds {
			return StoredBundle{ID: u.id, Sent: u.progress.Sent}, err
		}
		if err := clock.Sleep(ctx, jitter(min(backoffMin<<(round-1), backoffMax))); err != nil {
			return StoredBundle{}, err
		}
	}
}

// pace is how long the transfer of an object has taken recently. It delays second attempts where no progress
// is visible: proxies and older controllers do not signal it.
type pace struct{ took atomic.Int64 }

// record halves an earlier time at most, because the sizes of objects differ.
func (p *pace) record(begun time.Time) { p.took.Store(max(int64(time.Since(begun)), p.took.Load()/2)) }

// allowance returns the time to add to the timeouts of the next transfer.
func (p *pace) allowance() time.Duration { return min(2*time.Duration(p.took.Load()), objectTimeout) }

// bundleUpload is one call of StoreBundle.
type bundleUpload struct {
	c               *Client
	source          BundleSource
	id, path, query string
	objects         map[string]bundle.Ref // by sum

	mu       sync.Mutex // guards the fields below, and calls of report
	report   func(BundleProgress)
	progress BundleProgress
}

// round does all steps of the upload with one leader.
func (u *bundleUpload) round(ctx context.Context) error {
	state, _, err := fetch[wire.BundleState](ctx, u.c, u.call(http.MethodPost, "", u.source.Manifest, storeWait))
	if err != nil {
		return uploadError(err)
	}
	if u.isLarge(state.Missing) {
		u.c.preferLeader(ctx)
	}
	if err := u.sendAll(ctx, state.Missing); err != nil {
		return uploadError(err)
	}
	var moved progress.Mark
	moved.Touch()
	ctx = progress.Observe(ctx, moved.Touch)
	for !state.Stored {
		before, asked := state.PendingBytes, time.Now()
		if state, _, err = fetch[wire.BundleState](ctx, u.c, u.call(http.MethodPost, "/"+u.id+"/store", nil, storeWait)); err != nil {
			return uploadError(err)
		}
		u.update(func(p *BundleProgress) { p.Pending = state.PendingBytes })
		switch {
		case state.Stored:
		case state.PendingBytes != before:
			moved.Touch()
		case moved.Left(u.c.longRetryTimeout) == 0:
			return &APIError{Status: http.StatusServiceUnavailable, Code: wire.CodeNotReady,
				Message: fmt.Sprintf("the other controllers have fetched none of the files for %s, so they are not stored on a quorum; see: rc status", short(u.c.longRetryTimeout))}
		default:
			if err := clock.Sleep(ctx, backoffMin-time.Since(asked)); err != nil {
				return err
			}
		}
	}
	return nil
}

// isLarge reports whether some objects are worth a connection to the leader. A slow follower would delay a
// megabyte by a second.
func (u *bundleUpload) isLarge(sums []string) bool {
	var bytes int64
	for _, sum := range sums {
		bytes += u.objects[sum].Size
	}
	return len(sums) >= leaderFrom || bytes >= bundle.MaxObject
}

// call returns a step of the upload. The request ID only makes it a change for the retries.
func (u *bundleUpload) call(method, path string, object []byte, waits time.Duration) *call {
	r := &call{method: method, path: u.path + path + u.query, requestID: NewRequestID(), retryTimeout: u.c.longRetryTimeout, waits: waits}
	if object != nil {
		r.body, r.transfer = object, objectTimeout
		r.object = true
		r.headers = func(h http.Header) { h.Set("Content-Type", wire.ObjectMediaType) }
	}
	return r
}

// uploadError returns the error of a step as that of StoreBundle.
func uploadError(err error) error {
	if outage, ok := errors.AsType[*OutageError](err); ok {
		outage.Unknown = false // there is no job that could exist
	}
	if old, ok := errors.AsType[*APIError](err); ok && (old.Code == codeUnknownRoute || old.Status == http.StatusMethodNotAllowed) {
		return &APIError{Status: http.StatusConflict, Code: wire.CodeBundleUnsupported, Node: old.Node,
			Message: "a controller has an older version of rcd, so the cluster cannot store files; upgrade all controllers"}
	}
	return err
}

func (u *bundleUpload) update(change func(*BundleProgress)) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if change(&u.progress); u.report != nil {
		u.report(u.progress)
	}
}

// sendAll sends objects, several at once, until the first error.
func (u *bundleUpload) sendAll(ctx context.Context, sums []string) error {
	todo, total := make(chan bundle.Ref, len(sums)), int64(0)
	for _, sum := range sums {
		ref, ok := u.objects[sum]
		if !ok {
			return fmt.Errorf("the controller asks for object %.80q, which is not in the bundle; it may have a different version", sum)
		}
		todo <- ref
		total += ref.Size
	}
	close(todo)
	u.update(func(p *BundleProgress) { p.Total, p.Pending = p.Sent+total, 0 })
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var senders sync.WaitGroup
	for range min(objectsAtOnce, len(sums)) {
		senders.Go(func() {
			for ref := range todo {
				if err := u.send(ctx, ref); err != nil {
					cancel(err)
					return
				}
			}
		})
	}
	senders.Wait()
	return context.Cause(ctx)
}

func (u *bundleUpload) send(ctx context.Context, ref bundle.Ref) error {
	object, err := u.source.Object(ref.Sum)
	if err != nil {
		return fmt.Errorf("read the files: %w", err)
	}
	ctx = compress.WithObject(ctx, object)
	begun := time.Now()
	if _, err := u.c.answer(ctx, u.call(http.MethodPut, "/"+u.id+"/objects/"+ref.Sum.String(), object, u.c.objectPace.allowance())); err != nil {
		return err
	}
	u.c.objectPace.record(begun)
	u.update(func(p *BundleProgress) { p.Sent += ref.Size })
	return nil
}

// BundleObject returns the object with this SHA-256 from the bundle of a job, after it has checked the hash.
// The manifest is the object with the ID of the bundle. jobID must be complete. Only the owner of the job may
// call it, and the host of the job until it ends. It retries up to RetryTimeout.
func (c *Client) BundleObject(ctx context.Context, jobID, sum string) ([]byte, error) {
	return c.object(ctx, jobPath(jobID, "/bundle/"+sum+"?submitter="+url.QueryEscape(c.submitter)), sum)
}

// object reads the object with a SHA-256 at a path.
func (c *Client) object(ctx context.Context, path, sum string) ([]byte, error) {
	want, err := bundle.ParseSum(sum)
	if err != nil {
		return nil, err
	}
	begun := time.Now()
	a, err := c.answer(ctx, &call{
		method: http.MethodGet, path: path, retryTimeout: c.retryTimeout, waits: c.objectPace.allowance(), object: true,
		headers: c.downloads.AcceptIfSlow,
		check: func(object []byte) error {
			c.downloads.Count(len(object))
			if bundle.SumOf(object) != want {
				return &invalidResponseError{http.StatusOK, "the object does not match its hash"}
			}
			return nil
		},
	})
	if err == nil {
		c.objectPace.record(begun)
	}
	return a.body, err
}
