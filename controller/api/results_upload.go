package api

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"time"

	"rcd/controller/api/auth"
	"rcd/controller/api/eventlog"
	"rcd/fsm/command"
	"rcd/internal/files/bundle"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// saveWait is the long-poll timeout of awaitSave.
const saveWait = 4 * time.Second

// uploadRoutes returns the routes that jobs use for rc save and that hosts use to upload results.
func (s *server) uploadRoutes() []route {
	attempt := []parameter{
		{"lease", "the attempt's lease number", uint64(0)},
		{"request", "the save request number, or 0 if the attempt has finished", uint64(0)},
		{"part", "0: the files in the result paths; 1: the other files that the job has written", uint64(0)},
		{"offer", "1: cache a mirrored job's results for the next submission if there is disk space; no report follows", uint64(0)},
	}
	codes := func(more ...command.Code) []command.Code {
		return append(more, command.UploadNotWanted, wire.CodeBundleMissing, wire.CodeDiskFull, wire.CodeBodyTooLarge, wire.CodeNotReady)
	}
	object := contentType(wire.ObjectMediaType)
	return []route{
		{
			pattern: "POST /v1/jobs/{id}/save", role: model.RoleClient, write: s.save,
			summary:  "Ask a running job's host to store the job's results. Requires that job's token.",
			response: wire.Save{}, codes: []command.Code{command.NoResults, command.FeatureRefused},
		}, {
			pattern: "GET /v1/jobs/{id}/save", role: model.RoleClient, read: within(s.waiters, s.awaitSave), edge: true, class: exempt,
			summary: "Wait up to a few seconds for a quorum to store the saved results. Repeat it until stored is set.",
			query:   []parameter{{"request", "the number in the response to the POST", uint64(0)}}, response: wire.Save{},
			codes: []command.Code{wire.CodeSaveFailed},
		}, {
			pattern: "POST /v1/jobs/{id}/uploads", role: model.RoleAgent, read: s.upload(s.ownerOfResults, beginResults),
			summary: "POST /v1/bundles for the results of a job. Restricted to the job's host, while the cluster expects the results.",
			query:   attempt, request: object, response: wire.BundleState{}, codes: codes(wire.CodeBundleTooLarge, wire.CodeBundleShareUsed),
		}, {
			pattern: "PUT /v1/jobs/{id}/uploads/{bundle}/objects/{sum}", role: model.RoleAgent, read: s.upload(s.ownerOfResults, putObject),
			summary: "Upload one object of a job's results.", query: attempt, request: object, codes: codes(),
		}, {
			pattern: "POST /v1/jobs/{id}/uploads/{bundle}/store", role: model.RoleAgent, read: s.upload(s.ownerOfResults, storeBundle),
			summary: "Wait up to a few seconds for a quorum to store a job's results.",
			query:   attempt, response: wire.BundleState{}, codes: codes(),
		}, {
			pattern: "POST /v1/jobs/{id}/results", role: model.RoleAgent, write: change(s.reportResults), unlogged: true,
			summary: "Finish uploading a job's results, and report whether they are stored, are empty, or cannot be stored.",
			request: wire.ResultsReport{}, codes: []command.Code{command.UploadNotWanted, wire.CodeBundleMissing, wire.CodeNotReady},
		},
	}
}

var errSaveOutside = refuse(wire.CodeForbidden, "only a job can save its results, because only it knows when they are complete; run rc save inside the job").
	with(steps.ShowSelf)

func (s *server) save(ctx context.Context, c *call) (any, error) {
	ref := auth.Job(c.who)
	if ref == nil {
		return nil, errSaveOutside
	}
	result, err := s.propose(ctx, c, &command.ResultsSave{JobRef: *ref})
	if err != nil {
		return nil, err
	}
	if len(result.Jobs) == 0 {
		return nil, errJobToken
	}
	return wire.Save{Request: result.Jobs[0].WorkState().Requested}, nil
}

