package api

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"rcd/controller/api/auth"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/files/bundle"
	"rcd/internal/net/compress"
	"rcd/internal/net/progress"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/internal/version"
	"rcd/model"
	"rcd/raftnode"
	"rcd/wire"
)

const (
	// maxUploads limits concurrent upload requests, each of which holds up to 1 MiB of file data in
	// memory. Uploads have a separate limit so that they never delay job submissions.
	maxUploads = 128

	// objectDeadline is how long each chunk may take when a piece of file data is uploaded or
	// downloaded. It is generous because a client may send several pieces concurrently over a slow
	// link.
	objectDeadline = 2 * time.Minute
)

func (s *server) bundleRoutes() []route {
	submitter := []parameter{{"submitter", "the submitter of the jobs that will name the bundle; tokens with a name ignore it", ""}}
	codes := func(more ...command.Code) []command.Code {
		return append(more, wire.CodeBundleUnsupported, wire.CodeDiskFull, wire.CodeBodyTooLarge, wire.CodeNotReady)
	}
	object := contentType(wire.ObjectMediaType)
	return []route{
		{
			pattern: "POST /v1/bundles", role: model.RoleClient, read: s.upload(ownUpload, beginBundle),
			summary: "Start uploading a job's files. The body is the manifest. The response lists the objects to send; if there are none, " +
				"the response is the same as for POST /v1/bundles/{id}/store. Every step is idempotent. After " + wire.CodeBundleMissing + ", begin again.",
			query: submitter, request: object, response: wire.BundleState{},
			codes: codes(wire.CodeBundleTooLarge, wire.CodeBundleShareUsed, wire.CodeBundleMissing),
		}, {
			pattern: "PUT /v1/bundles/{id}/objects/{sum}", role: model.RoleClient, read: s.upload(ownUpload, putObject),
			summary: "Send an object of a bundle, named by its SHA-256.",
			query:   submitter, request: object, codes: codes(wire.CodeBundleMissing),
		}, {
			pattern: "POST /v1/bundles/{id}/store", role: model.RoleClient, read: s.upload(ownUpload, storeBundle),
			summary: "Wait up to a few seconds for a quorum to store a bundle on disk. Repeat it until stored is true.",
			query:   submitter, response: wire.BundleState{}, codes: codes(wire.CodeBundleMissing),
		}, {
			pattern: "GET /v1/jobs/{id}/bundle/{sum}", role: model.RoleClient, hosts: true, read: within(s.readers, s.bundleObject), edge: true, class: exempt,
			summary: "Read an object from a job's bundle. Requires the full job ID. The manifest is the object with the ID of the bundle. " +
				"Restricted to the job's owner and, until the job finishes, its host.",
			query:    []parameter{{"submitter", "the submitter of the job; without it, only the token is checked", ""}},
			response: object,
			codes:    []command.Code{wire.CodeNotFound, command.NotJobOwner, wire.CodeBundleLost, wire.CodeNotReady},
		},
	}
}

// uploadStep holds the arguments of one HTTP request in a file upload. id identifies the whole
// upload, and sum one piece of it. Each is zero if the URL path omits it.
type uploadStep struct {
	owner   string
	id, sum bundle.Sum
	body    []byte
	claim   roomClaim
}

// uploadOwner authorizes an upload request, and returns a key that identifies the user who will own
// the files. It runs on the leader.
type uploadOwner func(context.Context, *http.Request, auth.Identity) (string, error)

// ownUpload is the uploadOwner for project files, which belong to the user who uploads them.
func ownUpload(_ context.Context, r *http.Request, who auth.Identity) (string, error) {
	submitter := submitterOf(who, r.URL.Query().Get("submitter"))
	if submitter == "" || !utf8.ValidString(submitter) || model.CheckSubmitter(submitter) != nil {
		return "", badRequest("the submitter is missing or invalid; add ?submitter= with the name under which you submit jobs")
	}
	return model.OwnerKey(who.Scope, submitter), nil
}