// awaitSave waits up to saveWait for an rc save to finish, and responds with its state.
func (s *server) awaitSave(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
	ref, q := auth.Job(who), queryOf(r)
	out := wire.Save{Request: uint32(q.int("request", 1, math.MaxUint32, 1))}
	switch {
	case ref == nil:
		return errSaveOutside
	case q.err != nil:
		return q.err
	}
	ctx, cancel := context.WithTimeout(r.Context(), saveWait)
	defer cancel()
	for {
		v, err := s.viewFor(r, false)
		if err != nil {
			return err
		}
		caller, runs := v.JobCaller(*ref)
		if !runs {
			return errJobToken
		}
		if out.Stored, err = v.saved(caller.For, out.Request); err != nil {
			return err
		}
		if out.Stored != nil || ctx.Err() != nil {
			return s.send(w, v.reply(w, out))
		}
		s.await(ctx, interest{job: caller.For.Number}, eventlog.After(v.Index()))
	}
}

// saved returns the results that one run of rc save stored. request is the number that the POST
// returned for that run. It returns nil while the save is in progress, and an error if the save
// failed.
func (v *view) saved(j *model.Job, request uint32) (stored *wire.StoredResults, err error) {
	switch w := j.WorkState(); {
	case request > w.Requested:
		err = badRequest("job %s has no request %d to save its results; use the number in the response to the POST", j.ID(), request)
	case request > w.Answered:
	case w.SaveFailed != 0:
		advice := v.saveAdvice(j, w.SaveFailed)
		err = refuse(wire.CodeSaveFailed, "the results of job %s are not saved, because %s; %s", j.ID(), w.SaveFailed.Text(), advice.Text).with(advice.Steps...)
	case j.WantsSavedRest():
	default:
		if stored = wireStored([]*model.Job{j}); stored != nil {
			addRestOfSave(stored, &w)
		}
	}
	return stored, err
}

// addRestOfSave updates stored for the files that a job wrote outside its --results paths. It adds
// them to the totals if the last rc save stored them, and otherwise reports them as unsaved.
func addRestOfSave(stored *wire.StoredResults, w *model.Work) {
	rest := w.SavedRest()
	switch {
	case w.RestSaveFailed != 0, rest == nil, rest.Lease != w.Run.Lease:
		stored.RestUnsaved = w.RestSaveFailed.String()
		if w.Sizes != nil {
			stored.RestFiles, stored.RestBytes = w.Sizes.RestFiles, w.Sizes.RestBytes
		}
	case rest.Bundle != nil:
		stored.Files += rest.Bundle.Files
		stored.Bytes += rest.Bundle.Bytes
	}
}

func (v *view) saveAdvice(j *model.Job, cause model.Unsaved) suggest.Message {
	if cause == model.UnsavedShareUsed || cause == model.UnsavedNoRoom {
		if advice := v.lastCopiesAdvice(j); !advice.IsZero() {
			return advice
		}
	}
	switch cause {
	case model.UnsavedChanged:
		return suggest.Text("save when the job writes only logs, or exclude that file with --results")
	case model.UnsavedTooLarge, model.UnsavedShareUsed:
		return suggest.Text("delete old files, or narrow the results with --results")
	case model.UnsavedNoRoom:
		return suggest.Text("ask an administrator to raise bundle_space, or to delete old results").
			With(suggest.RC("List the unfetched results of all users", "files", "--unfetched", "--all-users"))
	case model.UnsavedUnreadable:
		return suggest.Text("change its permissions, or delete it")
	}
	return suggest.Text("try again").With(steps.ShowStatus)
}

// wantedUpload authorizes a host's upload of results, returns their job, and fills in report.Job
// and report.Host. The caller must be the host that ran the attempt, and the cluster must be
// waiting for this upload or have recorded it already. Administrators are not exempt.
func (s *server) wantedUpload(ctx context.Context, who auth.Identity, id string, report *command.ResultsReport) (job *model.Job, err error) {
	// Try this controller's possibly stale state first. Every piece of file data is a separate
	// request, and a consistent read for each would be slow.
	for _, stale := range []bool{true, false} {
		var v *view
		if v, err = s.viewOnce(ctx, ReadOptions{Stale: stale}); err != nil {
			return nil, err
		}
		report.Job, _ = model.ParseJobID(id)
		if job = v.Job(report.Job); job != nil {
			report.Host = job.WorkState().Run.Host
		}
		isHost := who.Role == model.RoleAgent && who.ActsFor(report.Host)
		if isHost && (v.WantsReport(report) || hasBundleOf(job, report)) {
			return job, nil
		}
	}
	return nil, refuse(string(command.UploadNotWanted), "the results of job %.40s under lease %s are not wanted from this host; stop the upload", id, model.LeaseID(report.Lease))
}