// upload returns a handler for one request of a file upload (begin, send a piece, or finish). On
// the leader, it authorizes the request with ownerOf and then calls execute. These requests are
// idempotent, so they need no idempotency key.
func (s *server) upload(ownerOf uploadOwner, execute func(context.Context, BundleBackend, uploadStep) (any, error)) handler {
	return within(s.uploads, func(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
		body, err := readObject(w, r)
		if err != nil {
			return err
		}
		compress.Accept(w.Header())
		if body, err = compress.UnpackBody(r.Header, body, bundle.MaxObject); err != nil {
			return badRequest("the body is %v; send the object without Content-Encoding", err)
		}
		if r.Method == http.MethodPut {
			// Allow the object to be compressed if it is forwarded to the leader.
			r = r.WithContext(compress.WithObject(r.Context(), body))
		}
		step := uploadStep{body: body}
		if err := cmp.Or(sumIn(r, bundleInPath(r), &step.id), sumIn(r, "sum", &step.sum)); err != nil {
			return err
		}
		c := &call{who: who, method: r.Method, path: r.URL.EscapedPath() + "?" + r.URL.Query().Encode(), body: body}
		try := func(ctx context.Context, _ *call) (reply, error) {
			if step.owner, err = ownerOf(ctx, r, who); err != nil {
				return reply{}, err
			}
			bundles, err := s.usableBundles(ctx)
			if err != nil {
				return reply{}, err
			}
			if isCacheUpload(r) {
				bundles = bundles.Offers()
			} else {
				step.claim = s.claimOf(ctx, r)
			}
			state, err := execute(ctx, bundles, step)
			return reply{status: http.StatusOK, body: state, leader: s.NodeID}, bundleError(err)
		}
		if s.internal {
			return s.writeForwarded(w, r, c, try)
		}
		rep, err := s.retry(w, r, c, try)
		// Even if the leader may have executed the request, tell the client to retry, because
		// upload requests are idempotent.
		if errors.Is(err, error(errOutcomeUnknown)) {
			return refuse(wire.CodeNotReady, "the leader failed during the upload; send the request again").with(steps.ShowStatus)
		}
		if err != nil {
			return err
		}
		return s.send(w, rep)
	})
}

// bundleInPath returns the name of the path parameter that holds the bundle ID. Under /v1/jobs/,
// "id" is already taken by the job ID.
func bundleInPath(r *http.Request) string {
	if strings.HasPrefix(r.URL.Path, "/v1/jobs/") {
		return "bundle"
	}
	return "id"
}

// readObject is like readBody, but applies the size limit and timeout for a piece of uploaded file
// data.
func readObject(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	control := http.NewResponseController(w)
	in, stop := arrivingBody(w, r, objectDeadline)
	body := bytes.NewBuffer(make([]byte, 0, min(max(r.ContentLength, 0), bundle.MaxObject)+bytes.MinRead))
	_, err := body.ReadFrom(io.LimitReader(in, bundle.MaxObject+1))
	stop()
	if err != nil {
		return nil, refuse(wire.CodeNotReady, "the request body is incomplete (%v); send it again", err).with(steps.ShowStatus)
	}
	if body.Len() > bundle.MaxObject {
		_, _ = io.CopyN(io.Discard, r.Body, maxDrain)
		return nil, refuse(wire.CodeBodyTooLarge, "an object of a bundle has at most %d bytes; split it", bundle.MaxObject)
	}
	_ = control.SetReadDeadline(time.Time{})
	w.Header().Del("Connection")
	return body.Bytes(), nil
}

// sumIn parses the named path parameter as a checksum. It does nothing if the parameter is absent.
func sumIn(r *http.Request, name string, into *bundle.Sum) (err error) {
	if text := r.PathValue(name); text != "" {
		if *into, err = bundle.ParseSum(text); err != nil {
			return badRequest("%v; name bundles and objects by their hash", err)
		}
	}
	return nil
}

func beginBundle(ctx context.Context, bundles BundleBackend, step uploadStep) (any, error) {
	if step.claim.refusal != nil {
		return nil, step.claim.refusal
	}
	step.id = bundle.SumOf(step.body)
	begin := bundles.BeginBundle
	if step.claim.needed {
		begin = bundles.BeginNeededBundle
	}
	if step.claim.bestEffort {
		begin = func(ctx context.Context, owner string, manifest []byte) ([]bundle.Sum, error) {
			return bundles.BeginSpareBundle(ctx, owner, manifest, step.claim.leave)
		}
	}
	missing, err := begin(ctx, step.owner, step.body)
	if err != nil {
		return nil, err
	}
	// With nothing to upload, finish now to save the client a round trip.
	if len(missing) == 0 {
		return storeBundle(ctx, bundles, step)
	}
	state := wire.BundleState{ID: step.id.String()}
	for _, sum := range missing {
		state.Missing = append(state.Missing, sum.String())
	}
	return state, nil
}

func putObject(ctx context.Context, bundles BundleBackend, step uploadStep) (any, error) {
	return nil, bundles.PutBundleObject(ctx, step.owner, step.id, step.sum, step.body)
}