// hasBundleOf reports whether the cluster has already recorded the results that a host reports
// having uploaded at the end of a job's attempt. job can be nil. A host that repeats a report after
// a lost response must see it succeed, because it may delete only results that it knows are stored.
func hasBundleOf(job *model.Job, report *command.ResultsReport) bool {
	if job == nil || job.Work == nil || report.Bundle == nil || report.Request != 0 {
		return false
	}
	w := job.Work
	if w.Run.Lease != report.Lease {
		return false
	}
	if report.Part == model.PartRest {
		return w.RestCurrent() && w.Rest.Bundle != nil && w.Rest.Bundle.ID == report.Bundle.ID
	}
	return w.Current() && storedID(job) == report.Bundle.ID
}

// hasFailureOf reports whether the cluster has already recorded the upload failure that a host
// reports at the end of a job's attempt.
func hasFailureOf(w *model.Work, report *command.ResultsReport) bool {
	if report.Request != 0 || report.Unsaved == 0 {
		return false
	}
	if report.Part == model.PartRest {
		return report.Unsaved == w.RestUnsaved
	}
	return report.Unsaved == w.Unsaved
}

// ownerOfResults authorizes a host's upload of job results, and returns the key of the job's owner,
// on whose behalf the files are stored. It is an uploadOwner.
func (s *server) ownerOfResults(ctx context.Context, r *http.Request, who auth.Identity) (string, error) {
	q := queryOf(r)
	report := &command.ResultsReport{Request: uint32(q.int("request", 0, math.MaxUint32, 0))}
	report.Lease = uint64(q.int("lease", 0, math.MaxInt64, 0))
	report.Part = model.Part(q.int("part", 0, int64(model.PartRest), 0))
	if q.err != nil {
		return "", q.err
	}
	if isCacheUpload(r) {
		return s.ownerOfCached(ctx, who, r.PathValue("id"), report.Lease)
	}
	job, err := s.wantedUpload(ctx, who, r.PathValue("id"), report)
	if err != nil {
		return "", err
	}
	return job.OwnerKey(), nil
}

func isCacheUpload(r *http.Request) bool { return r.URL.Query().Get("offer") == "1" }

// ownerOfCached authorizes a host to upload a job's results to the controllers' cache, so that the
// owner's next submission need not upload the same files. It allows this only for jobs run with
// --mirror, and returns the key of the job's owner. The cluster state does not record such uploads.
func (s *server) ownerOfCached(ctx context.Context, who auth.Identity, id string, lease uint64) (string, error) {
	v, err := s.viewOnce(ctx, ReadOptions{Stale: true})
	if err != nil {
		return "", err
	}
	number, _ := model.ParseJobID(id)
	j := v.Job(number)
	isHost := j != nil && j.Lease == lease && who.Role == model.RoleAgent && who.ActsFor(j.Host)
	if !isHost || j.Mirror == nil || j.NoResults {
		return "", refuse(string(command.UploadNotWanted), "the results of job %.40s are not wanted from this host; stop the upload", id)
	}
	return j.OwnerKey(), nil
}

func beginResults(ctx context.Context, bundles BundleBackend, step uploadStep) (any, error) {
	if err := checkResults(step.body); err != nil {
		return nil, err
	}
	return beginBundle(ctx, bundles, step)
}

// checkResults rejects an upload whose manifest (file list) is not marked as job results. Otherwise
// a host could report any of the owner's project uploads as results, and then download it.
func checkResults(manifest []byte) error {
	m, err := bundle.DecodeManifest(manifest)
	if err == nil && !m.Results {
		err = fmt.Errorf("%w: it is not marked as results", bundle.ErrInvalid)
	}
	return err
}