func storeBundle(ctx context.Context, bundles BundleBackend, step uploadStep) (any, error) {
	p, err := bundles.StoreBundle(ctx, step.owner, step.id)
	state := wire.BundleState{ID: step.id.String(), Stored: p.Stored}
	if !p.Stored {
		state.PendingBytes = p.Total - p.Bytes
	}
	return state, err
}

var errBundleUnsupported = refuse(wire.CodeBundleUnsupported,
	"the cluster's feature level is too low to store files; finalize the upgrade").with(steps.ShowVersions)

// usableBundles returns the store for bundles (uploaded projects and job results), or an error if
// the cluster does not support them yet.
func (s *server) usableBundles(ctx context.Context) (BundleBackend, error) {
	// A feature is never disabled once it is enabled, so possibly stale local state is enough to
	// confirm support. Make a consistent read only if the local state says no.
	for _, stale := range []bool{true, false} {
		v, err := s.viewOnce(ctx, ReadOptions{Stale: stale})
		if err != nil {
			return nil, err
		}
		if v.FeatureLevel() >= command.LevelBundles {
			return s.backend, nil
		}
	}
	if held := s.heldLevel(ctx); held != "" {
		return nil, refuse(wire.CodeBundleUnsupported, "the cluster stores files only from %s: %s", version.OfLevel(command.LevelBundles), held).
			with(steps.ShowVersions)
	}
	return nil, errBundleUnsupported
}

// bundleError converts a BundleBackend error to an API error. It never returns errOutcomeUnknown
// ("the request may have taken effect"), because no job is submitted after a storage error.
func bundleError(err error) error {
	code, next := wire.CodeNotReady, suggest.Step{}
	switch {
	case err == nil, errors.Is(err, raftnode.ErrNotLeader):
		return err
	case errors.Is(err, ErrBundleTooLarge):
		code = wire.CodeBundleTooLarge
	case errors.Is(err, ErrBundleShare):
		code = wire.CodeBundleShareUsed
	case errors.Is(err, ErrBundleNoRoom):
		code, next = wire.CodeDiskFull, steps.ShowStatus
	case errors.Is(err, ErrBundleMissing):
		code = wire.CodeBundleMissing
	case errors.Is(err, ErrBundleLost):
		code = wire.CodeBundleLost
	case errors.Is(err, ErrNotInBundle), errors.Is(err, bundle.ErrInvalid):
		code = wire.CodeBadRequest
	default:
		return refuse(code, "the files cannot be stored or read now (%v); try again", err).with(steps.ShowStatus)
	}
	return refuseWith(code, suggest.Of(err).With(next))
}

// confirmBundles verifies, before jobs are submitted, that a quorum of controllers stores each
// job's uploaded project files (spec.Bundle) for the job's owner, and sets spec.Bundle.Bytes. It
// skips the check if one of requests was already accepted, because such a retry creates no job.
func (s *server) confirmBundles(ctx context.Context, c *call, specs []model.JobSpec, requests ...command.Request) error {
	if !slices.ContainsFunc(specs, func(spec model.JobSpec) bool { return spec.Bundle != nil }) {
		return nil
	}
	bundles, err := s.usableBundles(ctx)
	if err != nil {
		return err
	}
	repeated := func(o ReadOptions) (bool, error) {
		v, err := s.viewOnce(ctx, o)
		return err == nil && v.repeats(requests), err
	}
	if known, err := repeated(ReadOptions{Stale: true}); known || err != nil {
		return err
	}
	refused := confirmEach(ctx, bundles, c.who, specs)
	// Before failing, use a consistent read to check again whether this is a retry. A new leader
	// may not have applied the original request yet.
	if refused != nil {
		if known, err := repeated(ReadOptions{}); known || (err != nil && ctx.Err() == nil) {
			return err
		}
	}
	return refused
}

func confirmEach(ctx context.Context, bundles BundleBackend, who auth.Identity, specs []model.JobSpec) error {
	type key struct{ submitter, id string }
	sizes := map[key]int64{}
	for i := range specs {
		spec := &specs[i]
		if spec.Bundle == nil || spec.ValidateOptions() != nil { // the state machine will reject invalid options
			continue
		}
		k := key{spec.Submitter, spec.Bundle.ID}
		if _, confirmed := sizes[k]; !confirmed {
			id, err := bundle.ParseSum(k.id)
			if err == nil {
				sizes[k], err = bundles.ConfirmBundle(ctx, model.OwnerKey(who.Scope, k.submitter), id)
			}
			if err != nil {
				return bundleError(err)
			}
		}
		spec.Bundle.Bytes = sizes[k]
	}
	return nil
}