// reportResults records a host's report of how its upload of a job's results ended. It needs no
// idempotency key, because the state machine accepts only one report per upload.
func (s *server) reportResults(ctx context.Context, c *call, in wire.ResultsReport) (any, error) {
	if in.Part > model.PartRest {
		return nil, badRequest("results have no part %d; use 0 or 1", in.Part)
	}
	report := &command.ResultsReport{Request: in.Request, Bundle: (*model.Bundle)(in.Bundle), Part: in.Part, Sizes: in.Sizes}
	report.Lease, report.Unsaved = in.Lease, model.ParseUnsaved(in.Unsaved)
	job, err := s.wantedUpload(ctx, c.who, c.target, report)
	if err != nil {
		return nil, err
	}
	if hasFailureOf(job.Work, report) || hasBundleOf(job, report) {
		return nil, nil //nolint:nilnil // a report that repeats adds no entry, and the response has no body
	}
	if report.Bundle != nil {
		if report.Bundle.Bytes, err = s.confirmResults(ctx, job.OwnerKey(), report.Bundle.ID); err != nil {
			return nil, err
		}
	}
	if _, err = s.proposeBoth(ctx, &call{}, command.Request{}, command.Request{}, report); err != nil {
		return nil, err
	}
	return nil, s.markStoredIfFetched(ctx, report.Job)
}

// confirmResults verifies that a quorum has the uploaded results on disk, and returns their size.
func (s *server) confirmResults(ctx context.Context, owner, bundleID string) (int64, error) {
	bundles, err := s.usableBundles(ctx)
	if err != nil {
		return 0, err
	}
	id, err := bundle.ParseSum(bundleID)
	if err != nil {
		return 0, badRequest("%v; name bundles by their hash", err)
	}
	size, err := bundles.ConfirmBundle(ctx, owner, id)
	if err != nil {
		return 0, bundleError(err)
	}
	manifest, err := bundles.BundleObject(ctx, owner, id, id)
	if err == nil {
		err = checkResults(manifest)
	}
	return size, bundleError(err)
}

// roomClaim specifies which stored files the controllers may delete to make room for an upload.
type roomClaim struct {
	needed bool // an unfinished job needs the upload, so optional saved files of running jobs may go
	// If bestEffort is set, only results that a newer version has replaced may be deleted. The
	// field leave is then the number of bytes of the owner's storage allowance that must remain
	// free.
	bestEffort bool
	leave      int64
	refusal    error // if set, the upload must not begin
}

var errTooManyLastCopies = suggest.Wrap(
	fmt.Errorf("%w: the controllers have the only copy of too many results; fetch or purge some", ErrBundleShare), steps.ListUnfetched)

// claimOf decides which stored files may be deleted to make room for an authorized upload.
func (s *server) claimOf(ctx context.Context, r *http.Request) roomClaim {
	number, ofJob := model.ParseJobID(r.PathValue("id"))
	if !ofJob {
		return roomClaim{needed: true} // project files for a submission
	}
	v, err := s.viewOnce(ctx, ReadOptions{Stale: true})
	if err != nil {
		return roomClaim{}
	}
	j, q := v.Job(number), queryOf(r)
	if j != nil && v.HasTooManyLastCopies(j.Submitter) {
		return roomClaim{refusal: errTooManyLastCopies}
	}
	isRest := model.Part(q.int("part", 0, int64(model.PartRest), 0)) == model.PartRest
	if !isRest || q.int("request", 0, math.MaxUint32, 0) == 0 {
		return roomClaim{needed: needsUpload(j)}
	}
	// During rc save, files outside the job's declared result paths are stored only if space
	// allows.
	claim := roomClaim{bestEffort: true}
	if j != nil && j.Work != nil && j.Work.Sizes != nil {
		// Leave space for the next rc save, which is uploaded while the current one is still
		// stored.
		claim.leave = j.Work.Sizes.Bytes
	}
	return claim
}

// needsUpload reports whether an unfinished job, either j itself or one that uses j's results as
// input, depends on the pending upload of those results. j can be nil. An upload of files outside
// j's --results paths never counts, nor does one that the dependent jobs can bypass by downloading
// from j's host.
func needsUpload(j *model.Job) bool {
	if j == nil || j.Work == nil || j.WantsRest() {
		return false
	}
	blocksReader := j.Work.Read && !j.Work.Run.Served
	return !j.State.Terminal() || blocksReader
}