// withoutBundle normalizes a submission so that it can be compared with a retry, and reports
// whether it referred to uploaded project files (in.Bundle). That reference must not affect the
// comparison: a fresh checkout of the same files has a different bundle ID, and on an older cluster
// the client sets in.Files instead.
func withoutBundle(in wire.SubmitRequest) (_ wire.SubmitRequest, had bool) {
	if had = in.Bundle != nil; had {
		in.Bundle, in.Files = nil, true
		in.Mirror = nil
	}
	return in, had
}

// bundleObject serves one object from a job's uploaded project files.
func (s *server) bundleObject(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
	var sum bundle.Sum
	if err := cmp.Or(s.ifHalted(), sumIn(r, "sum", &sum)); err != nil {
		return err
	}
	job, err := s.allowedRead(r, func(v *view) (*model.Job, error) { return v.jobWithBundle(r, who) })
	if err != nil {
		return err
	}
	return s.sendObject(w, r, job, job.Bundle.ID, sum)
}

// allowedRead calls allow to authorize a download, and returns the job that allow returns. It tries
// this controller's possibly stale state first, so that hosts can download files even when there is
// no leader. If that fails, it tries again with a consistent read.
func (s *server) allowedRead(r *http.Request, allow func(*view) (*model.Job, error)) (*model.Job, error) {
	if v, err := s.viewOnce(r.Context(), ReadOptions{Stale: true}); err == nil {
		if job, err := allow(v); err == nil {
			return job, nil
		}
	}
	v, err := s.viewFor(r, false)
	if err != nil {
		return nil, err
	}
	return allow(v)
}

// sendObject responds with one piece of a job's stored files, identified by its checksum.
func (s *server) sendObject(w http.ResponseWriter, r *http.Request, job *model.Job, bundleID string, sum bundle.Sum) error {
	id, err := bundle.ParseSum(bundleID)
	if err != nil {
		return err
	}
	ctx, stop := progress.Signal(w, r) // the object may come from another controller
	ctx, cancel := progress.WithTimeout(ctx, requestDeadline)
	defer cancel()
	object, err := s.backend.BundleObject(ctx, job.OwnerKey(), id, sum)
	stop()
	if errors.Is(err, ErrNotInBundle) {
		return refuse(wire.CodeNotFound, "the bundle of job %s has no object %s; see its manifest", job.ID(), sum).with(steps.ShowJob(job.ID()))
	}
	if err != nil {
		return bundleError(err)
	}
	object = s.downloads.PackResponse(w, r, object)
	w.Header().Set("Cache-Control", "no-store")
	return s.send(w, reply{status: http.StatusOK, raw: object, contentType: wire.ObjectMediaType, deadline: objectDeadline})
}

// jobWithBundle is like jobWithFiles, but also requires the job to have uploaded project files.
func (v *view) jobWithBundle(r *http.Request, who auth.Identity) (*model.Job, error) {
	job, err := v.jobWithFiles(r, who)
	if err == nil && job.Bundle == nil {
		return nil, refuse(wire.CodeNotFound, "the cluster has stored no files for job %s; submit a job with rc run --sync DIR", job.ID()).
			with(steps.ShowJob(job.ID()))
	}
	return job, err
}

// jobWithFiles returns the job in the URL path if the caller may read its files. Only the job's
// owner and, while the job is active, its host may do so. Administrators are not exempt.
func (v *view) jobWithFiles(r *http.Request, who auth.Identity) (*model.Job, error) {
	job, err := v.exactJob(r.PathValue("id"))
	by := submitterOf(who, r.URL.Query().Get("submitter"))
	switch host := who.Role == model.RoleAgent; {
	case err != nil:
		return nil, err
	case host && (!job.State.Active() || !who.ActsFor(job.Host)):
		return nil, refuse(wire.CodeForbidden, "job %s does not run on this host, so it cannot read its files; use the token of its owner", job.ID()).
			with(steps.ShowSelf)
	case !host && !job.OwnedBy(who.Scope, by):
		return nil, notOwnerOfFiles(job, who, by)
	}
	return job, nil
}

func notOwnerOfFiles(job *model.Job, who auth.Identity, by string) *refusal {
	return refuse(string(command.NotJobOwner), "job %s belongs to %s, and only its owner can read its files%s",
		job.ID(), job.Submitter, fsm.OwnerAdvice(job, who.Scope, by)).with(steps.ShowSelf, steps.ListOwnJobs)
}
